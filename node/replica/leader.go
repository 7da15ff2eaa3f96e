package replica

import (
	"math"
	"slices"
	"time"

	"millrace/engine/model"
	"millrace/internal/invariant"
	"millrace/meta/cluster"
)

// The invariants are in doc.go.

// unbounded is the replicated end of a leader that is alone in its ISR. It equals engine.Unreplicated.
const unbounded = math.MaxInt64

// Progress is what a leader knows of one follower.
type Progress struct {
	cluster.Session
	LogEnd    int64 // as confirmed in this leader epoch, or -1
	LogStart  int64
	Connected bool          // it is pulling
	CaughtUp  time.Duration // it has every record that the leader had at this time
	Ejected   bool          // it was removed from the ISR for stalling, and is not back

	connectedAt time.Duration // when it was last seen connected
	healthyFrom time.Duration // the end of its probation; see Stall.Probation
	number      uint64        // the number of its last pull
	cleaned     int64         // how far it has compacted
	target      int64         // the leader's log end at targetAt
	targetAt    time.Duration // what CaughtUp becomes once it reaches target
	reached     bool          // its last pull reached the target
	near        bool          // it reached the last target within joinLag
	joining     bool          // outside the ISR, but the high watermark waits for it
	joinBegan   time.Duration // when joining was last set
	advancedAt  time.Duration // when it last confirmed further records, or waited for its turn; see Queued
	served      bool          // it was sent records, and has confirmed none since
}

// Leader is the leader's side of one partition in one leader epoch.
type Leader struct {
	id         model.ShardID
	log        Log
	epochStart int64         // the first offset of this leader epoch
	lagMax     time.Duration // replica.lag.time.max.ms
	stall      Stall

	state     cluster.Partition
	minISR    cluster.MinISR
	successor int32 // see cluster.Partition.Successor
	followers []*Progress
	proposed  *cluster.ISRChange // may take effect until the partition epoch rises
	handover  handover
	slowDisk  bool
}

// NewLeader begins a leader epoch at the offset epochStart. The log's high watermark must be held back, and Update must be
// called next.
func NewLeader(id model.ShardID, log Log, epochStart int64, lagMax time.Duration, stall Stall) *Leader {
	return &Leader{id: id, log: log, epochStart: epochStart, lagMax: lagMax, stall: stall}
}

// Update reads the partition's state from an image in which the leader epoch is still current. It adds the new followers, and sets
// how far the log's high watermark may advance.
func (l *Leader) Update(image *cluster.Image, now time.Duration) {
	topic, state := image.Partition(l.id)
	if invariant.Enabled && l.state.Replicas != nil {
		invariant.Check(state.LeaderEpoch == l.state.LeaderEpoch && state.Leader == l.state.Leader, "a leader outlives its epoch")
		invariant.Check(state.PartitionEpoch >= l.state.PartitionEpoch, "a leader goes back to an older ISR")
	}

	if state.PartitionEpoch != l.state.PartitionEpoch { //rule: proposal stands until the epoch rises; off: true
		l.proposed = nil
	}
	l.state = *state
	l.minISR = image.MinISR(topic)
	l.successor = state.Successor(image, l.minISR)

	// No follower has to be dropped, because removing a replica ends the leader epoch.
	for _, id := range state.Replicas {
		if id != state.Leader && l.Follower(id) == nil {
			l.followers = append(l.followers, &Progress{
				Session:     cluster.Session{NodeID: id},
				LogEnd:      -1,
				CaughtUp:    now,
				connectedAt: now,
				joinBegan:   now - joinPause,
			})
		}
	}

	for _, f := range l.followers {
		if invariant.Enabled {
			invariant.Check(slices.Contains(state.Replicas, f.NodeID), "a follower was removed within a leader epoch")
		}
		f.joining = f.joining && l.mayJoin(image, f)
		l.reviewEjection(image, f)
	}
	l.limitWatermark()
}

