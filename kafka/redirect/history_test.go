package redirect

import (
	"testing"
	"time"

	"millrace/engine/model"
)

func TestReaderThatReturnsWithNothingStays(t *testing.T) {
	var h History
	f := func(what string, r Reader, offset int64, at time.Duration, want bool) {
		t.Helper()
		if got := h.Allow(r, offset, at); got != want {
			t.Errorf("%s: redirected %t, want %t", what, got, want)
		}
	}
	reader := Reader{Conn: 1}
	f("the first request", reader, 5, time.Second, true)
	f("another attempt of that request", reader, 5, time.Second, true)
	f("another connection", Reader{Conn: 2}, 5, 2*time.Second, true)
	f("another partition", Reader{Conn: 1, Shard: model.ShardID{Partition: 1}}, 5, 2*time.Second, true)
	f("a return after progress", reader, 9, 50*time.Second, true)
	f("a redirect that begins a generation", Reader{Conn: 3}, 0, 70*time.Second, true)
	f("a return without progress", reader, 9, 71*time.Second, false)
	f("progress during the stay", reader, 20, 49*time.Second+Stay, false)
	f("the end of the stay", reader, 20, 50*time.Second+Stay, true)
	f("a late return from an idle partition", reader, 20, 50*time.Second+2*Stay, true)
}

func TestHistoryIsBoundedAndKeepsTheLatest(t *testing.T) {
	const readers = 5*generationMax + 1
	var h History
	for conn := range uint64(readers) {
		h.Allow(Reader{Conn: conn}, 0, 0)
	}
	if held := len(h.newer) + len(h.older); held > 2*generationMax {
		t.Errorf("%d redirects are remembered", held)
	}
	if h.Allow(Reader{Conn: readers - generationMax}, 0, time.Second) {
		t.Error("a recent redirect is forgotten")
	}
}
