package engine

import (
	"cmp"

	"millrace/engine/model"
)

// The backlog is the committed history that a new or returning replica copies. For segment.ms and max.compaction.lag.ms it counts as
// written when its timestamps say, and not when it arrives. Otherwise a move would join records of any age in one segment, and prolong
// their retention.
//
// These dates are not stored: recovery and the expiry of producers need the true time of a segment's creation.

// ExpectBacklog says that the records below an offset are a backlog. They also cause no preallocation, which would take up to twice
// the space that was planned for a new replica. It does not block.
func (sh *Shard) ExpectBacklog(end int64) { sh.backlogEnd.Store(end) }

// inBacklog reports whether the shard copies an offset as part of its backlog.
func (sh *Shard) inBacklog(offset int64) bool {
	return offset < sh.backlogEnd.Load() && sh.following.Load()
}

// dateAppend returns the time at which a follower's next append counts as written, or 0 if that is the present. The dates never fall,
// so timestamps out of order cause no further rolls. Calls must not overlap.
func (sh *Shard) dateAppend(h *model.AppendHeader) int64 {
	if !sh.inBacklog(h.BaseOffset) { //rule: a copy is as old as its records; off: true
		return 0
	}

	now := sh.store.nowMillis()
	date := sh.backlogDate.Load()
	switch {
	case h.Kind == model.KindEmpty:
	case h.MaxTimestamp < 0:
		date = now
	default:
		date = max(date, h.MaxTimestamp)
	}

	date = min(date, now)
	sh.backlogDate.Store(date)
	return date
}

// writtenAt returns the time at which an entry counts as written.
func (e *entry) writtenAt(now int64) int64 { return cmp.Or(e.date, now) }
