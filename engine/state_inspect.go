package engine

import (
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// StateReplay derives every kind of log state from a shard's appends, for tools that read segments without opening the
// store. It touches no file. Unlike a broker it expires no producer, and knows none whose records were deleted.
type StateReplay struct{ shard *Shard }

// NewStateReplay returns the replay of an empty log.
func NewStateReplay(id model.ShardID, logStart int64) *StateReplay {
	var o Options
	o.EnsureDefaults()
	return &StateReplay{shard: newEmptyShard(newStore(o, nil), id, logStart)}
}

// Segment begins the next segment.
func (r *StateReplay) Segment(baseOffset int64) {
	sh := r.shard
	if sh.active != nil {
		sh.active.index.Reset(false /* complete */) // bounds memory
	}
	sh.active = newSegment(sh, &ondisk.SegmentHeader{BaseOffset: baseOffset}, "")
	sh.list.add(sh.active)
}

// Append applies the segment's next append, which must have been verified.
func (r *StateReplay) Append(h *model.AppendHeader, stored []byte) {
	s := r.shard.active
	scan := appendScan{shard: r.shard, segment: s, position: s.published.Load()}
	scan.take(*h, stored)
	s.published.Add(int64(len(stored)))
	s.next.Store(scan.next)
}

// Describe returns the state as Shard.DescribeState does.
func (r *StateReplay) Describe() map[string][]string {
	r.shard.states.Trim(r.shard.logStart.Load())
	return r.shard.DescribeState()
}
