package delivery

import (
	"sync"
	"sync/atomic"
	"time"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/kafka/group"
	"millrace/meta/config"
	"millrace/node"
	"millrace/node/queue"
	"millrace/node/tier"
)

// extraRunsMax bounds the runs that the share-partitions of a node have together beyond queue.RunsGranted each. A run takes 56 bytes,
// and as much again while it is rewritten.
const extraRunsMax = 1 << 20

// Partition is a share-partition, for one leader epoch and one state epoch.
type Partition struct {
	service *Service
	group   *Group
	id      model.ShardID
	key     []byte
	found   node.Partition
	entry   group.SharePartition

	attempted chan struct{} // closed when it is loaded or dropped, or a load has failed

	resets      atomic.Uint64 // Service.resets when entry was last seen to hold
	recordBytes atomic.Int64  // the mean of the last read

	mu      sync.Mutex
	window  *queue.Window // nil while loading, and when dropped
	dropped bool
	begun   bool // it has a start offset, stored or given by the group store
	config  *config.Share
	durable int64 // the highest sequence whose write has succeeded
	timer   *time.Timer
	timerAt time.Duration // 0: not set

	extraRuns int64         // its part of Service.extraRuns
	writeAt   time.Duration // a large state is not written again before

	events      uint64 // counts what may have made records available
	first, last *Place // the fetches that wait

	writesLetters bool
	problem       string // why it cannot load, or write dead letters
}

// Topic returns the name of the topic.
func (p *Partition) Topic() string { return p.found.Topic.Name }

// current reports whether p is the share-partition for what a Lookup has found.
func (p *Partition) current(found node.Partition) bool {
	if resets := p.service.resets.Load(); resets != p.resets.Load() {
		if entry, _ := p.service.o.Groups.SharePartition(p.group.Name, p.id.Topic, p.id.Partition); entry.StateEpoch != p.entry.StateEpoch {
			return false
		}
		p.resets.Store(resets)
	}
	return found.Shard == p.found.Shard && found.LeaderEpoch == p.found.LeaderEpoch
}

// lock takes the mutex and brings the window up to date. It reports whether there is one.
func (p *Partition) lock() bool {
	c := p.group.Config()
	p.mu.Lock()
	if p.window == nil {
		return false
	}
	p.window.Cramped = p.service.extraRuns.Load() >= extraRunsMax
	if c != p.config {
		// A letter about a dead letter would be delivered to the same group, without end.
		p.config = c
		p.window.SetRules(queue.Rules{LockDuration: c.LockDuration, Backoff: c.RetryBackoff, DeliveriesMax: int16(c.DeliveryLimit),
			LocksMax: int64(c.LocksMax), Renew: c.Renew, DeadLetters: c.DeadLetterTopic != "" && c.DeadLetterTopic != p.found.Topic.Name}, p.service.now())
	}
	return true
}

// unlock sets the timer for what has changed, and releases the mutex. A timer that fires too early is set again.
func (p *Partition) unlock() {
	if p.window != nil {
		if at := p.window.Deadline(); at != queue.Never && (p.timerAt == 0 || at < p.timerAt) {
			p.timerAt = at
			p.timer.Reset(at - p.service.now())
		}
		p.countRunsLocked(p.window.Runs())
	}
	p.mu.Unlock()
}

func (p *Partition) countRunsLocked(runs int) {
	if extra := int64(max(runs-queue.RunsGranted, 0)); extra != p.extraRuns {
		p.service.extraRuns.Add(extra - p.extraRuns)
		p.extraRuns = extra
	}
}

func (p *Partition) onTimer() {
	defer p.unlock()
	if !p.lock() {
		return
	}
	p.timerAt = 0
	p.window.Unreachable = p.service.unreachable()
	timedOut := p.window.Tally.TimedOut
	if p.window.Expire(p.service.now()) {
		p.signalLocked()
	}
	if p.window.Tally.TimedOut > timedOut {
		p.service.save(p)
	}
}

func (p *Partition) releaseOwner(member string) {
	defer p.unlock()
	if !p.lock() {
		return
	}
	p.window.Unreachable = p.service.unreachable()
	if p.window.ReleaseOwner(member) {
		p.signalLocked()
		p.service.save(p)
	}
}

func (p *Partition) holds(member string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.window != nil && p.window.Holds(member)
}

// log does not go by found.Config, since the topic may have become tiered meanwhile.
func (p *Partition) log() tier.Log { return p.service.o.Node.Log(p.found.Shard) }

func (p *Partition) logState() engine.State { return p.log().State() }

// limitLocked returns the first offset that cannot be delivered yet.
func (p *Partition) limitLocked(state engine.State) int64 {
	if p.config.ReadCommitted {
		return state.LastStable
	}
	return state.HighWatermark
}

// Ticket stands for the acknowledgements that a share-partition has taken up to some moment.
type Ticket int64

// Acknowledge applies ascending, disjoint acks, or fails with an error of package queue. Unless they only renew, w writes the
// outcome: they may be confirmed once Durable says so.
func (p *Partition) Acknowledge(member string, acks []queue.Ack, w *Writer) (Ticket, error) {
	defer p.unlock()
	if !p.lock() {
		return 0, queue.ErrNotHeld
	}
	if err := p.window.Acknowledge(member, acks, p.service.now()); err != nil {
		return 0, err
	}
	for _, a := range acks {
		if a.Verdict != queue.Renew {
			p.signalLocked()
			w.add(p)
			return Ticket(p.service.sequence.Load() + 1), nil
		}
	}
	return 0, nil
}

// Durable reports whether a ticket's acknowledgements are stored. With node.ErrNotLeader that will never be known.
func (p *Partition) Durable(t Ticket) (bool, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.dropped && p.durable < int64(t) {
		return false, node.ErrNotLeader
	}
	return p.durable >= int64(t), nil
}
