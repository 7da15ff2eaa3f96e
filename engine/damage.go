package engine

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"millrace/diskio"
	"millrace/engine/copies"
	"millrace/engine/ondisk"
)

// Invariants of the list of damage:
//
//   - A reader's error is only a suspicion. Damage is listed once a scan has found its bounds (damage_locator.go), so that the log
//     around it stays in service.
//   - Damage belongs to a segment. When that leaves the log, the offsets are verified again, since a rewrite may have kept the damage.
//   - Records in known damage are not acknowledged, because the followers may hold only placeholders for them (damage_acks.go).
//     Transaction markers are exempt, since they are rebuilt.

// damageMax limits the damage that a shard remembers. What it forgets is found again by the next reader, or by the scrubber.
const damageMax = 1024

// DamageState says what has come of the attempts to repair damage.
type DamageState uint8

// The states of damage.
const (
	DamageRepairing DamageState = iota // An intact copy is being looked for.
	DamageStranded                     // Whoever may have one cannot supply it now, or cannot read it.
	DamageLost                         // All copies were read, and none is intact.
)

// String returns the name of the state in metrics and reports.
func (s DamageState) String() string { return [...]string{"mending", "stranded", "lost"}[s] }

// Damage is a range of a segment that fails verification. The log around it is served as usual.
type Damage struct {
	ondisk.Extent
	State DamageState
	Found time.Time

	segment *segment
	refused []sequencer // the producers that were refused an acknowledgement for it
}

// Path returns the segment's file.
func (d *Damage) Path() string { return d.segment.path }

// Restorable reports whether a backup of the segment's file can take its place. Compaction replaces segments.
func (d *Damage) Restorable() bool {
	return d.segment == nil || (!d.segment.compacted && !d.segment.shard.config.Load().CleanupCompact)
}

// mayBeIntact reports whether the bytes must stay until another copy of them is verified.
func (d Damage) mayBeIntact() bool {
	ok, _ := copies.MayGo(d.Part(), copies.Verified{LogStart: d.segment.shard.logStart.Load()})
	return !ok //rule: unreadable is not lost; off: false
}

// Same reports whether both describe the same bytes.
func (d *Damage) Same(other *Damage) bool {
	return d.segment == other.segment && d.From == other.From && d.To == other.To
}

// current reports whether the bytes are still part of the log.
func (d *Damage) current() bool {
	s := d.segment
	sh := s.shard
	if s.removed.Load() || sh.unusable() != nil || s.published.Load() < d.To {
		return false
	}

	start := sh.logStart.Load()
	switch {
	case d.End > start:
		return true
	case d.Unreadable && s.next.Load() > start: // Readers walk from an index entry, which may lie before the log start.
		return true
	default: // Compaction reads whole segments, even below the log start.
		return sh.config.Load().CleanupCompact && d.From < d.To
	}
}

// damageList is the known damage of a shard.
type damageList struct {
	any   atomic.Bool // list is not empty
	yield atomic.Pointer[yielding]

	mu     sync.Mutex
	list   []Damage // by offset
	eased  bool     // some damage was repaired or given up since the last compaction began
	listed bool     // the shard is in damageLocator.damaged
}

