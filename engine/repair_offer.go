package engine

import (
	"math"
	"slices"

	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/patch"
)

// Offer returns the intact appends that the log has at the requested offsets, for another replica to repair its own. A quarantined
// shard offers what its files still hold. It blocks.
func (sh *Shard) Offer(r patch.Request) (patch.Offer, error) {
	if sh.quarantine.Load() != nil {
		return sh.store.setAside.Offer(sh.id, sh.dir, r)
	}
	sh.wantCompacted(r.Compact)
	cuts, state := sh.compaction.truncations.Load(), sh.State()
	o := patch.Offer{Next: r.From, Progress: sh.patchProgress()} // Cleaned must be older than the bytes, and Purged newer.
	if r.From < state.LogStart || r.From >= state.LogEnd {
		return patch.Offer{Resume: state.LogStart}, nil
	}
	err := sh.scan(r.From, func(s *segment, st *ondisk.Extent, stored []byte) bool {
		switch {
		case st.End <= r.From:
			return true
		case st.Base >= r.End:
			o.Next = r.End
			return false
		case st.Err != nil || s.gap:
			o.Next, o.Resume, o.Unreadable = max(o.Next, st.Base), st.End, st.Unreadable
			return false
		}
		return o.Add(r, &st.Header, stored)
	})
	o.Epoch, o.EpochAtEnd, o.Purged = sh.epochInLog(o.Next-1), sh.epochInLog(r.End), sh.Purged()
	if err == nil && (sh.compaction.truncations.Load() != cuts || sh.logStart.Load() > r.From) {
		err = errLogChanged
	}
	return o, err
}

func (sh *Shard) patchProgress() patch.Progress {
	compacted := sh.config.Load().CleanupCompact || sh.compaction.upTo.Load() > sh.logStart.Load()
	return patch.Progress{Compacted: compacted, Cleaned: sh.Cleaned(), Purged: sh.Purged()}
}

// epochInLog is EpochAt, but returns -1 from the log end on.
func (sh *Shard) epochInLog(offset int64) int32 {
	if offset >= sh.logEnd.Load() {
		return -1
	}
	return sh.EpochAt(offset)
}

// Placeholders returns the appends that stand for the damaged offsets [from, end) of d in a copy of the log. Transaction markers
// are rebuilt from the shard's state as far as that knows them, or the copy would show aborted records. It blocks.
func (sh *Shard) Placeholders(d Damage, from, end int64) (appends []byte, err error) {
	var aborted []model.Aborted
	for next := from; next < end; {
		if aborted, next, err = sh.transactions.Aborted(aborted, next, end, abortedPerRead, true); err != nil {
			return nil, err
		}
	}
	aborts := map[int64]int64{} // producers by the offset of their marker
	for _, a := range aborted {
		aborts[a.Last] = a.ProducerID
	}
	replayed := !slices.ContainsFunc(sh.replayMark.spans(), func(u unreadSpan) bool { return u.base < end && from < u.end })
	if h := d.Header; d.HasHeader() && h.Kind == model.KindData && from <= h.BaseOffset && h.LastOffset < end {
		return ondisk.AppendPlaceholder(nil, h), nil
	} else if _, aborts := aborts[from]; h.Kind == model.KindControl && (aborts || end <= sh.State().LastStable && replayed) {
		return ondisk.AppendMarker(nil, h, !aborts), nil
	}
	for from < end {
		epoch := max(sh.EpochAt(from), 0)
		h := ondisk.GapHeader(sh.identity, epoch, from, sh.sameEpochUntil(epoch, from, end))
		for marker := range aborts {
			if marker > from {
				h.LastOffset = min(h.LastOffset, marker-1)
			}
		}
		if producer, ok := aborts[from]; ok {
			h.LastOffset, h.ProducerID, h.ProducerEpoch = from, producer, 0
			appends = ondisk.AppendMarker(appends, h, false)
		} else {
			appends = ondisk.AppendPlaceholder(appends, h)
		}
		from = h.LastOffset + 1
	}
	return appends, nil
}

func (sh *Shard) sameEpochUntil(epoch int32, from, end int64) int64 {
	_, until := sh.EndOffsetForEpoch(epoch)
	if until <= from {
		until = math.MaxInt64
	}
	return min(until, end)
}
