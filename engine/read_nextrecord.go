package engine

import (
	"slices"

	"millrace/engine/model"
)

// nextRecordAppendsMax limits the headers that one search for a record looks at.
const nextRecordAppendsMax = 1024

// NextRecord looks for a record that a read_committed consumer at from has yet to get. The offsets [from, next) have none: they are
// markers, or aborted or compacted records. If found is false, next is the last stable offset, or where the search had to stop.
//
// It looks only at append headers that are in memory, and so never reads the disk. It takes the shard's lock briefly.
func (sh *Shard) NextRecord(from int64) (next int64, found bool) {
	state := sh.State()
	if from >= state.LastStable || sh.unusable() != nil {
		return from, false
	}

	sh.mu.Lock()
	transactional := sh.transactions.Used()
	sh.mu.Unlock()
	// A transaction that has written nothing leaves only its marker, and no trace in the state.
	if !transactional && !sh.config.Load().CleanupCompact && state.LastStable-from > 1 {
		return from, true
	}

	next, found = sh.searchRecord(from, state.LastStable)
	if !found && next < state.LastStable {
		// The end of a log is more likely to be in memory, and any record there is unread too.
		const tailOffsets = 16
		_, found = sh.searchRecord(max(next, state.LastStable-tailOffsets), state.LastStable)
	}
	return next, found
}

func (sh *Shard) searchRecord(offset, upTo int64) (next int64, found bool) {
	list := sh.list.Load()
	if offset < sh.logStart.Load() {
		return offset, false
	}
	aborted, upTo, err := sh.AppendAborted(nil, offset, upTo, false /* block */)
	if err != nil {
		return offset, false
	}

	// The span is not passed to the read-ahead, which would read the disk.
	var sp Span
	for range nextRecordAppendsMax {
		i := list.find(offset)
		if offset >= upTo || i == len(list.segments) {
			break
		}
		sp.Offset = offset
		if sh.reader.readSegment(&sp, list.segments[i], 1 /* maxBytes */, false /* blocking */) != nil {
			break
		}
		h := sp.Header
		sp.Release()

		offset = max(offset, h.BaseOffset)
		isAborted := h.Flags&model.FlagTransactional != 0 && slices.ContainsFunc(aborted, func(x model.Aborted) bool {
			return x.ProducerID == h.ProducerID && x.First <= h.LastOffset && h.BaseOffset <= x.Last
		})
		// Of a compacted append, all the records that are left may lie below offset.
		hasRest := int64(h.RecordCount) > offset-h.BaseOffset
		if offset < upTo && h.Kind == model.KindData && hasRest && !isAborted {
			return offset, true
		}
		offset = max(offset, h.LastOffset+1)
	}
	return min(offset, upTo), false
}
