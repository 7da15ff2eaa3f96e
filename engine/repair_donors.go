package engine

import (
	"errors"
	"fmt"

	"millrace/engine/copies"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/patch"
	"millrace/engine/unpacking"
)

// patchCollector gets the appends for one range of damage from the donors, piece by piece.
type patchCollector struct {
	shard  *Shard
	damage Damage
	donors []Donor
	next   int64 // the first offset that is still missing

	found      bool          // a donor has supplied a piece
	best       patch.Verdict // of the offers that were refused
	doubted    bool          // a donor failed that may have had a missing piece
	unreadable bool          // a donor cannot read a missing piece
	supplied   copies.Verified
	cleaned    int64 // the furthest that a supplier has compacted

	// uncommitted is set if a placeholder reaches beyond the high watermark. It must not be stored: a follower would copy it
	// like any append, and so commit records that nobody has.
	uncommitted bool
}

func (sh *Shard) newPatchCollector(d Damage, donors []Donor) *patchCollector {
	from := min(max(d.Base, sh.logStart.Load()), d.End)
	c := &patchCollector{shard: sh, damage: d, donors: donors, next: from}
	c.supplied.LogStart = c.next
	c.found = c.next == d.End // Deleted records need no donor.
	return c
}

func (c *patchCollector) more() bool { return c.next < c.damage.End }

// collect returns as much as fits into memory, or an error if no donor has any of it.
func (c *patchCollector) collect() (appends []byte, err error) {
	for c.more() && (!c.found || len(appends) < overwriteBytesMax) {
		piece, err := c.piece()
		if err != nil {
			return nil, err
		}
		appends = append(appends, piece...)
	}
	return appends, c.failure()
}

// failure returns why the collected pieces repair nothing, or nil if they can be used.
func (c *patchCollector) failure() error {
	switch {
	case c.found && c.uncommitted: //rule: no placeholder is stored above the high watermark; off: false
		return ErrUncommittedDamage
	case c.found:
		return nil
	case c.best == patch.Stale:
		return ErrStaleCopy
	case c.best == patch.Unfit:
		return ErrUnfitCopy
	case c.unreadable || c.damage.Unreadable: //rule: unreadable is not lost; off: false
		return ErrUnreadableCopy
	}
	return ErrNoCopy
}

// objection returns the reason why the pieces must not take the place of the damage, or nil. Placeholders may stand for corrupt
// bytes, but not for unreadable ones. isTarget says that the rewrite was begun for this damage, so that some of it must be repaired.
func (c *patchCollector) objection(isTarget bool) error {
	d := &c.damage
	ok, missing := copies.MayGo(d.Part(), c.supplied)
	switch {
	case isTarget && c.failure() != nil:
		return c.failure()
	case c.uncommitted: //rule: no placeholder is stored above the high watermark; off: false
		return ErrUncommittedDamage
	case ok:
		return nil
	case c.doubted:
		return fmt.Errorf("offset %d is unreadable, and a replica that may have it has not answered", missing)
	}
	return fmt.Errorf("offset %d is unreadable, and has no other copy: %w", missing, ErrUnfitCopy) // A new copy sets this one aside.
}

