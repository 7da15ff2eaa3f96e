package replication

import (
	"context"
	"time"

	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/netio/peer"
	"millrace/perf/fields"
)

// newsDelay lets a new high watermark travel with the next records, which under load halves the messages.
const newsDelay = 5 * time.Millisecond

// feed is the leader's end of a link. One goroutine takes its pulls, another sends the answers.
type feed struct {
	r         *Replicator
	conn      *peer.Conn
	wake      signal
	newsTimer *time.Timer

	// Guarded by the replicator's lock.
	from      cluster.Session
	lane      lane
	heard     time.Duration // the follower was still pulling after this time
	limit     throttle      // the follower's
	due, news []*seat
	early     map[model.ShardID]versionedPull // made in a state that this broker has not reached
}

type versionedPull struct {
	pull
	version uint64
}

func (r *Replicator) serve(conn *peer.Conn) {
	f := &feed{r: r, conn: conn, wake: newSignal(), newsTimer: time.NewTimer(0), early: map[model.ShardID]versionedPull{}}
	ctx, cancel := context.WithCancel(r.ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { conn.Close() })
	r.locked(func() {
		r.feeds[f] = true
		r.goLocked(func() { f.runSender(ctx) })
	})
	var buf []byte
	for err := error(nil); err == nil; {
		if buf, err = conn.Receive(buf); err == nil {
			err = f.takeFrame(buf)
		}
	}
	r.locked(func() {
		delete(r.feeds, f)
		for _, p := range r.partitions {
			p.disconnect(f)
		}
	})
}

func (f *feed) takeFrame(frame []byte) error {
	in := fields.New(frame)
	h := readPullHeader(&in)
	f.r.mu.Lock()
	defer f.r.mu.Unlock()
	f.from = cluster.Session{NodeID: f.conn.Remote().NodeID, Epoch: h.brokerEpoch}
	f.lane, f.heard, f.limit.rate = h.lane, h.echo, h.rate
	for in.Err() == nil && len(in.Rest()) > 0 {
		if p := readPull(&in); in.Err() == nil {
			f.takePull(versionedPull{p, h.version})
		}
	}
	if in.Err() != nil {
		f.r.o.Logger.Warn("malformed pull, link closed", "follower", f.from.NodeID, "err", in.Err())
	}
	return in.Err()
}

func (f *feed) takePull(pulled versionedPull) {
	r := f.r
	p := r.partitions[pulled.id]
	switch {
	case pulled.withdrawn:
		if p != nil && p.state.LeaderEpoch == pulled.Epoch {
			p.disconnect(f)
		}
	case p != nil && p.leader != nil && f.seat(p, pulled.pull):
	case pulled.version > r.image.Version || p == nil && r.leads(pulled.id) || p != nil && p.busy:
		f.early[pulled.id] = pulled
		return
	}
	delete(f.early, pulled.id)
}

func (r *Replicator) leads(id model.ShardID) bool {
	_, state := r.image.Partition(id)
	return state != nil && state.Leader == r.o.Session.NodeID
}

// seat reports whether the partition's leader took a pull.
func (f *feed) seat(p *partition, pulled pull) bool {
	r, shard := f.r, p.shard()
	if shard.State().Quarantined { // its offsets mean nothing, and would make followers truncate
		return false
	}
	a, ok := p.leader.Pull(r.image, f.from, pulled.Pull, r.now())
	if ok {
		p.takeSeat(f, pulled, a)
	}
	if next := pulled.Next; ok && pulled.corrupt {
		r.diskJobLocked(func() error { shard.Verify(next); return nil }, func(error) { p.sweep() })
	}
	return ok
}

func (f *feed) queue(s *seat) {
	if !s.due {
		s.due, f.due = true, append(f.due, s)
		f.wake.raise()
	}
}

func (f *feed) queueNews(s *seat) {
	if s.news {
		return
	}
	if s.news, f.news = true, append(f.news, s); len(f.news) == 1 {
		f.newsTimer.Reset(newsDelay)
	}
}
