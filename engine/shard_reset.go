package engine

import (
	"errors"
	"fmt"
	"io/fs"

	"millrace/engine/logstate"
	"millrace/engine/producers"
	"millrace/engine/setaside"
)

// Reset empties the log and sets its start, high watermark and end to start, which may be lower than before. It heals a
// quarantined or damaged shard, whose files are kept under another name. Leases keep their bytes. A crash leaves the old
// log, an empty one or, if it was damaged, a quarantined shard. Evidence does not report a reset, so the replica must have
// left the ISR before. It blocks.
//
// The empty log that a crash leaves may begin at 0. A follower is then told to start over again, and gets the start and the producers
// together. A leader, which resets only to continue the object store, finds its log short and does that again before it serves.
func (sh *Shard) Reset(start int64) error { return sh.reset(start, deletedSuffix, nil) }

// ResetDiverged is Reset for a log whose records may exist nowhere else. Its files are kept under another name.
func (sh *Shard) ResetDiverged(start int64) error {
	return sh.reset(start, setaside.DivergedSuffix, nil)
}

// reset implements Reset and its variants. The old directory is renamed with suffix, which decides whether it is deleted or set aside.
// A damaged log is set aside whatever the suffix. The new log begins with the inherited producers. Waiting appends fail with
// ErrNotLeader. If the files cannot be replaced, the shard is quarantined.
func (sh *Shard) reset(start int64, suffix string, inherited producers.Inherited) error {
	if start < 0 {
		return fmt.Errorf("reset shard %s to %d: %w", sh.id, start, ErrOffsetOutOfRange)
	}

	store := sh.store
	defer sh.notify()
	sh.maintain.Lock()
	defer sh.maintain.Unlock()
	if store.closing.Load() {
		return ErrClosed
	}
	if err := store.Failed(); err != nil {
		return err
	}

	if err := sh.beginExclusive(); err != nil {
		return err
	}
	defer sh.endExclusive()
	if err := store.markUnclean(); err != nil {
		return err
	}

	// A log whose records users have all deleted need not be set aside. With tiered storage, start does not prove a deletion: the
	// records below it may only have been evicted.
	deletedBelow := sh.logStart.Load()
	tiered := sh.config.Load().RemoteStorage
	if !tiered {
		deletedBelow = max(deletedBelow, start)
	}
	if suffix == setaside.MovedSuffix && sh.logEnd.Load() <= deletedBelow {
		suffix = deletedSuffix
	}

	mayBeOnlyCopy := suffix == setaside.DivergedSuffix || (suffix == setaside.MovedSuffix && tiered && sh.needsNewCopy() == nil)
	if mayBeOnlyCopy && sh.journaled.Load() { // A replay of the journal would not find the renamed files.
		kept := syncGroup{shards: []*Shard{sh}}
		if err := kept.sync(store); err != nil {
			return err
		}
	}

	cause := sh.needsNewCopy()
	moved := setaside.MovedLog{Progress: sh.patchProgress()}
	store.indexer.flush() // a failed recovery may have queued segments that the shard does not list
	packed := sh.clearLog(start, inherited)
	sh.FailWaiting(ErrNotLeader, nil)
	if err := sh.resetFiles(start, cause, suffix, moved, packed); err != nil {
		sh.setQuarantine(fmt.Errorf("reset to offset %d: %w", start, err))
		return sh.unusable()
	}

	sh.clearFaults()
	store.evidence.Healed(sh.id)
	return nil
}

// clearLog empties the log in memory, and keeps checkpoints and compactions in progress from recording the old one. It returns
// the given producers as packed entries.
func (sh *Shard) clearLog(start int64, inherited producers.Inherited) []byte {
	store := sh.store
	store.catalogue.Lock()
	defer store.catalogue.Unlock()
	sh.mu.Lock()
	defer sh.mu.Unlock()

	sh.checkpoint.voided.Add(1)
	sh.closeSegmentsLocked()
	sh.list.reset()
	sh.active = nil
	sh.next = start
	sh.unflushed = 0
	sh.dirEntrySynced.Store(false)

	sh.logEnd.Store(start)
	sh.highWatermark.Store(start)
	sh.logStart.Store(start)
	sh.invalidateCaches()
	sh.epochStart.Store(start)
	if sh.replicatedEnd != Unreplicated {
		sh.replicatedEnd = 0
	}
	sh.resetStates()

	sh.truncations.Add(1)
	sh.compaction.upTo.Store(0)
	sh.compaction.horizon.Store(0)
	sh.compaction.held.Store(0)
	sh.compaction.wanted.Store(0)
	sh.compression.hurryBelow.Store(0)
	return sh.producers.Inherit(inherited)
}

// resetFiles renames the shard's directory, and then replaces the shard's entries in the index store. damage is the reason why the log
// needs a new copy, or nil. The old directory is deleted after a delay if suffix is deletedSuffix and there is no damage, and is
// otherwise kept. moved is saved in a directory that gets MovedSuffix.
func (sh *Shard) resetFiles(start int64, damage error, suffix string, moved setaside.MovedLog, packedProducers []byte) error {
	store := sh.store
	if sh.dirMade.Load() {
		if damage != nil {
			suffix = setaside.DamagedSuffix
		} else {
			b := store.index.NewBatch()
			// After a crash, this mark keeps the next start from taking the missing directory for damage.
			b.SetResetting(sh.id)
			if err := store.index.Commit(b, true /* sync */); err != nil {
				return err
			}
		}

		aside := store.asideName(sh.dir, suffix)
		if err := store.fs.Rename(sh.dir, aside); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := store.syncDir(store.opts.Dir); err != nil {
			return store.fail(err)
		}
		sh.dirMade.Store(false)
		store.evidence.Unmark(sh.id)

		switch {
		case damage != nil:
			store.log.Warn("damaged shard is set aside until its replacement is whole", "shard", sh.id.String(),
				"topic", sh.topic(), "dir", aside, "err", damage)
			store.setAside.Add(setaside.Log{ID: sh.id, Dir: aside})
		case suffix == setaside.MovedSuffix:
			sh.store.setAside.AddMoved(sh.id, aside, moved)
		case suffix == setaside.DivergedSuffix:
			store.log.Warn("diverged shard is set aside, and its records are kept", "shard", sh.id.String(),
				"topic", sh.topic(), "dir", aside)
			store.setAside.Add(setaside.Log{ID: sh.id, Dir: aside})
		default:
			store.fileReaper.remove(aside, true /* tree */, sh.config.Load().FileDeleteDelay)
		}
	}

	b := store.index.NewBatch()
	store.index.ResetShard(b, sh.id, start)
	logstate.WritePacked(b, producers.Key, sh.id, packedProducers)
	return store.index.Commit(b, true /* sync */)
}

// Restart is Reset for a log that continues another log from start. encoded is the result of the other's
// ProducersBelow(start). No record could rebuild that state, so it is stored in one commit with the log start.
func (sh *Shard) Restart(start int64, encoded []byte) error {
	inherited, err := producers.ParseInherited(encoded)
	if err != nil {
		return fmt.Errorf("restart shard %s: %w", sh.id, err)
	}
	return sh.reset(start, setaside.MovedSuffix, inherited)
}