// Followers returns the progress of every follower. The caller must not change it.
func (l *Leader) Followers() []*Progress { return l.followers }

// Follower returns one of Followers, or nil if the broker is not a follower of the partition.
func (l *Leader) Follower(nodeID int32) *Progress {
	for _, f := range l.followers {
		if f.NodeID == nodeID {
			return f
		}
	}
	return nil
}

// CatchesUp reports whether a follower is copying a backlog that no acknowledgement waits for.
func (l *Leader) CatchesUp(f *Progress) bool { return !f.near && !l.Awaits(f) }

// LacksOnlyRecent reports whether the follower has all that the log held at one of its last pulls.
func (f *Progress) LacksOnlyRecent() bool { return f.reached }

// Pull handles a follower's pull; ok is false if it is stale or comes from a state that the image does not show yet. An answer
// of kind Records is to be sent once the log has records between the pull's Next and ReadLimit; any other kind immediately. A pull
// whose log matches confirms its records, which may advance the high watermark.
func (l *Leader) Pull(image *cluster.Image, from cluster.Session, p Pull, now time.Duration) (a Answer, ok bool) {
	f := l.Follower(from.NodeID)
	if f == nil ||
		p.Epoch != l.state.LeaderEpoch || //rule: leader epoch in pulls; off: false
		!image.Current(from) { //rule: broker epoch in pulls; off: false
		return Answer{}, false
	}
	superseded := f.Session == from && p.Number <= f.number //rule: numbered pulls; off: false
	if superseded {
		return Answer{}, false
	}

	if f.Session != from {
		// The broker may be back with another disk.
		f.Session = from
		f.LogEnd = -1 //rule: new session is unproven
	}
	l.noteDelay(f, now)
	f.number = p.Number
	f.Connected = true

	a = l.match(f, p)
	if a.Kind == Records {
		l.confirm(f, p, now)
	}
	l.limitWatermark()

	a.Number = p.Number
	a.Marks = l.Marks()
	return a, true
}

// confirm records the progress of a follower whose log matches. Under load it never reaches the moving log end, so it is measured
// against a target: once it has what the log held at some time, it counts as caught up as of that time.
func (l *Leader) confirm(f *Progress, p Pull, now time.Duration) {
	_, _, end := l.log.Offsets()
	invariant.Check(p.Next <= end, "a pull confirms records that the leader does not have")
	first := f.LogEnd < 0
	if !first && p.Next > f.LogEnd {
		f.advancedAt = now
		f.served = false
	}
	f.LogEnd = p.Next
	f.LogStart = p.LogStart
	f.cleaned = p.Cleaned
	f.reached = p.Next >= end || (!first && p.Next >= f.target)
	f.near = false

	switch {
	case p.Next >= end:
		f.CaughtUp = now
		f.near = true
	case first: // It has no target yet.
	case p.Next >= f.target:
		f.CaughtUp = max(f.CaughtUp, f.targetAt)
		f.near = now-f.targetAt < joinLag
	default: // The target stands until it is reached.
		return
	}

	f.target = end
	f.targetAt = now
}

// Disconnect notes that a follower has stopped pulling.
func (l *Leader) Disconnect(nodeID int32) {
	if f := l.Follower(nodeID); f != nil {
		f.Connected = false
		f.joining = false
		l.limitWatermark()
	}
}

// Marks returns what followers are to adopt. A tombstone has to stay until every replica has compacted past it, or one
// that was away would keep the deleted key for good.
func (l *Leader) Marks() Marks {
	start, high, _ := l.log.Offsets()
	m := Marks{HighWatermark: high, LogStart: start, TombstoneBound: unbounded, Purged: l.log.Purged()}
	if len(l.followers) > 0 {
		m.TombstoneBound = l.log.Cleaned()
	}
	for _, f := range l.followers {
		m.TombstoneBound = min(m.TombstoneBound, f.cleaned) //rule: tombstone bound
	}
	return m
}
