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

// windowBytesMax is the size at which a backward step is abandoned and retried with fewer records. Logs can only be read
// forwards, and the records in a window can be far larger than the later ones from which its length was estimated.
const windowBytesMax = 8 * readBytes

// merge is one node's work on a browseQuery.
type merge struct {
	*sieve
	request  context.Context // Outlives the sieve's context, which limits only decoding.
	q        *browseQuery
	topic    string
	reader   partition.Reader
	deadline time.Time
}

// track is the progress of a merge in one partition. It doubles its step with each read, so that a partition which contributes
// few records costs little.
type track struct {
	partition int32
	log       tier.Log // Its Shard is nil if this node does not serve the partition.
	at, end   int64    // The current position, and the end of the log in the query's direction.
	step      int64    // The number of records to read next.
	matches   []record
	frontier  int64 // the timestamp of the last record read
	placed    bool  // Whether frontier is known.
	heldBack  bool  // Whether an open transaction hides records that the query would read.
}

func (t *track) head() (timestamp int64, isRecord, more bool) {
	if len(t.matches) > 0 {
		return t.matches[0].Timestamp, true, true
	}
	return t.frontier, false, t.at != t.end
}

// ownRun merges this node's replicas until it has enough records or reaches the limits of a search. It always reads the first
// record of each partition, since it needs them to determine the order.
func (v *view) ownRun(ctx context.Context, q browseQuery) (run, error) {
	wanted, err := q.search()
	if err != nil {
		return run{}, err
	}
	decoding, cancel := withDecodeTimeout(ctx)
	defer cancel()
	m := &merge{sieve: v.newSieve(decoding, wanted, q.Formats, shownBytesMax), request: ctx, q: &q}
	m.tombstones = q.Tombstones
	if t := v.Image().TopicByID(q.Topic); t != nil {
		m.topic = t.Name
	}
	m.reader.Pool = v.Pool
	out := run{Positions: map[int32]int64{}, Failed: map[int32]string{}, KnowsFilters: true, ComparesAndExports: true, KnowsCommitted: true}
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
		needsRead := !isRecord || (q.Export && len(out.Records) > 0) // The first match is always exported, so that a request advances.
		if len(out.Records) >= min(q.Limit, recordsMax) || shown > answerBytesMax || (needsRead && m.spent()) {
			out.Frontier = &timestamp
			break
		}

		var err error
		if !isRecord {
			err = m.advance(t)
		} else if q.Export {
			err = m.export(t, &t.matches[0])
		}
		switch {
		case err != nil:
			out.Failed[t.partition] = err.Error()
			q.rewind(t)
			t.end = t.at
		case isRecord:
			out.Records, shown, t.matches = append(out.Records, t.matches[0]), shown+t.matches[0].size(), t.matches[1:]
		}
	}
	for _, t := range tracks {
		q.rewind(t)
		out.Positions[t.partition] = t.at
		if t.heldBack {
			out.HeldBack = append(out.HeldBack, t.partition)
		}
		out.Remaining += max(t.end-t.at, t.at-t.end)
	}
	out.Scanned, out.Undecoded = m.scanned, m.undecoded
	return out, nil
}

// rewind drops a track's buffered matches, and moves it to where the next request finds them again.
func (q *browseQuery) rewind(t *track) {
	if len(t.matches) > 0 {
		t.at, t.matches = q.positionOf(&t.matches[0]), nil
	}
}

func (m *merge) spent() bool {
	return m.read >= searchBytesMax || m.ctx.Err() != nil || time.Now().After(m.deadline)
}

// begin sets a track's position within its log, and reads until it has found a first record.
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
	end := state.HighWatermark
	if m.q.Committed {
		end = max(state.LastStable, state.LogStart)
		t.heldBack = end < state.HighWatermark && (!m.q.Newest || end < t.at)
	}

	// Keep a position beyond the high watermark: another replica may have served records that this one does not yet know to be
	// committed.
	t.at = max(t.at, state.LogStart)
	t.end = max(t.at, end)
	if m.q.Newest {
		t.at, t.end = min(t.at, end), state.LogStart
	}
	for !t.placed && t.at != t.end && err == nil {
		err = m.advance(t)
	}
	return err
}

// startIn returns the starting position in a partition. When reading backwards, Time and Offset are inclusive upper bounds.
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
	dropped        bool // Backwards only: older matches were dropped because of the limit.
	count, bytes   int64
	oldest, newest int64 // timestamps of the first and the last record
	countMax       int64 // Forwards only: the number of records to read.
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

// advance reads the next window of a track that has no buffered matches.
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
	if m.q.Newest {
		t.at = from
		if w.dropped {
			t.at, t.frontier = w.matches[0].Offset, w.matches[0].Timestamp
		} else if w.count > 0 {
			t.frontier = w.oldest
		}
		slices.Reverse(t.matches)
	}

	if m.q.Committed {
		t.matches = slices.DeleteFunc(t.matches, func(r record) bool { return r.Transaction == "aborted" })
	}
	return nil
}
