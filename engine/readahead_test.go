package engine

import (
	"sync/atomic"
	"testing"
	"time"

	"millrace/diskio"
)

// coldMapping claims that nothing is resident beyond what was prefetched.
type coldMapping struct {
	diskio.Mapping
	end atomic.Int64
}

func (m *coldMapping) Resident(_, end int64) bool { return end <= m.end.Load() }

func (m *coldMapping) Prefetch(pos, end int64) {
	m.Mapping.(diskio.Prefetcher).Prefetch(pos, end)
	m.end.Store(end)
}

func TestOnlyAFastColdReaderStartsReadAhead(t *testing.T) {
	s := openTest(t, testOptions(t, t.TempDir()))
	sh := s.shard(1, ShardConfig{SegmentBytes: 1 << 30})
	s.append(sh, batchOf(80, 100_000, 1))
	var sp Span
	defer sp.Release()
	read := func(offset int64, bytes int) {
		if err := sh.Reader().ReadLoaded(&sp, offset, 80, bytes); err != nil {
			t.Fatal(err)
		}
		s.readAhead.workers.Wait()
	}
	read(0, 1)
	h, cold := sp.handle, &coldMapping{Mapping: sp.mapping}
	h.view.Store(&view{cold})
	read(15, 1<<20)
	if cold.end.Load() != 0 {
		t.Error("a single read started read-ahead")
	}
	h.ahead.crossed = time.Now().Add(time.Hour) // however slow the host is
	read(35, 1<<20)
	if cold.end.Load() != sh.Reader().Size() {
		t.Errorf("read ahead to position %d of %d", cold.end.Load(), sh.Reader().Size())
	}
}
