package replication

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"millrace/netio/peer"
	"millrace/perf/fields"
)

const (
	framesMax   = 4 // of one link that are being written
	dialTimeout = 700 * time.Millisecond
)

type route struct {
	leader int32
	lane   lane
}

// fetcher is the follower's end of a link, and dials it again for as long as a partition needs it. One goroutine sends the
// pulls, another takes the answers.
type fetcher struct {
	route
	r    *Replicator
	wake signal
	room chan struct{} // a token for each frame in use
	echo atomic.Int64

	// Guarded by the replicator's lock.
	partitions int
	connected  bool
	wanted     []*partition
	withdrawn  []byte // encoded pulls
}

// frame is a received frame, from which shards write without a copy.
type frame struct {
	fetcher *fetcher
	bytes   []byte
	users   atomic.Int32
}

func (f *frame) hold() *frame {
	f.users.Add(1)
	return f
}

func (f *frame) release() {
	if f.users.Add(-1) > 0 {
		return
	}
	<-f.fetcher.room
	if cap(f.bytes) <= bulkBytes {
		f.fetcher.r.frames.Put(f)
	}
}

func (r *Replicator) fetcherFor(to route) *fetcher {
	if f := r.fetchers[to]; f != nil {
		return f
	}
	f := &fetcher{route: to, r: r, wake: newSignal(), room: make(chan struct{}, framesMax)}
	r.fetchers[to] = f
	r.goLocked(f.run)
	return f
}

func (f *fetcher) run() {
	r := f.r
	for failures := 0; f.needed(); failures++ {
		// A short timeout finds a healed network before TCP's backoff does; a longer one in between suits a distant leader.
		ctx, cancel := context.WithTimeout(r.ctx, dialTimeout*time.Duration(1+failures%8/7*4))
		conn, err := r.o.Peers.Dial(ctx, r.o.Address(f.leader), peer.Replication)
		cancel()
		if err == nil {
			failures, err = 0, f.serve(conn)
		}
		if !r.sleep(min(time.Duration(failures+1)*10*time.Millisecond, retryPause)) {
			return
		}
		if failures == 20 {
			r.o.Logger.Warn("leader cannot be reached for replication, retrying", "leader", f.leader, "err", err)
		}
	}
}

// needed retires a fetcher without partitions.
func (f *fetcher) needed() bool {
	f.r.mu.Lock()
	defer f.r.mu.Unlock()
	f.connected, f.withdrawn, f.wanted = false, nil, nil
	if f.partitions == 0 {
		delete(f.r.fetchers, f.route)
	}
	return f.partitions > 0
}

func (f *fetcher) serve(conn *peer.Conn) error {
	r := f.r
	ctx, cancel := context.WithCancel(r.ctx)
	context.AfterFunc(ctx, func() { conn.Close() })
	var sending sync.WaitGroup
	defer sending.Wait()
	defer cancel()
	f.echo.Store(-int64(r.o.Config.SessionTimeout))
	r.locked(func() {
		f.connected = true
		for _, p := range r.partitions {
			if p.fetcher == f {
				p.wanted = false
				p.pull()
			}
		}
	})
	sending.Go(func() { f.sendPulls(ctx, conn) })
	silence := r.o.Config.SessionTimeout
	if f.lane != liveLane { // a frame may be large and come from a cold disk
		silence = max(silence, r.o.Config.ReplicaLagMax)
	}
	for {
		select {
		case f.room <- struct{}{}:
		case <-ctx.Done():
			return ctx.Err()
		}
		_ = conn.SetReadDeadline(time.Now().Add(silence)) // Receive reports a closed link
		if err := f.receive(conn); err != nil {
			return err
		}
	}
}

func (f *fetcher) receive(conn *peer.Conn) (err error) {
	r := f.r
	received := r.frames.Get().(*frame).hold()
	received.fetcher = f
	defer received.release()
	if received.bytes, err = conn.Receive(received.bytes); err != nil {
		return err
	}
	in := fields.New(received.bytes)
	f.echo.Store(in.Varint())
	for len(in.Rest()) > 0 {
		a, records := readAnswer(&in)
		if in.Err() != nil {
			break
		}
		r.Metrics.ReceivedBytes.Add(int64(a.bytes))
		r.mu.Lock()
		p := r.partitions[a.id]
		store := p != nil && p.takeAnswer(a, received)
		r.mu.Unlock()
		if !store {
			continue
		}
		if err := p.shard().AppendStored(records, p); err != nil {
			p.Stored(err)
		}
	}
	return in.Err()
}

func (f *fetcher) sendPulls(ctx context.Context, conn *peer.Conn) {
	keepalive := time.NewTicker(f.r.o.Config.HeartbeatInterval)
	defer keepalive.Stop()
	for buf := []byte(nil); ; {
		select {
		case <-f.wake:
		case <-keepalive.C:
		case <-ctx.Done():
			return
		}
		if buf = f.appendPulls(buf[:0]); conn.Send(buf) != nil {
			return
		}
	}
}

func (f *fetcher) appendPulls(dst []byte) []byte {
	r := f.r
	r.mu.Lock()
	defer r.mu.Unlock()
	dst = pullHeader{f.lane, r.o.Session.Epoch, r.image.Version, time.Duration(f.echo.Load()), r.rateShare()}.append(dst)
	dst, f.withdrawn = append(dst, f.withdrawn...), nil
	for _, p := range f.wanted {
		if p.fetcher == f && p.wanted {
			dst = p.appendPull(dst)
		}
	}
	f.wanted = slices.Delete(f.wanted, 0, len(f.wanted))
	return dst
}

// rateShare divides the follower's throttle between the leaders that send it throttled replicas.
func (r *Replicator) rateShare() int64 {
	if r.followerRate == 0 {
		return 0
	}
	leaders := int64(0)
	for to, f := range r.fetchers {
		if to.lane == throttledLane && f.partitions > 0 {
			leaders++
		}
	}
	return max(r.followerRate/max(leaders, 1), 1)
}
