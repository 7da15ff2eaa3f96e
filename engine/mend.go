package engine

import (
	"errors"
	"fmt"
	"io"

	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/patch"
)

// overwriteBytesMax is how much Mend collects in memory. Larger damage is streamed into a new segment.
const overwriteBytesMax = 64 << 20

// Donor asks another copy of the log for appends. It blocks. An error means that it may have them.
type Donor func(patch.Request) (patch.Offer, error)

// Mend replaces damage with the appends of the first donors that have them, while the log is read and written. Appends of the
// same size are written over the damage. Otherwise, as in a compacted log whose replicas differ, the segment is rewritten.
// If only some appends are found, the rest remains as new damage. Calls for one shard must not overlap. Mend blocks.
//
// Errors: ErrNoCopy, ErrStaleCopy, ErrUnfitCopy, ErrUncommittedDamage, and those of the disk.
func (sh *Shard) Mend(d Damage, donors []Donor) error {
	sh = d.segment.shard
	if err := sh.store.Failed(); err != nil {
		return err
	}
	appends, err := sh.readAgain(d)
	if err == nil && appends == nil {
		appends, err = sh.newCollector(d, donors).collect()
	}
	switch {
	case err != nil:
	case !d.Unreadable && d.fits(appends): // To write part of a block, the kernel would have to read it.
		err = sh.overwrite(d, appends)
	default:
		err = sh.rewrite(d, donors)
	}
	if err == nil {
		sh.noteMended(d)
	}
	return err
}

// readAgain returns the bytes of the damage if they verify now. The page cache may hold what the disk has lost.
func (sh *Shard) readAgain(d Damage) (appends []byte, err error) {
	err = d.segment.withFile(func(file io.ReaderAt) error {
		scan := ondisk.Survey{File: file, Identity: sh.identity, Position: d.From, Size: d.To, Next: d.Base, End: d.End}
		for appends = []byte{}; scan.More(); {
			_, stored, err := scan.Step()
			if stored == nil {
				appends = nil
				return err
			}
			if len(appends) < overwriteBytesMax {
				appends = append(appends, stored...)
			}
		}
		return nil
	})
	return appends, err
}

// fits reports whether verified appends can take the place of the damage without moving other bytes.
func (d *Damage) fits(appends []byte) bool {
	if int64(len(appends)) != d.To-d.From {
		return false
	}
	s, next := d.segment, d.Base
	for h := (model.AppendHeader{}); len(appends) > 0; appends, next = appends[h.Length:], h.LastOffset+1 {
		if h.Verify(appends, s.shard.identity) != nil || s.generation == 1 && h.BaseOffset != next {
			return false
		}
	}
	return next == d.End || s.generation > 1 && d.To < s.published.Load()
}

// overwrite is safe against a crash, since it changes only bytes that are useless as they are.
func (sh *Shard) overwrite(d Damage, appends []byte) error {
	if err := sh.overwriteAt(d.segment, appends, d.From); err != nil {
		return err
	}
	if !d.HasHeader() || d.Placeholder { // An index that was built meanwhile lacks these appends.
		return d.segment.rebuildIndex()
	}
	return nil
}

func (sh *Shard) overwriteAt(s *segment, b []byte, position int64) error {
	sh.maintain.Lock()
	defer sh.maintain.Unlock()
	if s.removed.Load() || sh.unusable() != nil || s.published.Load() < position+int64(len(b)) {
		return errLogChanged
	}
	h, err := sh.store.handles.openSegment(s)
	if err != nil {
		return err
	}
	defer h.release()
	if _, err := h.file.WriteAt(b, position); err != nil {
		return fmt.Errorf("mend segment %s at %d: %w: %w", s.path, position, ErrStorage, err)
	}
	// A second descriptor keeps this fsync from consuming the writeback error that a group commit must see.
	own, err := sh.store.fs.Open(s.path)
	if err != nil {
		return fmt.Errorf("mend segment %s: %w: %w", s.path, ErrStorage, err)
	}
	defer own.Close()
	if err := own.Sync(); err != nil {
		sh.store.metrics.SyncErrors.Add(1)
		return sh.store.fail(err)
	}
	sh.mu.Lock()
	defer sh.mu.Unlock()
	s.edits.Add(1)
	sh.cleaned.rewrites.Add(1)
	sh.invalidateCaches()
	return nil
}

// collector gets the appends for one stretch of damage from the donors, piece by piece.
type collector struct {
	shard  *Shard
	damage Damage
	donors []Donor
	next   int64 // the first offset that is still missing

	found   bool          // a donor has supplied a piece
	best    patch.Verdict // of the offers that were refused
	doubted bool          // a donor failed that may have had a missing piece
	cleaned int64         // the furthest that a supplier has compacted

	// uncommitted is set if a placeholder reaches beyond the high watermark. It must not be stored: a follower would copy it
	// like any append, and so commit records that nobody has.
	uncommitted bool
}

func (sh *Shard) newCollector(d Damage, donors []Donor) *collector {
	c := &collector{shard: sh, damage: d, donors: donors, next: min(max(d.Base, sh.logStart.Load()), d.End)}
	c.found = c.next == d.End // Deleted records need no donor.
	return c
}

func (c *collector) more() bool { return c.next < c.damage.End }

// collect returns as much as fits into memory, or an error if no donor has any of it.
func (c *collector) collect() (appends []byte, err error) {
	for c.more() && (!c.found || len(appends) < overwriteBytesMax) {
		piece, err := c.piece()
		if err != nil {
			return nil, err
		}
		appends = append(appends, piece...)
	}
	return appends, c.failure()
}

func (c *collector) failure() error {
	switch {
	case c.found && c.uncommitted:
		return ErrUncommittedDamage
	case c.found:
		return nil
	case c.best == patch.Stale:
		return ErrStaleCopy
	case c.best == patch.Unfit:
		return ErrUnfitCopy
	}
	return ErrNoCopy
}

// piece returns the next appends that a donor has, or else placeholders up to the next offset that one may have.
func (c *collector) piece() ([]byte, error) {
	sh, d, from := c.shard, &c.damage, c.next
	log := patch.Log{Identity: sh.identity, EpochAt: sh.epochInLog, Progress: sh.progress()}
	hole := patch.Hole{Base: d.Base, End: d.End, Bytes: d.To - d.From, Header: d.Header, Blind: d.Placeholder && d.Header.ProducerID < 0}
	if from > max(d.Base, sh.logStart.Load()) {
		hole.Base, hole.Bytes = from, max(hole.Bytes, patch.OfferBytes+1)
	}
	request, resume, failed := patch.Request{From: from, End: d.End}, d.End, false
	var stale []Donor
	for _, donor := range c.donors {
		o, err := donor(request)
		if errors.Is(err, ErrClosed) {
			return nil, err
		} else if err != nil {
			failed = true
			continue
		}
		verdict := patch.Judge(log, hole, from, o)
		if verdict == patch.Usable {
			c.next, c.found, c.cleaned = o.Next, true, max(c.cleaned, o.Cleaned)
			return o.Appends, nil
		} else if verdict == patch.Stale {
			stale = append(stale, donor)
		}
		c.best = max(c.best, verdict)
		if o.Resume > from && o.Next <= from {
			resume = min(resume, o.Resume)
		}
	}
	for _, donor := range stale {
		_, _ = donor(patch.Request{Compact: log.Level()}) // The next attempt asks again.
	}
	c.next, c.doubted = resume, c.doubted || failed
	c.uncommitted = c.uncommitted || resume > sh.State().HighWatermark
	return sh.Placeholders(*d, from, resume)
}
