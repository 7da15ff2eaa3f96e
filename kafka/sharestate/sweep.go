package sharestate

import (
	"context"
	"time"

	"millrace/engine/model"
	"millrace/internal/sleep"
	"millrace/node/partition"
)

const (
	sweepInterval = time.Minute
	sweepPause    = time.Second // The minimum time between two sweeps.
	// tombstonesMax limits the tombstones that one sweep writes to one partition.
	tombstonesMax = 10_000
)

// SweepSoon requests a sweep after a change that made entries obsolete. It does not block.
func (l *Log) SweepSoon() {
	select {
	case l.sweepDue <- struct{}{}:
	default:
	}
}

func (l *Log) sweepForever() {
	for ; l.ctx.Err() == nil; sleep.For(l.ctx, sweepPause) {
		select {
		case <-l.ctx.Done():
			return
		case <-l.sweepDue:
		case <-time.After(sweepInterval):
		}
		ctx, cancel := context.WithTimeout(l.ctx, sweepInterval)
		l.sweep(ctx)
		cancel()
	}
}

// sweep writes tombstones for the entries whose state epoch is not the group store's, and frees the memory of partitions that
// this node no longer leads.
func (l *Log) sweep(ctx context.Context) {
	lookup := l.o.Node.Lookup()
	for i := range l.keepers {
		k := &l.keepers[i]
		p, err := l.find(&lookup, int32(i))
		epochs := map[string]int64{}
		k.mu.Lock()
		if err != nil {
			k.tenure, k.entries = tenure{}, nil
		} else if l.loadedLocked(k, p) {
			for key, e := range k.entries {
				epochs[key] = e.StateEpoch
			}
		}
		k.mu.Unlock()
		// The writer's group store may be ahead of this node's.
		l.dropLive(epochs)
		if len(epochs) > 0 && (!l.o.Node.Clustered() || l.o.Node.Raft.Barrier(ctx) == nil) {
			l.dropLive(epochs)
			l.loop.Post(func() { l.bury(k, epochs) })
		}
	}
}

func (l *Log) dropLive(epochs map[string]int64) {
	for key, epoch := range epochs {
		if group, id, ok := parseKey([]byte(key)); ok {
			if live, exists := l.o.StateEpoch(group, id); exists && live == epoch {
				delete(epochs, key)
			}
		}
	}
}

// bury writes tombstones for obsolete entries. It ignores a failure, because the partition's next leader will find the entries
// again.
func (l *Log) bury(k *keeper, epochs map[string]int64) {
	s := partition.NewSubmission(l.client(), func(partition.AppendResponse, error) {})
	k.mu.Lock()
	defer k.mu.Unlock()
	k.records = k.records[:0]
	count, now := 0, time.Now().UnixMilli()
	for key, epoch := range epochs {
		if e := k.entries[key]; e != nil && e.StateEpoch == epoch && count < tombstonesMax {
			delete(k.entries, key)
			k.records, count = partition.AppendRecord(k.records, &model.Record{Key: []byte(key), TimestampDelta: now}), count+1
		}
	}
	if count > 0 {
		k.submitLocked(s)
	}
}
