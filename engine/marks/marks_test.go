package marks

import (
	"errors"
	"math/rand/v2"
	"testing"

	"millrace/engine/indexstore"
	"millrace/engine/logstate"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// logMarks are the marks of one log, with what the index store has of each.
type logMarks struct {
	purged  Purged
	undated Undated
	unread  Unread
	stored  [3][]indexstore.StateEntry
}

func (l *logMarks) states() logstate.Set { return logstate.Set{&l.purged, &l.undated, &l.unread} }

func (l *logMarks) checkpoint(commits bool) {
	parts, retries := l.states().Checkpoint(new(ondisk.CheckpointValue))
	if !commits {
		for _, retry := range retries {
			retry()
		}
		return
	}

	for i, part := range parts {
		if len(part.Entries) > 0 {
			l.stored[i] = part.Entries
		}
		if part.Committed != nil {
			part.Committed()
		}
	}
}

func (l *logMarks) restart(t *testing.T) *logMarks {
	l.checkpoint(true)
	next := &logMarks{stored: l.stored}
	for i, state := range next.states() {
		if err := state.Load(&logstate.Checkpoint{Entries: l.stored[i]}); err != nil {
			t.Fatal(err)
		}
	}
	return next
}

// What an offset of the test's log holds.
const (
	ordinary = iota
	purged
	undated
	unread
	kinds
)

func (l *logMarks) append(offset int64, kind int) {
	h := model.AppendHeader{Kind: model.KindData, BaseOffset: offset, LastOffset: offset, RecordCount: 1, MaxTimestamp: 1}
	switch kind {
	case purged:
		h.RecordCount = 0
	case undated:
		h.MaxTimestamp = -1
	case unread:
		l.unread.Add(Span{From: offset, Base: offset, End: offset + 1})
	}
	l.states().Note(logstate.Append{Header: &h})
}

func TestMarksNeverCoverTooFewOffsets(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		l := new(logMarks)
		var log []int // by offset
		start := 0

		for range 100 {
			switch random.IntN(10) {
			case 0:
				l.checkpoint(random.IntN(2) == 0)
			case 1:
				l = l.restart(t)
			case 2:
				start += random.IntN(len(log) - start + 1)
				l.states().Trim(int64(start))
			case 3:
				log = log[:start+random.IntN(len(log)-start+1)]
				for _, state := range l.states() {
					state.Cut(&logstate.Cut{End: int64(len(log))})()
				}
			default:
				log = append(log, random.IntN(kinds))
				l.append(int64(len(log)-1), log[len(log)-1])
			}

			for at := int64(start); at < int64(len(log)); at++ {
				covered := [kinds]bool{true, at < l.purged.Offset(), l.undated.Overlaps(at, at+1), l.unread.Overlaps(at, at+1)}
				if !covered[log[at]] || (covered[unread] && log[at] != unread) {
					t.Fatalf("seed %d: offset %d is of kind %d, and the marks say %v", seed, at, log[at], covered)
				}
			}
			if l.purged.Offset() > int64(len(log)) {
				t.Fatalf("seed %d: purged up to %d in a log that ends at %d", seed, l.purged.Offset(), len(log))
			}
		}
	}
}

func TestValueThatIsCutShortIsCorrupt(t *testing.T) {
	l := new(logMarks)
	for kind := range kinds {
		l.append(int64(kind), kind)
	}
	l.checkpoint(true)

	for i, state := range l.states() {
		value := l.stored[i][0].Value
		err := state.Load(&logstate.Checkpoint{Entries: []indexstore.StateEntry{{Value: value[:len(value)-1]}}})
		if !errors.Is(err, ondisk.ErrCorrupt) {
			t.Errorf("%T: %v", state, err)
		}
	}
}
