package engine

import (
	"time"

	"millrace/engine/producers"
	"millrace/internal/logs"
)

// newProducerDirectory returns what the producer tables of a store share: its limits, its clock, and the list of shards through which
// eviction and expiry reach them.
func newProducerDirectory(s *Store) *producers.Directory {
	return producers.NewDirectory(producers.Options{
		Budget:          s.opts.Producers,
		StatesMax:       s.opts.ProducersMax,
		CheckpointBytes: s.producerCheckpointBytes(),
		Evicted:         &s.metrics.ProducersEvicted,
		Now:             s.nowMillis,
		Cutoff:          s.producerCutoff,
		Shards: func() (all []producers.Shard) {
			for _, sh := range s.all() {
				all = append(all, evictableShard{sh})
			}
			return all
		},
	})
}

// evictableShard keeps Shrink out of the exported methods of Shard.
type evictableShard struct{ *Shard }

// Leads implements producers.Shard. A shard that has no role yet may come to lead, so it keeps its states as a leader does.
func (sh evictableShard) Leads() bool { return !sh.Current().following.Load() }

// Shrink implements producers.Shard.
func (sh evictableShard) Shrink(remove func(*producers.Table) int) {
	sh.mu.Lock()
	removed := remove(&sh.producers)
	sh.mu.Unlock()
	if removed > 0 {
		sh.noteChanged(int64(removed) * sh.store.producerCheckpointBytes())
	}
}

// producerCheckpointBytes is what a new or removed state counts toward CheckpointBytes. It keeps a checkpoint, which is built in
// memory, to about 16,000 of them.
func (s *Store) producerCheckpointBytes() int64 { return s.opts.CheckpointBytes >> 14 }

// producerCutoff returns the time, in milliseconds, before which a producer's last append counts as expired.
func (s *Store) producerCutoff() int64 {
	return s.clock.Earliest(s.opts.Now()) - s.upkeep.Load().ProducerExpiration.Milliseconds()
}

// evictionRetry is the time between passes while too few states are idle.
const evictionRetry = 250 * time.Millisecond

// producerEvictor is the goroutine that makes room in the producers.Budget. The budget is shared, so it evicts from all stores.
type producerEvictor struct {
	store    *Store
	stop     chan struct{}
	lost     int64 // EvictedInUse at the last warning
	warnings logs.Limiter
}

func (e *producerEvictor) run() { runTimedRounds(e.store.opts.Producers.Wake(), e.stop, e.round) }

// round evicts producer states if the budget is filling up, and returns the time until the next round. It warns, at most once a minute,
// if states that were in use have been evicted.
func (e *producerEvictor) round(now time.Time) time.Duration {
	b := e.store.opts.Producers
	b.MakeRoom(e.store.nowMillis())

	if lost := b.Metrics.EvictedInUse.Load(); lost > e.lost {
		if _, ok := e.warnings.Allow(now, time.Minute); ok {
			e.store.log.Warn("producer states in use were evicted: where this broker leads, now or later, a retry may be stored twice",
				"states", lost-e.lost, "bytes_max", b.Limit(),
				"remedy", "raise millrace.producers.bytes.max or the memory limit, and restart the broker")
			e.lost = lost
		}
	}

	if b.Evicting() {
		return evictionRetry
	}
	return time.Hour
}
