package replication

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"millrace/engine"
	"millrace/internal/fields"
	"millrace/internal/sleep"
	"millrace/meta/cluster"
	"millrace/netio/peer"
)

const (
	framesMax    = 4       // frames per link whose records may be being written at once
	frameKeptMax = 8 << 20 // the largest buffer of a frame that is reused
	dialTimeout  = 700 * time.Millisecond
	// pullDelay is how long a pull waits to be batched with others, mainly those of the partitions whose records arrived in the
	// same frame.
	pullDelay = time.Millisecond
	// unusedTimeout closes a link that carries no partition. Otherwise a follower would keep one alive to every former leader.
	unusedTimeout = 30 * time.Second
)

// route identifies a link. Partitions with the same route share a fetcher.
type route struct {
	leader int32
	lane   lane
	stripe int
	store  *engine.Store // Each data directory has its own links, since writes that hang hold their frames and block the link.
}

// fetcher is the follower's end of a link, which it redials for as long as a partition needs it. One goroutine receives the
// answers. Whoever releases the last reference to a frame sends the next pulls; another goroutine sends any that remain.
type fetcher struct {
	route
	r          *Replicator
	striping   *striping
	room       chan struct{} // a token for each frame in use, and two for a wide one
	echo       atomic.Int64  // the leader's last clock reading, which the next frame returns to it
	partitions int           // how many it carries; guarded by the replicator's lock

	round engine.Round // of the receiving goroutine

	sending sync.Mutex // keeps pulls in order; only sendPulls waits for it
	out     []byte     // the frame being sent

	mu     sync.Mutex
	conn   *peer.Conn // nil between links
	queued []byte     // encoded pulls
	timer  *time.Timer
	timed  bool // the timer runs, or sendPulls is about to send
}

// frame is a received frame, from which shards write without a copy.
type frame struct {
	fetcher *fetcher
	bytes   []byte
	users   atomic.Int32 // the reference count: the receiver, and each partition that is writing from it
	wide    bool         // see linkWindow.isWide
}

func (f *frame) hold() *frame {
	f.users.Add(1)
	return f
}

// release drops a reference. The last one recycles the frame, and sends the pulls that confirm its records.
func (f *frame) release() {
	from := f.fetcher
	users := f.users.Add(-1)
	if users > 0 {
		from.sendSoon()
		return
	}

	<-from.room
	if f.wide {
		<-from.room
		from.r.wideFrames.Put(f)
	} else if cap(f.bytes) <= frameKeptMax {
		from.r.frames.Put(f)
	}
	from.sendNow() //rule: wake-up: a follower confirms at once
}

// assign gives a partition the fetcher for its leader and lane, or none if leader is NoLeader. The caller must hold the
// partition's lock. It starts the fetcher if there is none. One that loses its last partition retires by itself.
func (r *Replicator) assign(p *partition, leader int32) {
	r.mu.Lock()
	defer r.mu.Unlock()

	previous := p.fetcher
	if previous != nil {
		previous.partitions--
		defer previous.striping.leaveLocked(p.id.Topic) // Last, or a topic of one partition would forget its load.
	}
	p.fetcher = nil
	if leader == cluster.NoLeader {
		return
	}

	s := r.stripingLocked(leader)
	p.topicLoad = s.enterLocked(p.id.Topic)
	// The ordinal selects the partition's stripe, and is kept when it changes lanes.
	if previous == nil {
		p.ordinal = s.next
		s.next++
	}

	to := route{leader: leader, lane: p.lane, stripe: r.stripeOf(p, s), store: p.shard().Store()}
	f := r.fetchers[to]
	if f == nil {
		f = &fetcher{route: to, r: r, striping: s, room: make(chan struct{}, framesMax), timer: time.NewTimer(0)}
		r.fetchers[to] = f
		r.goLocked(f.run)
	}
	p.fetcher = f
	f.partitions++
}

// carries reports whether the fetcher is still the right one for a partition of its leader.
func (f *fetcher) carries(p *partition) bool {
	return f.lane == p.lane && f.stripe == f.r.stripeOf(p, f.striping) && f.store == p.shard().Store()
}

// run dials the leader and serves the link, again and again with backoff, until the fetcher has no partitions.
func (f *fetcher) run() {
	r := f.r
	for failures := 0; ; failures++ {
		if retired := f.retireIfUnused(); retired {
			return
		}

		// A short timeout detects a healed network sooner than TCP's backoff does. Every eighth attempt uses a longer one, for
		// a distant leader.
		timeout := dialTimeout
		if failures%8 == 7 {
			timeout *= 5
		}
		ctx, cancel := context.WithTimeout(r.ctx, timeout)
		conn, err := r.o.Peers.DialNode(ctx, f.leader, r.o.Address(f.leader), peer.Replication)
		cancel()
		if err == nil {
			failures = 0
			err = f.serve(conn)
		}

		if !f.used() {
			// The fetcher retires without a backoff, which would delay any partition that was assigned to it meanwhile.
			continue
		}
		backoff := min(time.Duration(failures+1)*10*time.Millisecond, retryPause)
		if !sleep.For(r.ctx, backoff) {
			return
		}
		if failures == 20 {
			r.o.Logger.Warn("leader cannot be reached for replication, retrying", "leader", f.leader, "err", err)
		}
	}
}

