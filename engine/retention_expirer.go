package engine

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"millrace/engine/iosched"
	"millrace/internal/logs"
)

// expirer is the goroutine that applies retention and expires idle producers.
type expirer struct {
	store        *Store
	stop         chan struct{}
	reconfigured chan struct{} // signalled when the Upkeep settings change
	spaceScarce  chan struct{} // signalled about once a second while disk space is scarce
	clock        ClockWatch
	warnings     logs.Limiter
	began        atomic.Pointer[time.Time] // when the ticker of the checks was started
}

func newExpirer(s *Store) *expirer {
	return &expirer{store: s, stop: make(chan struct{}), reconfigured: make(chan struct{}, 1), spaceScarce: make(chan struct{}, 1)}
}

// RetentionChecks returns the time until retention is next applied, and the time between two checks.
func (s *Store) RetentionChecks() (next, interval time.Duration) {
	interval = max(s.opts.RetentionCheckInterval, time.Millisecond)
	if began := s.expirer.began.Load(); began != nil {
		return interval - time.Since(*began)%interval, interval
	}
	return interval, interval
}

func (e *expirer) run() {
	retention := time.NewTicker(max(e.store.opts.RetentionCheckInterval, time.Millisecond))
	defer retention.Stop()
	e.began.Store(new(time.Now()))
	producers := time.NewTicker(e.expiryInterval())
	defer producers.Stop()

	for {
		select {
		case <-e.stop:
			return
		case <-retention.C:
			e.retain()
		case <-e.spaceScarce:
			e.reclaim()
		case <-e.reconfigured:
			producers.Reset(e.expiryInterval())
		case <-producers.C:
			e.store.producers.Expire()
		}
	}
}

// retain applies retention to all shards. It does nothing while retention is held, and deletes nothing by age after a jump of the
// clock.
func (e *expirer) retain() {
	if e.store.retentionHeld() {
		e.store.metrics.RetentionHeld.Add(1)
		e.store.log.Warn("retention and compaction wait until retention.hold is removed from the data directory")
		return
	}

	now := e.store.opts.Now()
	byAge := e.clock.Trusted(now, time.Now())
	if !byAge {
		e.store.metrics.RetentionHeld.Add(1)
		e.store.log.Warn("clock jumped: time-based retention is paused", "looks", e.clock.hold)
	}

	retain := func(sh *Shard) { sh.retainOrWarn(e.store.clock.Earliest(now), byAge) }
	together(e.retainPaced(e.store.all(), retain), retain)
	e.trim()
}

// trim trims shards until the next check is due, which must not wait for many rewrites.
func (e *expirer) trim() {
	nextCheck := time.Now().Add(max(e.store.opts.RetentionCheckInterval, time.Second))
	for _, sh := range e.store.all() {
		if e.store.Failed() != nil || e.store.closing.Load() || time.Now().After(nextCheck) {
			return
		}
		e.warnUnfreed(sh, sh.trim())
	}
}

// retainOrWarn is retain for a background goroutine.
func (sh *Shard) retainOrWarn(now int64, byAge bool) {
	if sh.store.Failed() != nil || sh.store.closing.Load() {
		return
	}
	sh.warnUnretained(sh.retain(now, byAge))
}

func (sh *Shard) warnUnretained(err error) {
	if err != nil {
		sh.store.log.Warn("retention failed", "shard", sh.id.String(), "err", err)
	}
}

// together handles shards concurrently, so that their deletions share fsyncs.
func together[S any](shards []S, retain func(S)) {
	var next atomic.Int64
	var running sync.WaitGroup
	for range min(len(shards), deletionsMax) {
		running.Go(func() {
			for i := next.Add(1) - 1; i < int64(len(shards)); i = next.Add(1) - 1 {
				retain(shards[i])
			}
		})
	}
	running.Wait()
}

// deletionsMax limits the shards whose segments are deleted at once.
const deletionsMax = 32

