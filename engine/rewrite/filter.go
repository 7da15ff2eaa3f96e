package rewrite

import "millrace/engine/model"

// Filter compacts: each key keeps only its last record. The job's inputs begin at the log start.
type Filter struct {
	Dirty int64 // the first dirty offset: records from here on have never been compacted
	Now   int64 // milliseconds

	DeleteRetention int64 // milliseconds
	SegmentBytes    int64 // up to which inputs are merged
	MemoryBytes     int64 // limit of the key map
	ReserveBytes    int64 // see Room
	// Last holds the last append of each producer whose last append is in the segments. That append is kept, without its
	// records if necessary, so that a retry of it is still recognized as a duplicate.
	Last map[int64]LastAppend
	// Recent holds, for a replicated shard, the appends of each producer that are kept in the same way, because a replica
	// rebuilds the producer's state from them when it copies or truncates the log.
	Recent map[int64]RecentAppends
	// EpochStarts are the sorted offsets at which leader epochs begin. The append before each is kept in the same way, so that
	// a replica that copies the log learns where each epoch ended.
	EpochStarts []int64
	// Aborted lists the aborted transactions that begin in the segments, in marker order. All other transactions there are
	// committed.
	Aborted []model.Aborted
	// TombstoneBound is the offset from which tombstones and markers are kept even when they have expired.
	TombstoneBound int64
	// LastStable is where the log ends for consumers. The append that ends there is kept even if its records have no keys.
	LastStable int64
}

// LastAppend identifies a producer's last append.
type LastAppend struct {
	Epoch    int16
	Sequence int32 // of its last record
	Offset   int64 // of its last record
}

// RecentAppends identifies the appends that a producer may still retry, and the one before them, which becomes its last if they
// are all truncated.
type RecentAppends struct {
	From           int64 // first offset of those that it may retry
	Epoch          int16
	SequenceBefore int32 // of the last record before them
}

// Result is the outcome of a Filter.
type Result struct {
	End     int64 // all records below this offset have been compacted
	Horizon int64 // earliest time (ms) at which a tombstone below End may be removed, or 0 if there is none
	Held    int64 // the lowest TombstoneBound that would release another expired tombstone, or 0
	Keys    int
	Full    bool // the key map filled up before the end of the segments
}

// compactor applies a Filter. The stages, in order: buildKeyMap maps each key in the dirty range to its last offset; buildBitmap turns
// the map into a bitmap if memory allows; a cleanPass rewrites each group of inputs.
type compactor struct {
	filter       *Filter
	keys         *keyMap
	transactions transactions
	result       Result // so far; records from its End on are all kept
	repacker     repacker
	builder      model.Builder

	records []judgedRecord // the records of the current append
	kept    []bool         // for each of records, whether it is kept
	touched int64          // see keyMap.touch
}

func newCompactor(f *Filter) *compactor {
	return &compactor{filter: f, keys: newKeyMap(f.MemoryBytes), transactions: newTransactions(f.Aborted)}
}

// compact does the job of r. If the key map fills up, it compacts only below that offset, and the Result says so.
func (c *compactor) compact(r *Rewriter) (Result, error) {
	if err := c.buildKeyMap(r); err != nil {
		return Result{}, err
	}
	c.keys.buildBitmap(c.filter.Dirty, c.result.End)
	c.result.Keys = c.keys.count

	inputs := r.job.Inputs
	for first := 0; first < len(inputs) && inputs[first].Meta.Base < c.result.End; {
		group := c.group(inputs[first:])
		p := newCleanPass(c, &pass{Rewriter: r, first: first, inputs: group})
		if err := p.run(p.take); err != nil {
			return Result{}, err
		}
		first += len(group)
	}
	return c.result, nil
}

// group returns those of the inputs that are merged with the first: they begin within the key map and fit into SegmentBytes.
func (c *compactor) group(inputs []Input) []Input {
	bytes := inputs[0].Meta.ArrivedBytes()
	for i := 1; i < len(inputs); i++ {
		m := &inputs[i].Meta
		bytes += m.ArrivedBytes()
		if bytes > c.filter.SegmentBytes || m.Base >= c.result.End {
			return inputs[:i]
		}
	}
	return inputs
}
