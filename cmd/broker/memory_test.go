package broker

import (
	"log/slog"
	"runtime"
	"strings"
	"testing"

	"millrace/engine/tailcache"
	"millrace/perf"
	"millrace/test/brokertest"
)

// TestMemoryOfABurstIsGivenBack checks that the pooled buffers and the garbage left by a burst are released after three checks.
func TestMemoryOfABurstIsGivenBack(t *testing.T) {
	brokertest.Long(t)
	k := newMemoryTrimmer(perf.NewPool(poolRetainBytes), tailcache.New(0), slog.New(slog.DiscardHandler))
	held := func() int64 {
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return int64(m.HeapSys - m.HeapReleased)
	}
	k.look()
	before := held()
	var buffers []*perf.Buffer
	for range 20 {
		b := k.pool.Get(16 << 20)
		clear(b.B[:cap(b.B)])
		buffers = append(buffers, b)
	}
	for _, b := range buffers {
		b.Release()
	}
	clear(buffers)
	if grown := held() - before; grown < 200<<20 {
		t.Fatalf("the burst took %d bytes", grown)
	}
	for range 4 {
		k.look()
	}
	if idle := k.pool.Idle(); idle != 0 {
		t.Errorf("%d bytes stay in the pool", idle)
	}
	brokertest.Eventually(t, "the heap is given back", func() bool { return held()-before <= memorySlack+32<<20 })
}

func TestLoweredMemoryLimitIsReportedOnce(t *testing.T) {
	var out strings.Builder
	k := &memoryTrimmer{log: slog.New(slog.NewTextHandler(&out, nil)), available: 1000}
	for _, available := range []int64{1000, 2000, 990, 500, 500} {
		k.noteLimit(available)
	}
	if text := out.String(); strings.Count(text, "was lowered") != 1 || !strings.Contains(text, "bytes=500") {
		t.Error(text)
	}
}
