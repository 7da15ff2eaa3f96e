package replication

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/internal/fields"
	"millrace/meta/cluster"
	"millrace/netio/peer"
)

// watermarkDelay is how long a new high watermark waits to be sent together with the next records. Under load that halves the number
// of messages.
const watermarkDelay = 5 * time.Millisecond

// feed is the leader's end of a link. One goroutine receives pulls, and another sends the answers.
type feed struct {
	r      *Replicator
	conn   *peer.Conn
	sender sender      // used only by runSender
	wake   signal      // of runSender
	timer  *time.Timer // fires for the pulls in updates and delayed

	// Set by the first frame.
	from cluster.Session
	lane lane

	heard   atomic.Int64 // this broker's clock reading that the follower last echoed; it was still pulling then
	limit   throttle     // the follower's replication throttle
	granted atomic.Int64 // the follower's window, or 0 if it has granted none

	carriedAt  atomic.Int64 // when the last frame with records was sent
	compresses atomic.Bool  // the follower has offered to take compressed frames, and this broker has the setting too

	intake    sync.Mutex // keeps the link's pulls in order
	round     engine.Round
	confirmed confirmationBatch
	early     map[model.ShardID]versionedPull // pulls made under a cluster state that this broker has not reached

	mu         sync.Mutex
	sending    bool           // The sender is awake, and checks for more work before it sleeps.
	due        []*pendingPull // to be answered
	updates    []*pendingPull // to be sent new watermarks
	delayed    []*pendingPull // held back by a throttle
	updatesDue bool           // the timer has fired, so updates no longer wait for records
	keepalive  bool           // a frame is due, even an empty one
}

// versionedPull is a pull with the version of its follower's image.
type versionedPull struct {
	pull
	version uint64
}

// serve runs a feed on a link that a follower has dialed, until the link ends. The calling goroutine schedules the keepalives.
func (r *Replicator) serve(conn *peer.Conn) {
	f := &feed{r: r, conn: conn, wake: newSignal(), early: map[model.ShardID]versionedPull{}}
	f.sender.feed = f
	f.sender.compression.rule.SampleBytes = r.o.Thresholds.AnswerBytes / 4
	f.timer = time.AfterFunc(watermarkDelay, f.onTimer)

	ctx, cancel := context.WithCancel(r.ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { conn.Close() })

	r.spawn(func() { f.runSender(ctx) })
	r.spawn(func() { // Close has to wait for it, since it reads shards
		defer cancel()
		f.runPulls()
	})
	f.runKeepalives(ctx)
}

// runPulls receives frames until the link fails, and then disconnects the follower from the link's partitions.
func (f *feed) runPulls() {
	r := f.r
	conn := f.conn
	r.locked(func() { r.feeds[f] = true })

	var frame []byte
	var err error
	for first := true; err == nil; first = false {
		frame, err = conn.Receive(frame)
		if err == nil {
			err = f.takeFrame(frame, first)
		}
	}

	r.locked(func() { delete(r.feeds, f) })
	f.intake.Lock()
	clear(f.early)
	f.intake.Unlock()
	r.eachPartition(func(p *partition) { p.disconnect(f) })
}

// takeFrame handles the pulls of one frame as one round, so that their acknowledgements wake each event loop once. It returns an
// error for a malformed frame, whose earlier pulls have taken effect.
func (f *feed) takeFrame(frame []byte, first bool) error {
	in := fields.New(frame)
	h := readPullHeader(&in)
	if first {
		f.from = cluster.Session{NodeID: f.conn.Remote().NodeID, Epoch: h.brokerEpoch}
		f.lane = h.lane
	}
	f.heard.Store(int64(h.echo))
	f.limit.rate.Store(h.rate)

	f.intake.Lock()
	for in.Err() == nil && len(in.Rest()) > 0 {
		pulled := readPull(&in)
		if in.Err() == nil {
			f.takePull(versionedPull{pull: pulled, version: h.version})
		}
	}
	f.round.End()
	f.countConfirmations()
	f.intake.Unlock()

	if in.Err() != nil {
		f.r.o.Logger.Warn("malformed pull, link closed", "follower", f.from.NodeID, "err", in.Err())
	}
	return in.Err()
}

// retryEarly offers the pulls again that were ahead of this broker's cluster state.
func (f *feed) retryEarly() {
	f.intake.Lock()
	defer f.intake.Unlock()
	for _, early := range f.early {
		f.takePull(early)
	}
	f.round.End()
	f.countConfirmations()
}

// takePull handles one pull, a grant of the link's window or an offer of compression. It keeps an early pull for retryEarly. The caller
// must hold f.intake.
func (f *feed) takePull(pulled versionedPull) {
	if pulled.isGrant() {
		f.granted.Store(pulled.Next)
		return
	}
	if pulled.isCompressionOffer() {
		f.compresses.Store(f.r.o.Config.CompressReplication)
		return
	}

	early := f.place(&pulled)
	if early {
		f.early[pulled.id] = pulled
	} else if len(f.early) > 0 {
		delete(f.early, pulled.id)
	}
}

