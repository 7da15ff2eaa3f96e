package admin

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/node/partition"
	"millrace/node/tier"
)

// windowBytesMax is the size at which a backward step is abandoned and retried with fewer records. Logs can only be read
// forwards, and the records in a window can be far larger than the later ones from which its length was estimated.
const windowBytesMax = 8 * readBytes

// lateOffsets is how far beyond the first record after its time a backward query begins. Producers' clocks and batches differ, so records
// up to that time follow there. One could be anywhere, but a log's index cannot find it: browseQuery.Late reads the rest last, so that the
// first page of a long log does not wait for that.
const lateOffsets = 1000

// merge is one node's work on a browseQuery.
type merge struct {
	*sieve
	request    context.Context // Outlives the sieve's context, which limits only decoding.
	q          *browseQuery
	topic      string
	partitions int // of the topic
	reader     partition.Reader
	deadline   time.Time
}

// track is the progress of a merge in one partition. It doubles its step with each read, so that a partition which contributes
// few records costs little.
type track struct {
	partition int32
	log       tier.Log // Its Shard is nil if this node does not serve the partition.
	at, end   int64    // The current position, and the end of the log in the query's direction.
	step      int64    // The number of records to read next.
	matches   []match
	passed    tally // The records before at.
	late      int64 // The offsets that are left to browseQuery.Late.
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
		m.topic, m.partitions = t.Name, len(t.Partitions)
	}
	out := run{Positions: map[int32]int64{}, Passed: map[int32]tally{}, Failed: map[int32]string{}}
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
			err = m.export(t, &t.matches[0].record)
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
		out.Late += t.late
		out.count(t.partition, t.passed)
	}
	return out, nil
}

// rewind drops a track's buffered matches, and moves it to where the next request finds them again.
func (q *browseQuery) rewind(t *track) {
	if len(t.matches) > 0 {
		t.at = q.positionOf(&t.matches[0].record)
		t.passed = t.matches[0].Before
		t.matches = nil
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
	floor := state.LogStart
	if m.q.Newest && m.q.Time != nil && !m.q.Export { // An export must have the log's order.
		floor, err = m.splitAtTime(t, state)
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
		t.at = min(t.at, end)
		t.end = min(floor, t.at)
	}
	for !t.placed && t.at != t.end && err == nil {
		err = m.advance(t)
	}
	return err
}

// startIn returns the starting position in a partition. When reading backwards, Offset is an inclusive upper bound.
func (q *browseQuery) startIn(ctx context.Context, log tier.Log, state engine.State) (int64, error) {
	switch {
	case q.Offset != nil && q.Newest:
		return min(*q.Offset+1, state.HighWatermark), nil
	case q.Offset != nil:
		return min(*q.Offset, state.HighWatermark), nil
	case q.Newest:
		return state.HighWatermark, nil
	case q.Time != nil:
		return offsetAt(ctx, log, state, *q.Time)
	}
	return state.LogStart, nil
}

// splitAtTime confines a backward track to its side of the point that lateOffsets describes, and returns the offset at which it ends.
func (m *merge) splitAtTime(t *track, state engine.State) (floor int64, _ error) {
	later, err := offsetAt(m.request, t.log, state, *m.q.Time+1)
	split := min(later+lateOffsets, state.HighWatermark)
	if m.q.Late {
		return split, err
	}

	t.late = state.HighWatermark - split
	if m.q.Positions[t.partition] == unplaced {
		t.at = split
	}
	return state.LogStart, err
}

// window collects the matches of one step.
type window struct {
	*merge
	partition      int32
	matches        []record
	before         []tally // For each match, the records of the window that precede it. Backwards, it is included.
	count, bytes   int64
	oldest, newest int64 // timestamps of the first and the last record
	countMax       int64 // Forwards only: the number of records to read.
	interrupted    bool
	first          model.AppendHeader // of the first record
}

// Visit implements partition.Visitor.
func (w *window) Visit(r *partition.Record) bool {
	w.count++
	if w.count == 1 {
		w.oldest = r.TimestampDelta
		w.first = *r.Append
	}
	read, counted := w.read, w.counted
	if w.q.Time != nil && w.q.before(r.TimestampDelta, *w.q.Time) {
		w.read += r.StoredBytes
	} else if found, ok := w.sift(w.partition, r); ok {
		if w.q.Newest {
			counted = w.counted
		}
		w.matches = append(w.matches, found)
		w.before = append(w.before, counted)
	}
	w.newest, w.bytes = r.TimestampDelta, w.bytes+int64(w.read-read)
	if !w.q.Newest {
		w.interrupted = w.count >= w.countMax || w.bytes >= readBytes || len(w.matches) >= w.q.Limit
		return !w.interrupted
	}
	if len(w.matches) > w.q.Limit+1 { // The one beyond the limit is where the track goes on.
		w.matches, w.before = w.matches[1:], w.before[1:]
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
	m.counted = tally{}
	for next < to && !w.interrupted {
		var err error
		next, err = scanOnce(m.request, &m.reader, t.log, next, to, w)
		if err != nil {
			return err
		}
	}
	if m.q.Newest && next < to {
		t.step = max((to-next)/2, 1)
		return nil
	}
	if err := markTransactions(m.request, t.log, w.matches, next); err != nil {
		return err
	}
	t.step = min(2*t.step, 1<<40) // where compaction has left a gap, the steps keep growing
	if w.first.Packed() && t.log.Shard.Contents().WouldEvict(&w.first) {
		// The tracks push each other's appends out of the cache, so a step of any length decompresses a whole one.
		t.step = max(t.step, int64(w.first.RecordCount))
	}
	if w.count > 0 {
		t.step, t.placed, t.frontier = min(t.step, max(w.count*readBytes/max(w.bytes, 1), 1)), true, w.newest
	}
	for i, found := range w.matches {
		before := w.before[i]
		if m.q.Newest {
			before = m.counted.minus(before)
		}
		t.matches = append(t.matches, match{found, t.passed.plus(before)})
	}
	t.at = next
	t.passed = t.passed.plus(m.counted)

	if m.q.Newest {
		t.at = from
		if len(t.matches) > m.q.Limit {
			resume := &t.matches[0]
			t.at, t.frontier = m.q.positionOf(&resume.record), resume.Timestamp
			t.passed = resume.Before
			t.matches = t.matches[1:]
		} else if w.count > 0 {
			t.frontier = w.oldest
		}
		slices.Reverse(t.matches)
	}

	if m.q.Committed {
		t.matches = slices.DeleteFunc(t.matches, func(r match) bool { return r.Transaction == "aborted" })
	}
	return nil
}
