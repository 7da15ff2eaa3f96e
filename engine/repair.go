package engine

import (
	"fmt"
	"io"
	"slices"

	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/patch"
)

// Invariants of repair (docs/contributing/repair.md has the design):
//
//   - Only a range that has failed verification, in the page cache or on the device, is overwritten in place, and only with verified
//     appends, because that write is not atomic.
//   - A donor's appends must be of the same history, and must not bring back records that compaction has removed (package patch).
//   - Unreadable bytes may be intact, so only a verified copy replaces them, and never a placeholder (copies.MayGo).
//   - A repair stores no placeholder above the high watermark, or followers would commit records that nobody has.

// overwriteBytesMax is how much Repair collects in memory. Larger damage is streamed into a new segment.
const overwriteBytesMax = 64 << 20

// Donor asks another copy of the log for appends. It blocks. An error means that it may have them.
type Donor func(patch.Request) (patch.Offer, error)

// Repair replaces damage with the appends of the first donors that have them, while the log is read and written. Appends of the
// same size are written over the damage. Otherwise, as where replicas differ in their compaction or in the form of an
// append, or if the segment is compressed, it is rewritten.
// If only some appends are found, the rest remains as new damage. Calls for one shard must not overlap. Repair blocks.
//
// Errors: ErrNoCopy, ErrUnreadableCopy, ErrStaleCopy, ErrUnfitCopy, ErrUncommittedDamage, and those of the disk. A truncation or a replay
// of the state can interrupt it too, and the caller then tries again.
func (sh *Shard) Repair(d Damage, donors []Donor) error {
	sh = d.segment.shard
	if err := sh.store.Failed(); err != nil {
		return err
	}

	if d.segment.compressed { // Its table may have been read while the damage was there.
		sh.store.handles.forget(d.segment)
	}

	// The page cache or the device may still have the intact bytes, and then no donor is needed.
	background := backgroundIO{store: sh.store}
	defer background.Close()
	cached, err := sh.readAgain(d, background.fromCache)
	if err != nil {
		return err
	}
	onDevice, err := sh.readAgain(d, background.fromDevice)
	if err != nil {
		return err
	}

	appends := cached
	if appends == nil && !d.Unreadable {
		appends = onDevice
	}
	if appends == nil {
		appends, err = sh.newPatchCollector(d, donors).collect()
		if err != nil {
			return err
		}
	}

	switch {
	case cached != nil && onDevice != nil: // The read error was transient, or the file's ownership has been corrected.
		err = d.reindex()
	case !d.Unreadable && !d.Missing() && d.fits(appends): // To write part of an unreadable block, the kernel would have to read it.
		err = sh.overwriteAt(d.segment, appends, d.From)
		if err == nil {
			err = d.reindex()
		}
	default:
		err = sh.rewriteDamaged(d, donors)
	}
	if err != nil {
		return err
	}

	sh.noteRepaired(d)
	return nil
}

// readAgain returns the bytes of the damage, up to about overwriteBytesMax, if all of them verify now. Otherwise it returns nil.
func (sh *Shard) readAgain(d Damage, open segmentOpener) (appends []byte, err error) {
	err = open(d.segment, func(file io.ReaderAt) error {
		scan := ondisk.Scanner{File: file, Identity: sh.identity, Position: d.From, Size: d.To, Next: d.Base, End: d.End}
		for scan.Position < scan.Size { // Compaction may have removed the offsets at its end.
			_, stored, err := scan.Step()
			if stored == nil {
				appends = nil
				return err // It is nil if the bytes are damaged or unreadable.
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
	s := d.segment
	//rule: another form is not written in place; off: s.compressed || (s.compacted && int64(len(appends)) != d.To-d.From)
	if s.compressed || int64(len(appends)) != d.To-d.From {
		return false
	}

	// The index may point at the blocks of the damaged append, or must learn of the new ones.
	if d.HasHeader() && d.Header.Packed() != model.IsPacked(appends) { //rule: another form is not written in place; off: false
		return false
	}

	next := d.Base
	var h model.AppendHeader
	for len(appends) > 0 {
		if err := h.Verify(appends, s.shard.identity); err != nil {
			return false
		}
		if !s.compacted && h.BaseOffset != next {
			return false
		}
		appends = appends[h.Length:]
		next = h.LastOffset + 1
	}

	// Only a compacted segment may skip offsets, and not at its end.
	return next == d.End || (s.compacted && d.To < s.published.Load())
}

// reindex rebuilds the segment's index after a repair in place, if it may lack the appends whose headers were damaged.
func (d *Damage) reindex() error {
	if !d.HasHeader() || d.Placeholder {
		return d.segment.rebuildIndex()
	}
	return nil
}

// overwriteAt writes b over published bytes of a segment, and fsyncs it. The write is not atomic, so callers may only replace bytes
// that are useless as they are.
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
		return fmt.Errorf("repair segment %s at %d: %w: %w", s.path, position, ErrStorage, err)
	}

	// A second descriptor keeps this fsync from consuming the writeback error that a group commit must see.
	own, err := ondisk.Plain.OpenToWrite(sh.store.fs, s.path)
	if err != nil {
		return fmt.Errorf("repair segment %s: %w: %w", s.path, ErrStorage, err)
	}
	defer own.Close()
	if err := own.Writable().Sync(); err != nil {
		sh.store.metrics.SyncErrors.Add(1)
		return sh.store.fail(err)
	}

	sh.mu.Lock()
	defer sh.mu.Unlock()
	// The counters tell whoever holds a copy of the segment, such as a move between directories, that it is out of date.
	s.overwrites.Add(1)
	sh.revision.Add(1)
	sh.invalidateCaches()
	return nil
}

// rewriteDamaged replaces the damaged segment by one with all that the donors have of its damage. Placeholders stand for the rest. It
// fails unless some of target is repaired, and with errLogChanged if it meets damage that was not known.
func (sh *Shard) rewriteDamaged(target Damage, donors []Donor) error {
	s := target.segment
	known := sh.Damage()
	checkRoom := func(bytes int64) error {
		if room, err := sh.store.room(false /* frees */); err == nil && bytes > room {
			return fmt.Errorf("rewrite segment %s with %d bytes: %w", s.path, bytes, errSpaceLow)
		}
		return nil
	}
	if err := checkRoom(s.diskBytes()); err != nil {
		return err
	}

	var cleaned int64 // the furthest that a donor has compacted
	fromDonors := func(e ondisk.Extent, add func(appends []byte) error) error {
		d := Damage{Extent: e, segment: s}
		if !slices.ContainsFunc(known, func(other Damage) bool { return other.Same(&d) }) {
			return errLogChanged
		}

		c := sh.newPatchCollector(d, donors)
		for c.more() {
			piece, err := c.piece()
			if err == nil && !s.compressed { // A donor's unpacked appends are several times as large as the packed ones were.
				err = checkRoom(int64(len(piece)))
			}
			if err == nil {
				err = add(piece)
			}
			if err != nil {
				return err
			}
		}
		cleaned = max(cleaned, c.cleaned)
		return c.objection(d.Same(&target))
	}
	if err := s.rewriteFrom(s.base, s.diskBytes(), fromDonors); err != nil {
		return err
	}

	sh.mu.Lock()
	sh.transactions.Trim(sh.Cleaned()) // The donor may have removed the abort markers that readers would wait for.
	sh.mu.Unlock()
	sh.wantCompacted(cleaned) // It may also have removed the markers of records that this log still has.
	return nil
}
