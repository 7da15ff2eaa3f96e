package replica

import (
	"fmt"
	"slices"
	"sort"
)

// record is shared by all logs that have it, so its address is its identity.
type record struct {
	offset    int64
	epoch     int32
	key       int
	tombstone bool
	acksAll   bool
	acked     bool
	storedBy  uint // a bit per node that ever wrote it
}

const keys = 6

func (r *record) String() string {
	if r.tombstone {
		return fmt.Sprintf("%d:e%d:-k%d", r.offset, r.epoch, r.key)
	}
	return fmt.Sprintf("%d:e%d:k%d", r.offset, r.epoch, r.key)
}

type epochEntry struct {
	epoch int32
	start int64
}

// listLog is a Log with the semantics of engine.Shard.
type listLog struct {
	records          []*record
	epochs           []epochEntry
	start, high, end int64
	replicatedEnd    int64
	cleaned          int64
	tombstoneBound   int64
	purged           int64
	compacted        bool
	holding          bool
	waiting          []*record

	matched int32  // the last epoch in which it led, or matched the leader
	changed bool   // since the invariants were checked
	race    func() // a producer that runs between two calls of a Leader
}

func (l *listLog) String() string {
	return fmt.Sprintf("[%d, %d) high %d cleaned %d epochs %v %v", l.start, l.end, l.high, l.cleaned, l.epochs, l.records)
}

func (l *listLog) Offsets() (start, high, end int64) {
	if l.race != nil {
		defer l.race()
	}
	return l.start, l.high, l.end
}

func (l *listLog) Cleaned() int64 { return max(l.cleaned, l.start) }

func (l *listLog) Compacted() bool { return l.compacted }

func (l *listLog) Purged() int64 { return l.purged }

func (l *listLog) RaisePurged(offset int64) { l.purged = max(l.purged, min(offset, l.end)) }

func (l *listLog) setTombstoneBound(offset int64) {
	if offset != unbounded {
		l.RaisePurged(offset)
	}
	l.tombstoneBound = offset
}

// backup returns the log as a start would find it.
func (l *listLog) backup() *listLog {
	b := *l
	b.records, b.epochs = slices.Clone(l.records), slices.Clone(l.epochs)
	b.tombstoneBound, b.changed = 0, true
	b.follow()
	return &b
}

func (l *listLog) EndOffsetForEpoch(epoch int32) (int32, int64) {
	switch above := slices.IndexFunc(l.epochs, func(e epochEntry) bool { return e.epoch > epoch }); {
	case epoch < 0 || epoch > l.latestEpoch():
		return -1, -1
	case above < 0:
		return epoch, l.end
	case above == 0:
		return epoch, l.epochs[0].start
	default:
		return l.epochs[above-1].epoch, l.epochs[above].start
	}
}

func (l *listLog) SetReplicatedEnd(end int64) {
	l.replicatedEnd = end
	if high := min(end, l.end); high > l.high {
		l.high, l.changed = high, true
		l.acknowledge()
	}
}

func (l *listLog) HoldAcks(on bool) int64 {
	l.holding = on
	l.acknowledge()
	return l.end
}

func (l *listLog) acknowledge() {
	l.waiting = slices.DeleteFunc(l.waiting, func(r *record) bool {
		r.acked = r.offset < l.high || !r.acksAll && !l.holding
		return r.acked
	})
}

func (l *listLog) latestEpoch() int32 {
	if len(l.epochs) == 0 {
		return -1
	}
	return l.epochs[len(l.epochs)-1].epoch
}

// lastEpoch returns the last epoch as engine.Shard.Tail does.
func (l *listLog) lastEpoch() int32 {
	for _, e := range slices.Backward(l.epochs) {
		if e.start < l.end && l.start < l.end {
			return e.epoch
		}
	}
	return -1
}

func (l *listLog) dropEmptyEpochs() {
	l.epochs = slices.DeleteFunc(l.epochs, func(e epochEntry) bool { return e.start >= l.end })
}

func (l *listLog) beginEpoch(epoch int32) {
	if epoch > l.latestEpoch() {
		l.dropEmptyEpochs()
		l.epochs = append(l.epochs, epochEntry{epoch, l.end})
	}
}

func (l *listLog) lead(epoch int32) {
	l.beginEpoch(epoch)
	l.replicatedEnd, l.matched, l.changed = 0, epoch, true
	l.HoldAcks(false)
}

func (l *listLog) follow() {
	l.dropEmptyEpochs()
	l.replicatedEnd, l.holding, l.waiting, l.race = 0, false, nil, nil
}

func (l *listLog) submit(r *record) {
	r.offset, r.epoch = l.end, l.latestEpoch()
	l.waiting = append(l.waiting, r)
	l.store(r)
	l.acknowledge()
}

// store counts a gap as part of the epoch after it: the epoch before may have ended anywhere in the gap.
func (l *listLog) store(r *record) {
	l.beginEpoch(r.epoch)
	l.records, l.end, l.changed = append(l.records, r), r.offset+1, true
	l.SetReplicatedEnd(l.replicatedEnd)
}

func (l *listLog) between(from, to int64) []*record {
	index := func(offset int64) int {
		return sort.Search(len(l.records), func(i int) bool { return l.records[i].offset >= offset })
	}
	return l.records[index(from):index(max(from, to))]
}

func (l *listLog) truncate(end int64) {
	l.records, l.end, l.changed = l.between(0, end), min(l.end, end), true
	l.high, l.replicatedEnd, l.cleaned = min(l.high, end), min(l.replicatedEnd, end), min(l.cleaned, end)
	l.purged = min(l.purged, end)
	l.dropEmptyEpochs()
}

func (l *listLog) reset(start int64) {
	*l = listLog{start: start, high: start, end: start, compacted: l.compacted, matched: -1, changed: true}
}

func (l *listLog) trim(start int64) {
	start = min(start, l.high)
	if start <= l.start {
		return
	}
	l.records, l.start, l.changed = l.between(start, l.end), start, true
	for len(l.epochs) > 1 && l.epochs[1].start <= start {
		l.epochs = l.epochs[1:]
	}
	if len(l.epochs) > 0 {
		l.epochs[0].start = max(l.epochs[0].start, start)
	}
}

// compact keeps the last record that it covers, so that no log ends in a gap.
func (l *listLog) compact() {
	covered := l.between(0, l.high)
	if len(covered) == 0 {
		return
	}
	newest, last := newestByKey(covered), covered[len(covered)-1].offset
	l.RaisePurged(min(l.tombstoneBound, last+1))
	l.records = slices.DeleteFunc(l.records, func(r *record) bool {
		return r.offset < last && (r != newest[r.key] || r.tombstone && r.offset < l.tombstoneBound)
	})
	l.cleaned, l.changed = max(l.cleaned, last+1), true
}

func newestByKey(records []*record) (newest [keys]*record) {
	for _, r := range records {
		if r != nil {
			newest[r.key] = r
		}
	}
	return newest
}
