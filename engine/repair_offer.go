package engine

import (
	"math"
	"slices"

	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/patch"
)

// Offer returns the intact appends that the log has at the requested offsets, for another replica to repair its own. A quarantined
// shard offers what its files still hold. The offer ends at the first damage or gap segment, and Resume then says where to ask again. A
// request with Compact also makes compaction due up to that offset. It blocks.
func (sh *Shard) Offer(r patch.Request) (patch.Offer, error) {
	if sh.quarantine.Load() != nil {
		return sh.store.setAside.Offer(sh.id, sh.dir, r)
	}
	sh.wantCompacted(r.Compact)

	truncations := sh.truncations.Load()
	state := sh.State()
	// Compaction may run during the scan. To be safe bounds, Cleaned is read before the appends, and Purged again after them.
	o := patch.Offer{Next: r.From, Progress: sh.patchProgress()}
	if r.From < state.LogStart || r.From >= state.LogEnd {
		return patch.Offer{Resume: state.LogStart}, nil
	}

	err := sh.scan(r.From, func(s *segment, e *ondisk.Extent, stored []byte) bool {
		switch {
		case e.End <= r.From:
			return true
		case e.Base >= r.End:
			o.Next = r.End
			return false
		case e.Err != nil || s.gap:
			o.Next = max(o.Next, e.Base)
			o.Resume = e.End
			o.Unreadable = e.Unreadable
			return false
		}
		return o.Add(r, &e.Header, stored)
	})

	o.Epoch = sh.epochInLog(o.Next - 1)
	o.EpochAtEnd = sh.epochInLog(r.End)
	o.Purged = sh.Purged()
	if err == nil && (sh.truncations.Load() != truncations || sh.logStart.Load() > r.From) {
		err = errLogChanged
	}
	return o, err
}

func (sh *Shard) patchProgress() patch.Progress {
	// A rebuild of the index store loses the progress, but finds Purged again. A header alone may be that of an earlier release's repair.
	purged := sh.Purged()
	thinned := func(s *segment) bool { return s.compacted && !s.markedAsGap() && s.base < purged }
	compacted := sh.config.Load().CleanupCompact || sh.compaction.upTo.Load() > sh.logStart.Load() ||
		slices.ContainsFunc(sh.list.Load().segments, thinned)
	return patch.Progress{Compacted: compacted, Cleaned: sh.Cleaned(), Purged: purged}
}

// epochInLog is EpochAt, but returns -1 from the log end on.
func (sh *Shard) epochInLog(offset int64) int32 {
	if offset >= sh.logEnd.Load() {
		return -1
	}
	return sh.EpochAt(offset)
}

// epochForRepair is epochInLog, but at the log end it returns the epoch in the header of an empty active segment. That is the last record's
// or this replica's own as the leader, so it names the history even if damage hides all appends.
func (sh *Shard) epochForRepair(offset int64) int32 {
	if s := sh.list.Load().active(); s != nil && s.empty() && s.base == offset {
		return s.epoch
	}
	return sh.epochInLog(offset)
}

// Placeholders returns the appends that stand for the damaged offsets [from, end) of d in a copy of the log. Transaction markers
// are rebuilt from the shard's state as far as that knows them, or the copy would show aborted records. It blocks.
func (sh *Shard) Placeholders(d Damage, from, end int64) (appends []byte, err error) {
	var aborted []model.Aborted
	for next := from; next < end; {
		aborted, next, err = sh.transactions.Aborted(aborted, next, end, abortedPerRead, true /* block */)
		if err != nil {
			return nil, err
		}
	}
	aborts := map[int64]int64{} // producers by the offset of their marker
	for _, a := range aborted {
		aborts[a.Last] = a.ProducerID
	}
	// A marker that is not listed as an abort is a commit only if the shard's state was derived from these offsets too.
	replayed := !sh.replayMark.Overlaps(from, end)

	// An intact header says what the damaged append was.
	header := d.Header
	if d.HasHeader() && header.Kind == model.KindData && from <= header.BaseOffset && header.LastOffset < end {
		return ondisk.AppendPlaceholder(nil, header), nil
	}
	if header.Kind == model.KindControl {
		_, isAbort := aborts[from]
		isCommit := !isAbort && end <= sh.State().LastStable && replayed
		if isAbort || isCommit {
			return ondisk.AppendMarker(nil, header, isCommit), nil
		}
	}

	// Otherwise the range is divided at each new leader epoch and at each abort marker.
	for from < end {
		epoch := max(sh.EpochAt(from), 0)
		h := ondisk.GapHeader(sh.identity, epoch, from, sh.sameEpochUntil(epoch, from, end))
		for marker := range aborts {
			if marker > from {
				h.LastOffset = min(h.LastOffset, marker-1)
			}
		}

		if producer, ok := aborts[from]; ok {
			h.LastOffset = from
			h.ProducerID = producer
			h.ProducerEpoch = 0
			appends = ondisk.AppendMarker(appends, h, false /* commit */)
		} else {
			appends = ondisk.AppendPlaceholder(appends, h)
		}
		from = h.LastOffset + 1
	}
	return appends, nil
}

// sameEpochUntil returns the offset in (from, end] at which a leader epoch ends, or end if it does not end there.
func (sh *Shard) sameEpochUntil(epoch int32, from, end int64) int64 {
	_, until := sh.EndOffsetForEpoch(epoch)
	if until <= from {
		until = math.MaxInt64
	}
	return min(until, end)
}