// retainPaced applies retention to one shard at a time, and pauses after each deletion as far as free space and the deadline allow.
// If the next check is due while appends outrun the deletions, it stops and returns the remaining shards.
func (e *expirer) retainPaced(shards []*Shard, retain func(*Shard)) (remaining []*Shard) {
	nextCheck := time.Now().Add(e.store.opts.RetentionCheckInterval)
	latest := time.Now().Add(max(e.store.opts.RetentionCheckInterval, e.store.opts.CheckpointInterval))

	// The time is divided among the leaders only, since a follower's segments are deleted when its leader's are.
	leadersLeft := 0
	for _, sh := range shards {
		if !sh.following.Load() {
			leadersLeft++
		}
	}

	race := e.store.newDeletionRace()
	for i, sh := range shards {
		segmentsBefore := sh.list.Load().segments
		startBefore := sh.logStart.Load()
		pause := e.store.io.Step(0 /* files */, func() { retain(sh) })
		if sh.following.Load() {
			continue
		}
		leadersLeft--
		if sh.logStart.Load() <= startBefore {
			continue
		}

		for _, s := range segmentsBefore {
			if !s.removed.Load() {
				break
			}
			race.freed += s.diskBytes()
		}

		deadline := latest
		if race.losing() {
			deadline = nextCheck
		}
		if race.losing() && time.Now().After(nextCheck) {
			return shards[i+1:]
		}
		if !e.store.space.Scarce() {
			rest(e.stop, iosched.Hurry(pause, time.Until(deadline), leadersLeft))
		}
	}
	return nil
}

// deletionRace compares the bytes that a paced job has freed with those appended to the store meanwhile. On a saturated disk every
// step is slow, and a job that kept pausing would never catch up.
type deletionRace struct {
	metrics  *Metrics
	appended int64 // Metrics.AppendBytes when the job began
	freed    int64
}

func (s *Store) newDeletionRace() deletionRace {
	return deletionRace{metrics: s.metrics, appended: s.metrics.AppendBytes.Load()}
}

// losing reports whether the job has freed less than twice what was appended. The margin lets it work off its backlog.
func (r *deletionRace) losing() bool { return r.freed < 2*(r.metrics.AppendBytes.Load()-r.appended) }

// reclaim frees the space of deleted records in all shards. On a full disk it first checkpoints them.
func (e *expirer) reclaim() {
	if e.store.metrics.SpaceLow.Load() != 0 {
		// Only records below the high watermark can be deleted, and full replicas cannot raise it again after a crash.
		if err := e.store.checkpointer.checkpointDirty(); err != nil {
			e.store.log.Error("checkpoint failed", "err", err)
		}
	}

	if e.store.retentionHeld() {
		return
	}
	for _, sh := range e.store.all() {
		if e.store.Failed() != nil || e.store.closing.Load() {
			return
		}
		e.warnUnfreed(sh, sh.reclaim())
	}
}

// warnUnfreed logs why a shard's oldest records keep their space.
func (e *expirer) warnUnfreed(sh *Shard, err error) {
	if err == nil {
		return
	}
	suppressed, ok := e.warnings.Allow(time.Now(), time.Minute)
	if !ok {
		return
	}
	if errors.Is(err, errNoRoomForCopy) {
		err = fmt.Errorf("%w: delete the records below offset %d, or add space", err, sh.FreeingStart(sh.trimLimit()))
	}
	e.store.log.Warn("the space of deleted records cannot be freed yet", "shard", sh.id.String(), "topic", sh.topic(), "err", err,
		"suppressed", suppressed)
}

// retentionHeld reports whether a retention.hold file suspends retention and compaction.
func (s *Store) retentionHeld() bool { return s.opts.Held != nil && s.opts.Held() }

// expiryInterval is the time between checks for idle producers.
func (e *expirer) expiryInterval() time.Duration {
	return min(max(e.store.upkeep.Load().ProducerExpiration/16, 100*time.Millisecond), 10*time.Minute)
}