// Damage returns the known damage of the log, by offset. Entries whose bytes have left the log are dropped, and their offsets are
// queued for another verification. It does not block.
func (sh *Shard) Damage() []Damage {
	sh = sh.Current()
	l := &sh.damage
	if !l.any.Load() {
		return nil
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.list = slices.DeleteFunc(l.list, func(d Damage) bool {
		if d.current() {
			return false
		}
		sh.suspectRange(d.Base, d.End) // A new segment may hold the same damage.
		return true
	})
	l.any.Store(len(l.list) > 0)
	return slices.Clone(l.list)
}

// DamageFrom returns the first known damage that ends above offset. It does not block, and is cheap if there is none.
func (sh *Shard) DamageFrom(offset int64) (Damage, bool) {
	for _, d := range sh.Damage() {
		if d.End > offset {
			return d, true
		}
	}
	return Damage{}, false
}

// DamageAt returns the known damage at which a read of offset fails. It does not block.
func (sh *Shard) DamageAt(offset int64) (Damage, bool) {
	d, found := sh.DamageFrom(offset)
	return d, found && d.After <= offset
}

// addDamage records a range that failed verification, unless the log has changed since it was read. New damage replaces the entries
// that it overlaps, and signals DamageFound.
func (sh *Shard) addDamage(s *segment, e ondisk.Extent) {
	d := Damage{Extent: e, Found: time.Now(), segment: s}
	l := &sh.damage
	l.mu.Lock()
	defer l.mu.Unlock()

	if i := slices.IndexFunc(l.list, func(known Damage) bool { return known.Same(&d) }); i >= 0 {
		// After is the first offset whose read runs into the damage. It is below Base where compaction has left a gap.
		l.list[i].After = min(l.list[i].After, d.After)
		return
	}
	if !d.current() {
		return
	}

	overlaps := func(known Damage) bool { return known.segment == s && known.From < d.To && d.From < known.To }
	l.list = slices.DeleteFunc(l.list, overlaps)
	l.list = append(l.list[:min(len(l.list), damageMax-1)], d)
	slices.SortFunc(l.list, func(a, b Damage) int { return cmp.Compare(a.Base, b.Base) })
	l.any.Store(true)

	sh.store.metrics.DamageFound.Add(1)
	sh.store.warnDamage("stored records are damaged", s, "partition", sh.id.Partition, "offset", d.Base, "next_good_offset", d.End,
		"position", d.From, "err", diskio.ExplainPermission(d.Err))
	sh.store.locator.noteFound(sh, !l.listed)
	l.listed = true
}

// SetDamageState records the outcome of an attempt to repair d.
func (sh *Shard) SetDamageState(d Damage, state DamageState) {
	l := &d.segment.shard.damage
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.IndexFunc(l.list, func(known Damage) bool { return known.Same(&d) })
	if i < 0 || l.list[i].State == state {
		return
	}

	l.list[i].State = state
	if state == DamageLost && sh.tombstoneBound.Load() != Unreplicated {
		sh.resumeCompactionLocked()
	}
}

// noteRepaired forgets damage that is gone.
func (sh *Shard) noteRepaired(d Damage) {
	if sh.replayMark.Spans() != nil {
		sh.requestReplay()
	}

	l := &sh.damage
	l.mu.Lock()
	defer l.mu.Unlock()
	l.list = slices.DeleteFunc(l.list, func(known Damage) bool { return known.Same(&d) })
	l.any.Store(len(l.list) > 0)
	sh.store.metrics.DamageRepaired.Add(1)
	sh.resumeCompactionLocked()
	signal(sh.store.locator.changed)
}

// resumeCompactionLocked undoes suspendCompaction. The caller holds damageList.mu.
func (sh *Shard) resumeCompactionLocked() {
	sh.damage.eased = true
	if sh.compaction.damaged.Swap(false) {
		sh.store.metrics.UncleanableShards.Add(-1)
	}
}

// beginCompaction resets eased, so that suspendCompaction can tell whether damage was repaired or given up during this compaction.
func (sh *Shard) beginCompaction() {
	sh.damage.mu.Lock()
	defer sh.damage.mu.Unlock()
	sh.damage.eased = false
}

// suspendCompaction keeps compaction from meeting the same damage again and again, and queues the offsets below end for the
// damageLocator.
func (sh *Shard) suspendCompaction(end int64) {
	sh.damage.mu.Lock()
	defer sh.damage.mu.Unlock()
	if sh.damage.eased {
		return
	}

	wasSuspended := sh.compaction.damaged.Swap(true)
	if !wasSuspended {
		sh.store.metrics.UncleanableShards.Add(1)
		sh.suspectRange(0, end)
	}
}

// Damaged returns the shards that have known damage. It does not block.
func (s *Store) Damaged() (shards []*Shard) {
	s.locator.mu.Lock()
	listed := slices.Clone(s.locator.damaged)
	s.locator.mu.Unlock()

	for _, sh := range listed {
		if !sh.deleted.Load() && len(sh.Damage()) > 0 {
			shards = append(shards, sh)
		} else {
			sh.unlistDamage()
		}
	}
	return shards
}

// unlistDamage takes the shard off the store's list of damaged shards, unless new damage was found meanwhile. It also resumes a
// compaction that the damage had suspended.
func (sh *Shard) unlistDamage() {
	l := &sh.damage
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.list) > 0 && !sh.deleted.Load() {
		return
	}

	l.listed = false
	sh.resumeCompactionLocked()

	locator := sh.store.locator
	locator.mu.Lock()
	defer locator.mu.Unlock()
	locator.damaged = slices.DeleteFunc(locator.damaged, func(other *Shard) bool { return other == sh })
	signal(locator.changed)
}

// DamageFound is signalled when there is new damage, or a log was set aside. It serves one receiver.
func (s *Store) DamageFound() <-chan struct{} { return s.locator.found }