// piece returns the next appends that a donor has, or else placeholders up to the next offset that one may have. In the second case it
// also asks the donors whose logs are not compacted far enough to compact them. Either way it advances c.next.
func (c *patchCollector) piece() ([]byte, error) {
	sh := c.shard
	d := &c.damage
	from := c.next
	log := patch.Log{Identity: sh.identity, EpochAt: sh.epochForRepair, Progress: sh.patchProgress()}
	target := patch.Target{Base: d.Base, End: d.End, Bytes: d.To - d.From, Header: d.Header}
	if from > max(d.Base, sh.logStart.Load()) {
		// Earlier pieces have covered a part, so the rest is judged as damage that takes several offers.
		target.Base = from
		target.Bytes = max(target.Bytes, patch.OfferBytes+1)
	}

	request := patch.Request{From: from, End: d.End}
	resume := d.End
	failed := false
	var stale []Donor
	for _, donor := range c.donors {
		o, err := donor(request)
		if errors.Is(err, ErrClosed) {
			return nil, err
		}
		if err != nil {
			failed = true
			continue
		}

		o.Appends = inFormOf(target, o.Appends, sh.identity)

		// Judge knows only how far each log is compacted. Comparing their records can show that the difference is harmless.
		verdict := patch.Judge(log, target, from, o)
		switch {
		case verdict == patch.Unfit && sh.keepsNoMoreThan(donor, from):
			verdict = patch.Usable
		case verdict == patch.Stale && log.Cleaned <= from && o.Next == d.End && sh.keepsAllOf(donor, d.End, log.Level()):
			verdict = patch.Usable
		}

		if verdict == patch.Usable { //rule: damage is repaired; off: false
			c.supplied.Add(copies.Range{From: from, End: o.Next, Epoch: copies.AnyEpoch})
			c.next = o.Next
			c.found = true
			c.cleaned = max(c.cleaned, o.Cleaned)
			return o.Appends, nil
		}

		if verdict == patch.Stale {
			stale = append(stale, donor)
		}
		c.best = max(c.best, verdict)
		offersNothing := o.Next <= from
		if offersNothing && o.Unreadable {
			c.unreadable = true
		}
		if offersNothing && o.Resume > from {
			resume = min(resume, o.Resume)
		}
	}

	for _, donor := range stale {
		_, _ = donor(patch.Request{Compact: log.Level()}) // The next attempt asks again.
	}

	c.next = resume
	c.doubted = c.doubted || failed
	c.uncommitted = c.uncommitted || resume > sh.State().HighWatermark
	return sh.Placeholders(*d, from, resume)
}

// inFormOf returns the canonical form of offered appends if that has the size of the damage, and else the appends. Where headers are
// damaged, only the size shows that they are the same records. Twice the size has room for a large append that had a chunk to itself, but
// not for one that stayed packed in a chunk with others.
func inFormOf(target patch.Target, appends []byte, identity uint32) []byte {
	if int64(len(appends)) < target.Bytes {
		canonical := unpacking.Canonical(appends, identity, 2*min(target.Bytes, unpacking.AppendBytesMax))
		if int64(len(canonical)) == target.Bytes {
			return canonical
		}
	}
	return appends
}

// keepsNoMoreThan reports whether a donor still has every record that this log has below an offset. Then none of them waits for a
// tombstone that the donor has purged. Compaction removes records in the same order everywhere, so counting them is enough.
func (sh *Shard) keepsNoMoreThan(donor Donor, end int64) bool {
	start := sh.logStart.Load()
	kept := true
	var theirs patch.Offer
	err := sh.scan(start, func(_ *segment, e *ondisk.Extent, stored []byte) bool {
		hasRecords := stored != nil && e.Header.Kind == model.KindData && e.Header.RecordCount != 0
		if !hasRecords || e.End <= start || e.Base >= end {
			return e.Base < end
		}
		if e.Base >= theirs.Next {
			theirs, _ = donor(patch.Request{From: max(e.Base, start), End: end}) // A donor that fails offers nothing.
		}
		// Take consumes the offer up to this append, and reports whether the donor's version has at least as many records.
		kept = theirs.Take(sh.identity, &e.Header)
		return kept
	})
	return kept && err == nil
}

// keepsAllOf reports whether this log has every record and marker that a donor has at the offsets [from, end). Then it has purged
// nothing that the donor's earlier records wait for. That ends the wait for a donor that is out of service, and so never compacts.
func (sh *Shard) keepsAllOf(donor Donor, from, end int64) bool {
	var own patch.Offer
	for from < end {
		theirs, err := donor(patch.Request{From: from, End: end})
		if err != nil || theirs.Next <= from {
			return false
		}

		var h model.AppendHeader
		for b := theirs.Appends; len(b) > 0; b = b[h.Length:] {
			if err := h.Parse(b, sh.identity); err != nil || int(h.Length) > len(b) {
				return false
			}
			if h.RecordCount == 0 {
				continue
			}

			if h.BaseOffset >= own.Next {
				own, err = sh.Offer(patch.Request{From: h.BaseOffset, End: end})
			}
			// Take consumes the offer up to this append, and reports whether this log's version has at least as many records.
			if err != nil || !own.Take(sh.identity, &h) {
				return false
			}
		}
		from = theirs.Next
	}
	return true
}
