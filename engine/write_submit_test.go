package engine

import "testing"

func TestX09MirroredAppendNamesItsOffset(t *testing.T) {
	r := newReplica(t, 1, ShardConfig{})
	r.Lead(0, Unreplicated)
	f := func(offset int64, want error) {
		t.Helper()
		b := batchOf(1, 16, 1)
		a := appendOf(b)
		a.Mirrored, a.Header.BaseOffset, a.Header.LastOffset = true, offset, offset
		a.Header.ProducerID, a.Header.ProducerEpoch, a.Header.BaseSequence, a.Header.LastSequence = 7, 0, 5, 5 // otherwise a duplicate
		if err := r.Submit(a, b); err != want {
			t.Fatalf("offset %d: got %v, want %v", offset, err, want)
		}
		if want == nil && r.s.sink.wait(t, 1)[0].BaseOffset != offset {
			t.Fatalf("offset %d was stored at %d", offset, a.BaseOffset)
		}
	}
	f(0, nil)
	f(2, ErrDiverged) // as after a failed write
	f(0, ErrDiverged) // as from a second fetcher
	f(1, nil)
}
