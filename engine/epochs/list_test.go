package epochs

import (
	"slices"
	"testing"

	"millrace/engine/ondisk"
)

func TestF09EpochEnds(t *testing.T) {
	var l List
	for _, e := range []ondisk.EpochEntry{{Epoch: 0, Start: 0}, {Epoch: 2, Start: 100}, {Epoch: 5, Start: 130}} {
		l = l.Assign(e.Epoch, e.Start)
	}
	check := func(ask int32, logEnd int64, epoch int32, end int64) {
		t.Helper()
		if e, o := l.EndOffset(ask, logEnd); e != epoch || o != end {
			t.Errorf("epoch %d: got (%d, %d), want (%d, %d)", ask, e, o, epoch, end)
		}
	}
	check(5, 150, 5, 150)
	check(3, 150, 2, 130)
	check(2, 150, 2, 130)
	check(1, 150, 0, 100)
	check(0, 150, 0, 100)
	check(7, 150, -1, -1)
	check(-1, 150, -1, -1)
	l = l.TruncateStart(120)
	check(0, 150, 0, 120)
	check(1, 150, 1, 120)
	check(2, 150, 2, 130)
	l = l.Assign(6, 150)
	check(5, 150, 5, 150)
	check(6, 150, 6, 150)
	if l.At(119) != -1 || l.At(125) != 2 || l.At(149) != 5 || l.At(151) != 6 {
		t.Errorf("epochs at offsets: %v", l)
	}
	l = l.TruncateEnd(140)
	check(5, 140, 5, 140)
	check(6, 140, 6, 140)
	l = l.Assign(7, 140)
	if len(l) != 3 || l.Latest() != 7 {
		t.Errorf("an epoch that wrote nothing stays: %v", l)
	}
}

func TestInsertCorrectsAnEpochAndKeepsNewerOnes(t *testing.T) {
	l := List{{Epoch: 0, Start: 0}, {Epoch: 1, Start: 7}, {Epoch: 4, Start: 9}}
	got := l.Insert(ondisk.EpochEntry{Epoch: 1, Start: 4})
	if want := (List{l[0], {Epoch: 1, Start: 4}, l[2]}); !slices.Equal(got, want) || l[1].Start != 7 {
		t.Errorf("got %v from %v, want %v", got, l, want)
	}
}
