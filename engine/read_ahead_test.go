package engine

import (
	"math"
	"sync/atomic"
	"testing"
	"time"

	"millrace/diskio"
	"millrace/engine/iosched"
)

// coldMapping claims that nothing is resident beyond what was loaded. Each load takes so long that the disk has the given speed.
type coldMapping struct {
	diskio.Mapping
	speed      float64
	end        atomic.Int64
	prefetched atomic.Bool
}

func (m *coldMapping) Resident(pos, end int64) bool { return m.Cached(pos, end) }

func (m *coldMapping) Cached(_, end int64) bool { return end <= m.end.Load() }

func (m *coldMapping) Prefetch(pos, end int64) {
	m.prefetched.Store(true)
	_ = m.Load(pos, end)
}

func (m *coldMapping) Load(pos, end int64) error {
	time.Sleep(time.Duration(float64(end-pos) / m.speed * 1e9)) // The scheduler measures this time.
	m.end.Store(max(end, m.end.Load()))
	return m.Mapping.Load(pos, end)
}

func TestOnlyAFastColdReaderStartsReadAhead(t *testing.T) {
	if readAheadOn(t, 100e6) {
		t.Error("the kernel reads ahead on a slow disk")
	}
	if !readAheadOn(t, math.Inf(1)) {
		t.Error("the kernel does not read ahead on a fast disk")
	}
}

// readAheadOn reads twice from a disk of a speed, and reports whether the kernel's read-ahead was used.
func readAheadOn(t *testing.T, speed float64) bool {
	s := openTest(t, testOptions(t, t.TempDir()))
	// The scheduler measures this speed before the store has any I/O of its own.
	ticket := s.io.Begin(iosched.Background, int64(min(speed/5, 1e15)))
	time.Sleep(time.Second / 5)
	s.io.End(ticket)

	sh := s.shard(1, ShardConfig{SegmentBytes: 1 << 30})
	s.append(sh, batchOf(80, 100_000, 1))
	var sp Span
	defer sp.Release()
	read := func(offset int64, bytes int) {
		if err := sh.Reader().ReadLoaded(&sp, offset, 80, bytes); err != nil {
			t.Fatal(err)
		}
		s.readAhead.Wait()
	}
	read(0, 1)
	h, cold := sp.handle, &coldMapping{Mapping: sp.mapping, speed: speed}
	h.view.Store(&view{cold})
	read(15, 1<<20)
	if cold.end.Load() > sp.end {
		t.Error("a single read started read-ahead")
	}
	s.readAhead.Follow(&h.ahead, aheadFile{h}, sp.end, sp.end, time.Now().Add(time.Hour)) // however slow the host is
	read(35, 1<<20)
	if cold.end.Load() != sh.Reader().LogBytes() {
		t.Errorf("read ahead to position %d of %d", cold.end.Load(), sh.Reader().LogBytes())
	}
	return cold.prefetched.Load()
}