// retireIfUnused unregisters the fetcher if it has no partitions, and reports whether it did.
func (f *fetcher) retireIfUnused() bool {
	f.r.mu.Lock()
	defer f.r.mu.Unlock()
	if f.partitions == 0 {
		delete(f.r.fetchers, f.route)
	}
	return f.partitions == 0
}

func (f *fetcher) used() bool {
	f.r.mu.Lock()
	defer f.r.mu.Unlock()
	return f.partitions > 0
}

// serve pulls the fetcher's partitions over a new link, and stores the answers until the link fails.
func (f *fetcher) serve(conn *peer.Conn) error {
	r := f.r
	ctx, cancel := context.WithCancel(r.ctx)
	context.AfterFunc(ctx, func() { conn.Close() })
	var sending sync.WaitGroup
	defer sending.Wait()
	defer cancel()

	// Until the leader has sent a clock reading, the echo is too old to count as a sign of life.
	f.echo.Store(-int64(r.o.Config.SessionTimeout))
	f.use(conn)
	defer f.use(nil)

	window := &linkWindow{fetcher: f, conn: conn, granted: r.o.Thresholds.AnswerBytes}
	defer window.close()
	window.offerCompression() // It precedes the pulls, so that their answers are compressed.

	r.eachPartition(func(p *partition) {
		if p.fetcher == f {
			p.pull()
		}
	})
	sending.Go(func() { f.sendPulls(ctx, conn) })

	silence := r.o.Config.SessionTimeout
	if f.lane != liveLane { // a frame may come from a cold disk
		silence = max(silence, r.o.Config.ReplicaLagMax)
	}
	conn.SetSilenceTimeout(silence)

	for {
		next, err := f.awaitFrame(ctx, window)
		if err != nil {
			return err
		}
		backlog, err := f.receive(next, window)
		if err != nil {
			return err
		}
		if backlog > 0 { // A new replica would otherwise fill the page cache faster than the disk can empty it.
			began := r.now()
			f.store.GiveWay(backlog)
			window.gaveWay += r.now() - began
		}
	}
}

// use sets the current link, or clears it if conn is nil. Queued pulls are dropped, since a new link gets all pulls afresh.
func (f *fetcher) use(conn *peer.Conn) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.conn = conn
	f.queued = nil
	f.timed = false
}

// awaitFrame waits until a frame begins to arrive and there is room for it, and returns the frame to receive it in. The frame holds
// its tokens of f.room until it is released.
func (f *fetcher) awaitFrame(ctx context.Context, w *linkWindow) (*frame, error) {
	announced, err := w.conn.Await()
	if err != nil {
		return nil, err
	}
	size := int(announced)

	if !f.takeRoom(ctx) {
		return nil, ctx.Err()
	}
	if !w.isWide(size) {
		return f.r.frames.Get().(*frame), nil
	}

	// A wide frame takes a second token.
	if !f.takeRoom(ctx) {
		<-f.room
		return nil, ctx.Err()
	}
	next := f.r.wideFrames.Get().(*frame)
	if cap(next.bytes) < size || cap(next.bytes) > 2*max(size, w.granted) {
		next.bytes = make([]byte, 0, size+size/4) // The next frames are of about that size.
	}
	return next, nil
}

