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

// extraRunsMax limits the total number of window runs that a node's share-partitions hold beyond queue.RunsGranted each. A run
// takes 56 bytes, and twice that while it is rewritten.
const (
	extraRunsMax = 1 << 20
	runBytes     = 2 * 56
)

// Partition is a share-partition, for one leader epoch and one state epoch.
type Partition struct {
	service *Service
	group   *Group
	id      model.ShardID
	key     []byte
	found   node.Partition
	entry   group.SharePartition

	attempted chan struct{} // closed when it is loaded or dropped, or a load has failed

	resets       atomic.Uint64 // The value of Service.resets when entry was last validated.
	recordBytes  atomic.Int64  // The mean record size in the last read.
	gaveWaySince atomic.Int64  // When it first gave way to other partitions after its last delivery, or 0.

	topic atomic.Pointer[config.Topic] // As of the last request, unlike that of found.

	mu      sync.Mutex
	window  *queue.Window // nil while loading, and when dropped
	dropped bool
	begun   bool // Whether it has a start offset, stored or from the group store.
	config  *config.Share
	changed Ticket // of the last change that must be written
	durable int64  // the highest sequence whose write has succeeded
	timer   *time.Timer
	timerAt time.Duration // When the timer fires, or 0 if it is not set.

	extraRuns int64         // its part of Service.extraRuns
	writeAt   time.Duration // The earliest time at which a large state may be written again.

	events      uint64 // Counts the events that may have made records available.
	first, last *Place // The queue of waiting fetches.

	writesLetters bool
	problem       string // Why loading or writing dead letters fails, if it does.
}

// Topic returns the name of the topic.
func (p *Partition) Topic() string { return p.found.Topic.Name }

// Shard returns the partition's log.
func (p *Partition) Shard() *engine.Shard { return p.found.Shard }

// current reports whether p is still valid: its state epoch is current, and it has the shard and leader epoch in found.
func (p *Partition) current(found node.Partition) bool {
	if resets := p.service.resets.Load(); resets != p.resets.Load() {
		if entry, _ := p.service.o.Groups.SharePartition(p.group.Name, p.id.Topic, p.id.Partition); entry.StateEpoch != p.entry.StateEpoch {
			return false
		}
		p.resets.Store(resets)
	}
	return found.Shard == p.found.Shard && found.LeaderEpoch == p.found.LeaderEpoch
}

// lock locks p.mu and applies the current config to the window. It reports whether there is a window; the caller must unlock
// either way.
func (p *Partition) lock() bool {
	c := p.group.Config()
	p.mu.Lock()
	if p.window == nil {
		return false
	}
	p.window.Cramped = p.service.extraRuns.Load() >= p.service.extraRunsMax
	if c != p.config {
		p.config = c
		// Dead letters in the group's own source topic would be delivered to it again, in an endless loop.
		deadLetters := c.DeadLetterTopic != "" && c.DeadLetterTopic != p.found.Topic.Name
		p.window.SetRules(queue.Rules{
			LockDuration: c.LockDuration, Backoff: c.RetryBackoff, DeliveriesMax: int16(c.DeliveryLimit),
			LocksMax: int64(c.LocksMax), Renew: c.Renew, DeadLetters: deadLetters,
		}, p.service.now())
	}
	return true
}

// unlock resets the timer if the window's deadline is now earlier, and unlocks p.mu. A timer that fires too early is set
// again.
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

// log returns the partition's log. It does not rely on found.Config, since the topic may have become tiered meanwhile.
func (p *Partition) log() tier.Log { return p.service.o.Node.Log(p.found.Shard) }

func (p *Partition) logState() engine.State { return p.log().State() }

// limitLocked returns the first offset that cannot be delivered yet.
func (p *Partition) limitLocked(state engine.State) int64 {
	if p.config.ReadCommitted {
		return state.LastStable
	}
	return state.HighWatermark
}

// Ticket identifies the acknowledgements that a share-partition has applied up to some point. Pass it to Durable.
type Ticket int64

// noteChangeLocked records that the state must be written. Only a snapshot that is taken later has a sequence as high.
func (p *Partition) noteChangeLocked() { p.changed = Ticket(p.service.sequence.Load() + 1) }

// Acknowledge applies ascending, disjoint acks, or fails with an error of package queue. Unless they are all renewals, w writes
// the new state, and the caller may confirm them once Durable returns true.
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
			p.noteChangeLocked()
			w.add(p)
			return p.changed, nil
		}
	}
	return 0, nil
}

// Durable reports whether a ticket's acknowledgements are stored. It returns node.ErrNotLeader if that will never be known.
func (p *Partition) Durable(t Ticket) (bool, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.dropped && p.durable < int64(t) {
		return false, node.ErrNotLeader
	}
	stored := p.durable >= int64(t) //rule: an acknowledgement waits until it is stored; off: true
	return stored, nil
}
