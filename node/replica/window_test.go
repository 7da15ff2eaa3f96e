package replica

import (
	"testing"
	"time"
)

func TestWindowFollowsTheRate(t *testing.T) {
	const ms = time.Millisecond
	var w Window
	f := func(what string, bytes int, took, aim time.Duration, want int) {
		t.Helper()
		w.Observe(time.Hour, bytes, took, aim)
		if got := w.Bytes(time.Hour); got != want {
			t.Errorf("%s: %d bytes, want %d", what, got, want)
		}
	}
	f("a near link", 1e6, ms, ms/10, 1e5)
	f("a buffered frame", 1e6, 0, 80*ms, 2e6)
	f("a distant link", 2e6, 20*ms, 80*ms, 4e6)
	f("a frame of one of several partitions", 1e6, 10*ms, 80*ms, 8e6)
	f("a full link", 8e6, 80*ms, 80*ms, 8e6)
	f("a link that has become slow", 8e6, 8*time.Second, 80*ms, 8e4)
	f("a very long round trip", 1e6, time.Second, 4*time.Second, 25e4)

	if got := w.Bytes(time.Hour + windowLife + 1); got != 0 {
		t.Errorf("an old measurement gives %d bytes", got)
	}
}
