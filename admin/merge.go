package admin

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"millrace/engine"
	"millrace/node/partition"
	"millrace/node/tier"
)

// windowBytesMax is where a step backwards is given up for a shorter one: logs are read forwards, and the records of a window
// can be far larger than those after it suggested.
const windowBytesMax = 8 * readBytes

// merge is one node's work on a browseQuery.
type merge struct {
	*sieve
	request  context.Context // outlasts that of the sieve, which bounds decoding
	q        *browseQuery
	reader   partition.Reader
	deadline time.Time
}

// track is the progress of a merge in one partition. It reads in steps that double, so that a partition which has little to
// contribute costs little.
type track struct {
	partition int32
	log       tier.Log // without a shard if it is not served here
	at, end   int64    // positions: how far it has read, and where the log ends in the order of the query
	step      int64    // records
	matches   []record
	frontier  int64 // the timestamp of the last record read
	placed    bool  // frontier is known
}

func (t *track) head() (timestamp int64, isRecord, more bool) {
	if len(t.matches) > 0 {
		return t.matches[0].Timestamp, true, true
	}
	return t.frontier, false, t.at != t.end
}

// ownRun merges this node's replicas until it has enough records or has used up the bounds of a search. A first record of each
// partition is read regardless, since the order is unknown without it.
func (v *view) ownRun(ctx context.Context, q browseQuery) run {
	decoding, cancel := withDecodeTimeout(ctx)
	defer cancel()
	m := &merge{sieve: v.newSieve(decoding, q.Search, shownBytesMax), request: ctx, q: &q, reader: partition.Reader{Pool: v.Pool}}
	out := run{Positions: map[int32]int64{}, Failed: map[int32]string{}}
	var tracks []*track
	for _, i := range slices.Sorted(maps.Keys(q.Positions)) {
		t := &track{partition: i, step: 1}
		if shard := v.readable(q.Topic, i); shard != nil {
			t.log = v.Log(shard)
		}
		if err := m.begin(t); err != nil {
			out.Failed[i] = err.Error()
		} else {
			tracks = append(tracks, t)
		}
	}
	m.read, m.deadline = 0, time.Now().Add(searchTimeMax)
	for shown := 0; ; {
		t := first(&q, tracks)
		if t == nil {
			break
		}
		timestamp, isRecord, _ := t.head()
		if len(out.Records) >= min(q.Limit, recordsMax) || shown > answerBytesMax || !isRecord && m.spent() {
			out.Frontier = &timestamp
			break
		}
		if isRecord {
			out.Records, shown, t.matches = append(out.Records, t.matches[0]), shown+t.matches[0].size(), t.matches[1:]
		} else if err := m.advance(t); err != nil {
			out.Failed[t.partition], t.end = err.Error(), t.at
		}
	}
	for _, t := range tracks {
		if len(t.matches) > 0 {
			t.at = q.positionOf(&t.matches[0])
		}
		out.Positions[t.partition] = t.at
		out.Remaining += max(t.end-t.at, t.at-t.end)
	}
	out.Scanned, out.Undecoded = m.scanned, m.undecoded
	return out
}

func (m *merge) spent() bool {
	return m.read >= searchBytesMax || m.ctx.Err() != nil || time.Now().After(m.deadline)
}

// begin places a track within its log, and reads up to its first record.
func (m *merge) begin(t *track) (err error) {
	if t.log.Shard == nil {
		return errors.New("it is not served by its leader")
	}
	state := t.log.State()
	t.at = m.q.Positions[t.partition]
	if t.at == unplaced {
		t.at, err = m.q.startIn(m.request, t.log, state)
		if err != nil {
			return err
		}
	}
	// A position beyond the high watermark stays: this replica may not know yet what another has shown.
	t.at = max(t.at, state.LogStart)
	t.end = max(t.at, state.HighWatermark)
	if m.q.Newest {
		t.at, t.end = min(t.at, state.HighWatermark), state.LogStart
	}
	for !t.placed && t.at != t.end && err == nil {
		err = m.advance(t)
	}
	return err
}

// startIn returns the first position in a partition. Backwards, Time and Offset are the last to be included.
func (q *browseQuery) startIn(ctx context.Context, log tier.Log, state engine.State) (int64, error) {
	var behind int64
	if q.Newest {
		behind = 1
	}
	switch {
	case q.Time != nil:
		return offsetAt(ctx, log, state, *q.Time+behind)
	case q.Offset != nil:
		return min(*q.Offset+behind, state.HighWatermark), nil
	case q.Newest:
		return state.HighWatermark, nil
	}
	return state.LogStart, nil
}

// window collects the matches of one step.
type window struct {
	*merge
	partition      int32
	matches        []record
	dropped        bool // backwards: matches beyond the limit were let go
	count, bytes   int64
	oldest, newest int64 // timestamps of the first and the last record
	countMax       int64 // forwards
	interrupted    bool
}

// Visit implements partition.Visitor.
func (w *window) Visit(r *partition.Record) bool {
	w.count++
	if w.count == 1 {
		w.oldest = r.TimestampDelta
	}
	before := w.read
	if match, ok := w.sift(w.partition, r); ok {
		w.matches = append(w.matches, match)
	}
	w.newest, w.bytes = r.TimestampDelta, w.bytes+int64(w.read-before)
	if !w.q.Newest {
		w.interrupted = w.count >= w.countMax || w.bytes >= readBytes || len(w.matches) >= w.q.Limit
		return !w.interrupted
	}
	if len(w.matches) > w.q.Limit {
		w.matches, w.dropped = w.matches[1:], true
	}
	w.interrupted = w.bytes >= windowBytesMax
	return !w.interrupted
}

// advance takes one step in a track that has no matches at hand.
func (m *merge) advance(t *track) error {
	from, to := t.at, t.end
	if m.q.Newest {
		from, to = max(t.at-t.step, t.end), t.at
	}
	w, next := &window{merge: m, partition: t.partition, countMax: t.step}, from
	undecoded := m.undecoded
	for next < to && !w.interrupted {
		var err error
		next, err = scanOnce(m.request, &m.reader, t.log, next, to, w)
		if err != nil {
			return err
		}
	}
	if m.q.Newest && next < to {
		t.step, m.scanned, m.undecoded = max((to-next)/2, 1), m.scanned-w.count, undecoded
		return nil
	}
	if err := markTransactions(m.request, t.log, w.matches, next); err != nil {
		return err
	}
	t.step, t.matches = min(2*t.step, 1<<40), w.matches // where compaction has left a gap, the steps keep growing
	if w.count > 0 {
		t.step, t.placed, t.frontier = min(t.step, max(w.count*readBytes/max(w.bytes, 1), 1)), true, w.newest
	}
	t.at = next
	if !m.q.Newest {
		return nil
	}
	t.at = from
	if w.dropped {
		t.at, t.frontier = w.matches[0].Offset, w.matches[0].Timestamp
	} else if w.count > 0 {
		t.frontier = w.oldest
	}
	slices.Reverse(t.matches)
	return nil
}