// takeRoom waits for one token of f.room. It returns false if ctx ends first.
func (f *fetcher) takeRoom(ctx context.Context) bool {
	select {
	case f.room <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// receive reads one frame, handles its answers and starts the writes of its records, which end in partition.Stored. It returns
// their size if they are all for replicas that catch up outside the ISR, and otherwise 0. An error ends the link.
func (f *fetcher) receive(received *frame, window *linkWindow) (backlog int64, err error) {
	r := f.r
	received.hold()
	received.fetcher = f
	defer received.release()

	began := r.now()
	received.bytes, err = window.conn.Receive(received.bytes)
	if err != nil {
		return 0, err
	}
	window.observe(len(received.bytes), window.conn.WireBytes(), began)
	window.offerCompression()

	in := fields.New(received.bytes)
	f.echo.Store(in.Varint())
	var bytes, stored int64
	awaited := f.lane == liveLane // Producers may be waiting for this frame.
	for len(in.Rest()) > 0 {
		a, records := readAnswer(&in)
		if in.Err() != nil {
			break
		}
		bytes += int64(a.bytes)
		p := r.partition(a.id)
		if p == nil {
			continue
		}

		p.mu.Lock()
		store := p.takeAnswer(a, records, received)
		awaited = awaited || slices.Contains(p.state.ISR, r.o.Session.NodeID)
		p.mu.Unlock()
		if !store {
			continue
		}
		stored++
		if engine.AreChunks(records) {
			f.storeChunks(p, records, window)
			continue
		}
		refusal := f.round.AppendStored(p.shard(), records, p)
		if refusal == nil {
			continue
		}
		p.Stored(refusal)
		// A wrong bit stays in the history of a compressed link, from which the same append would be decoded again.
		if window.decompressor.bytes > 0 && errors.Is(refusal, engine.ErrCorrupt) {
			in.Fail(refusal)
		}
	}
	f.round.End()

	r.Metrics.ReceivedBytes.Add(bytes)
	// restripe chooses the number of live links by this load.
	if f.lane == liveLane {
		f.striping.work.Add(bytes + stored*answerWork)
		if r.measurable(int(bytes)) {
			f.striping.full.Store(true)
		}
	}
	if awaited {
		return 0, in.Err()
	}
	return bytes, in.Err()
}

// queue adds a pull to the next frame. sendNow or sendSoon must follow.
func (f *fetcher) queue(p *pull) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.conn != nil {
		f.queued = p.append(f.queued)
	}
}

// sendSoon schedules the queued pulls to be sent within pullDelay.
func (f *fetcher) sendSoon() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.timed && len(f.queued) > 0 {
		f.timed = true
		f.timer.Reset(pullDelay)
	}
}

// sendNow sends the queued pulls, as far as that is possible without waiting. It leaves the rest to sendPulls.
func (f *fetcher) sendNow() {
	if !f.sending.TryLock() {
		f.sendSoon()
		return
	}
	defer f.sending.Unlock()

	conn, pulls := f.fillFrame()
	if !pulls {
		return
	}
	sent := conn.TrySend(f.out)
	if !sent {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.timed = true
		f.timer.Reset(0) // the next Send finishes the frame
	}
}

// sendPulls sends what sendNow has not, and keeps the link alive while it is in use. It closes a link that has carried no partition
// for unusedTimeout.
func (f *fetcher) sendPulls(ctx context.Context, conn *peer.Conn) {
	keepalive := time.NewTicker(f.r.o.Config.HeartbeatInterval)
	defer keepalive.Stop()
	usedAt := f.r.now()
	for {
		select {
		case <-f.timer.C:
		case <-keepalive.C: //timer: follower's keepalive
			if f.used() {
				usedAt = f.r.now()
			} else if f.r.now()-usedAt > unusedTimeout {
				conn.Close()
				return
			}
		case <-ctx.Done():
			return
		}

		f.sending.Lock()
		f.fillFrame()
		err := conn.Send(f.out)
		f.sending.Unlock()
		if err != nil {
			return
		}
	}
}

// fillFrame moves the queued pulls to f.out, and reports whether there were any. f.out gets a header in any case, so that it can
// serve as a keepalive. The caller must hold f.sending.
func (f *fetcher) fillFrame() (conn *peer.Conn, pulls bool) {
	r := f.r
	rate := f.rate() // It may take the replicator's lock, so it comes before f.mu.
	f.mu.Lock()
	defer f.mu.Unlock()

	header := pullHeader{
		lane:        f.lane,
		brokerEpoch: r.o.Session.Epoch,
		version:     r.image.Load().Version, // It is read after the pulls were queued, so it is no older than any of them.
		echo:        time.Duration(f.echo.Load()),
		rate:        rate,
	}
	pulls = len(f.queued) > 0
	f.out = header.append(f.out[:0])
	f.out = append(f.out, f.queued...)
	f.queued = f.queued[:0]

	if f.timed && pulls {
		f.timer.Stop()
	}
	f.timed = false
	return f.conn, pulls
}

// rate returns this link's share of the follower's throttle, which is divided among the leaders of its throttled replicas. On
// the other lanes the value only tells the leader that a throttle is set.
func (f *fetcher) rate() int64 {
	r := f.r
	rate := r.followerRate.Load()
	if rate == 0 || f.lane != throttledLane {
		return rate
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	leaders := int64(0)
	for to, other := range r.fetchers {
		if to.lane == throttledLane && other.partitions > 0 {
			leaders++
		}
	}
	return max(rate/max(leaders, 1), 1)
}

// storeChunks has a partition's chunks decoded and stored, which takes too long for the goroutine that receives them. A compressed link
// that has delivered a wrong bit is closed, as it is for appends.
func (f *fetcher) storeChunks(p *partition, chunks []byte, window *linkWindow) {
	conn, compressed := window.conn, window.decompressor.bytes > 0
	f.r.spawn(func() {
		err := p.shard().AppendChunks(chunks)
		if compressed && errors.Is(err, engine.ErrCorrupt) {
			conn.Close()
		}
		p.Stored(err)
	})
}
