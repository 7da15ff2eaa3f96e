package engine

import (
	"errors"
	"fmt"
	"io/fs"

	"millrace/diskio"
)

var errGaps = fmt.Errorf("%w: a repair replaced lost segments by empty ones", ErrCorrupt)

// unrepairable is damage that cannot be repaired in place. It no longer matters once the log start reaches end.
type unrepairable struct {
	end int64
	err error
}

// yielding is the reason why a shard should not lead in a leader epoch.
type yielding struct {
	epoch int32
	err   error
}

// Fault returns the reason why this replica should leave the ISR, or nil. The error wraps ErrCorrupt if Reset would help: the
// shard is quarantined or unrepairable, or is a follower that lacks records after a repair. Otherwise the directory has failed
// or is full, or the shard should not lead. Damage that Repair can replace is no fault. Fault does not block.
func (sh *Shard) Fault() error {
	sh = sh.Current()
	if err := sh.store.Failed(); err != nil {
		if errors.Is(err, ErrCorrupt) { // the index store is corrupt, which Reset does not repair
			return fmt.Errorf("%w: %v", ErrStorage, err)
		}
		return err
	}

	if err := sh.needsNewCopy(); err != nil {
		return err
	}
	if y := sh.damage.yield.Load(); y != nil && y.epoch == sh.leaderEpoch.Load() && sh.Leads() {
		return y.err
	}
	return sh.store.shortage()
}

// needsNewCopy returns the reason why the log has to be copied again, or nil.
func (sh *Shard) needsNewCopy() error {
	if q := sh.quarantine.Load(); q != nil {
		return fmt.Errorf("%w: %w", ErrCorrupt, q.err)
	}

	start := sh.logStart.Load()
	if r := sh.unrepairable.Load(); r != nil && r.end > start {
		return r.err
	}
	if sh.following.Load() && sh.gapsEnd.Load() > start {
		return errGaps
	}
	return nil
}

// MarkUnrepairable makes Fault ask for a new copy of the log, because the offsets below end cannot be repaired in place. It blocks.
func (sh *Shard) MarkUnrepairable(end int64, cause error) {
	if !errors.Is(cause, ErrCorrupt) {
		cause = fmt.Errorf("%w: %w", ErrCorrupt, cause)
	}

	if r := sh.unrepairable.Load(); r == nil || r.end < end {
		sh.unrepairable.Store(&unrepairable{end: end, err: cause})
		sh.store.evidence.Lose(sh.id)
		sh.store.evidence.SaveUnlessRecovering()
	}
}

// Yield makes Fault report cause for as long as the shard leads in its current epoch, so that another replica takes over. A nil
// cause withdraws the request. It does not block.
func (sh *Shard) Yield(cause error) {
	var y *yielding
	if cause != nil {
		y = &yielding{epoch: sh.leaderEpoch.Load(), err: fmt.Errorf("%w: %v", ErrStorage, cause)}
	}
	sh.damage.yield.Store(y)
}

// quarantine holds the reason why a shard is out of service.
type quarantine struct{ err error }

// unusable returns the reason why the shard is out of service, or nil.
func (sh *Shard) unusable() error {
	if sh.deleted.Load() {
		return ErrShardDeleted
	}
	if q := sh.quarantine.Load(); q != nil {
		return q.err
	}
	return nil
}

// setQuarantine takes the shard out of service. From then on it returns ErrStorage, whatever the cause was. A replica is also marked as
// having lost records, which elections take into account.
func (sh *Shard) setQuarantine(err error) {
	if errors.Is(err, fs.ErrPermission) {
		err = fmt.Errorf("%w; then restart the broker", diskio.ExplainPermission(err))
	}

	previous := sh.quarantine.Swap(&quarantine{err: fmt.Errorf("shard %s is quarantined: %w: %v", sh.id, ErrStorage, err)})
	if previous == nil {
		sh.store.metrics.QuarantinedShards.Add(1)
	}
	sh.invalidateCaches()
	sh.store.evidence.Lose(sh.id)
	sh.store.evidence.SaveUnlessRecovering()

	if sh.topicName == "" {
		// EnsureShard logs the topic's name later.
		sh.store.log.Error("shard quarantined", "shard", sh.id.String(), "partition", sh.id.Partition, "err", err)
		return
	}
	sh.store.log.Error("shard quarantined", "shard", sh.id.String(), "topic", sh.topicName, "partition", sh.id.Partition, "err", err)
}