// place accepts a pull or drops it. It returns true if the pull is ahead of this broker's state and must be retried. A withdrawn
// pull disconnects its follower from the partition.
func (f *feed) place(pulled *versionedPull) (early bool) {
	p := f.r.partition(pulled.id)
	if p == nil {
		image := f.r.image.Load()
		_, state := image.Partition(pulled.id)
		// Apply publishes an image before it adds the image's new partitions.
		aboutToLead := state != nil && state.Leader == f.r.o.Session.NodeID
		return !pulled.withdrawn && (pulled.version > image.Version || aboutToLead)
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	image := p.currentImage()
	if pulled.withdrawn {
		if p.state.LeaderEpoch == pulled.Epoch {
			p.disconnect(f)
		}
		return false
	}

	if p.leader != nil {
		accepted := f.accept(p, image, pulled.pull)
		if accepted {
			return false
		}
	}
	// A busy replica has yet to take its role, and one that is gone may be replaced by a new one that leads.
	return pulled.version > image.Version || p.busy || p.gone
}

// accept offers a pull to the partition's leader, and reports whether it was accepted. An accepted pull is kept until the sender
// answers it. The caller must hold f.intake and p.mu.
func (f *feed) accept(p *partition, image *cluster.Image, pulled pull) bool {
	shard := p.shard()
	if shard.State().Quarantined { // its offsets mean nothing, and would make followers truncate
		return false
	}

	// The acknowledgements that this pull releases are collected until the round ends.
	p.log.round = &f.round
	defer func() { p.log.round = nil }()
	a, ok := p.leader.Pull(image, f.from, pulled.Pull, f.r.now())
	if !ok {
		return false
	}
	p.holdPull(f, pulled, a)
	p.review(image)

	if pulled.corrupt {
		// The records that the follower could not verify may be damaged on this broker's disk.
		next := pulled.Next
		verify := func() error {
			shard.Reader().Verify(next)
			return nil
		}
		p.diskJob(verify, func(error) { p.sweep() })
	}
	return true
}

// queue schedules an answer to a pull. Like queueUpdate and delay, it requires the lock of the pull's partition.
func (f *feed) queue(s *pendingPull) {
	if s.due {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	s.due = true
	f.due = append(f.due, s)
	f.wakeLocked()
}

// queueUpdate schedules new watermarks for a pull that still waits for records.
func (f *feed) queueUpdate(s *pendingPull) {
	if s.updateQueued {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	s.updateQueued = true
	f.updates = append(f.updates, s)
	if len(f.updates) == 1 { //rule: wake-up: the high watermark is sent on; off: false
		f.timer.Reset(watermarkDelay)
	}
}

// delay queues a pull after d at the latest.
func (f *feed) delay(s *pendingPull, d time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	s.due = true
	f.delayed = append(f.delayed, s)
	if len(f.delayed) == 1 {
		f.timer.Reset(d)
	}
}

// onTimer makes the delayed pulls and the waiting watermarks due.
func (f *feed) onTimer() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.due = append(f.due, f.delayed...) //path: replicate: the timer sends
	f.delayed = nil
	f.updatesDue = true
	f.wakeLocked()
}

// runKeepalives schedules a frame every heartbeat interval. It is separate from runSender, where a select with a ticker would
// set a timer, and wake a thread, for each frame.
func (f *feed) runKeepalives(ctx context.Context) {
	ticker := time.NewTicker(f.r.o.Config.HeartbeatInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}

		f.mu.Lock()
		f.keepalive = true //timer: leader's keepalive
		f.wakeLocked()
		f.mu.Unlock()
	}
}

func (f *feed) runSender(ctx context.Context) {
	defer f.sender.compression.compressor.release(f.r)
	for {
		select {
		case <-f.wake:
		case <-ctx.Done():
			return
		}

		for more := true; more; { //path: replicate: the link's sender sends; if len(f.due) > 0
			more = f.sendFrame()
		}
	}
}

func (f *feed) wakeLocked() {
	if !f.sending {
		f.sending = true
		f.wake.raise()
	}
}

// sendFrame builds and sends one frame, and reports whether another is due. The sender and the feed swap their slices, so that
// neither allocates. It blocks while the link is full, and closes the link if the send fails.
func (f *feed) sendFrame() (more bool) {
	s := &f.sender
	f.mu.Lock()
	// A batch of pulls may take several frames. The next is taken only once it is finished.
	if s.answered == len(s.batch) {
		emptied := slices.Delete(s.batch, 0, len(s.batch))
		s.batch = f.due
		s.answered = 0
		f.due = emptied
	}
	if len(f.updates) > 0 && (f.updatesDue || len(s.batch) > 0) {
		s.updating, f.updates = f.updates, s.updating
		if len(f.delayed) == 0 {
			f.timer.Stop()
		}
	}
	// A frame that is begun is sent even if it gets no answers.
	if f.keepalive {
		s.begin()
	}
	f.updatesDue = false
	f.keepalive = false
	f.mu.Unlock()

	s.addUpdates()
	s.addAnswers()
	if err := s.flush(); err != nil { //path: replicate: a full frame; if s.answered < len(s.batch)
		f.conn.Close()
		return false // The link is dead, so the sender is not woken again.
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	f.sending = s.answered < len(s.batch) || len(f.due) > 0 || f.updatesDue || f.keepalive
	return f.sending
}
