package engine

import (
	"fmt"
	"math/rand/v2"
	"sort"
	"strings"
	"testing"

	"millrace/engine/model"
)

// After compaction of large appends and long segments, seeks by every offset, including those in gaps, and by time still work,
// before and after a restart.
func TestCleanLeavesSeekableSegments(t *testing.T) {
	o := testOptions(t, t.TempDir())
	s := openTest(t, o)
	config := ShardConfig{CleanupCompact: true, SegmentBytes: 8 << 20}
	sh := s.shard(1, config)
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 1))
	last := map[string]int64{}
	next := int64(0)
	for i := range 400 {
		var texts []string
		for range 1 + random.IntN(20) {
			size := random.IntN(3000)
			if i%50 == 7 {
				size = 40_000 // appends of several blocks
			}
			key := fmt.Sprintf("k%d", random.IntN(1500))
			last[key] = next + int64(len(texts))
			texts = append(texts, key+"="+strings.Repeat("x", size))
		}
		put(t, s, sh, -1, 0, texts...)
		next += int64(len(texts))
	}
	roll(sh)
	if err := cleanNow(t, s, sh); err != nil {
		t.Fatal(err)
	}
	var offsets []int64
	for _, offset := range last {
		offsets = append(offsets, offset)
	}
	sort.Slice(offsets, func(i, j int) bool { return offsets[i] < offsets[j] })
	check := func(sh *Shard) {
		t.Helper()
		var sp Span
		defer sp.Release()
		for range 400 {
			from := random.Int64N(next)
			want := next
			if i := sort.Search(len(offsets), func(i int) bool { return offsets[i] >= from }); i < len(offsets) {
				want = offsets[i]
			}
			got, at := int64(-1), from
			for got < 0 && at < next {
				if err := sh.Reader().ReadBlocking(&sp, at, 1<<62, 1+random.IntN(100_000)); err != nil {
					t.Fatalf("read %d: %v", at, err)
				}
				if err := sp.Load(); err != nil {
					t.Fatal(err)
				}
				after := parseSpan(t, sh, &sp, func(r *model.Record) {
					if r.Offset >= from && got < 0 {
						got = r.Offset
					}
				})
				if after <= at {
					t.Fatalf("read %d: no progress", at)
				}
				at = after
			}
			if got != want && !(got < 0 && want == next) {
				t.Fatalf("from %d the first record is %d, want %d", from, got, want)
			}
		}
		offset, _, _, found, err := sh.Reader().OffsetForTimestamp(0, 0)
		if err != nil || !found || offset != offsets[0] {
			t.Errorf("first by time: %d %t %v, want %d", offset, found, err, offsets[0])
		}
	}
	check(sh)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	again := openTest(t, o)
	sh = again.shard(1, config)
	check(sh)
	if n := again.metrics.IndexRebuilds.Load(); n != 0 {
		t.Errorf("%d indexes had to be made again", n)
	}
	if n := len(sh.list.Load().segments); n > 4 || sh.list.Load().segments[0].generation != 2 {
		t.Errorf("%d segments", n)
	}
}

func TestSeekIntoAGapBehindALargeAppendTrustsTheIndex(t *testing.T) {
	s := openTest(t, testOptions(t, t.TempDir()))
	sh := s.shard(1, ShardConfig{CleanupCompact: true, SegmentBytes: 8 << 20})
	for i := range 8 {
		put(t, s, sh, -1, 0, fmt.Sprintf("small%d=1", i))
	}
	put(t, s, sh, -1, 0, "large="+strings.Repeat("x", 2*walkMax))
	put(t, s, sh, -1, 0, "twice=1")
	put(t, s, sh, -1, 0, "twice=2")
	roll(sh)
	if err := cleanNow(t, s, sh); err != nil {
		t.Fatal(err)
	}
	var sp Span
	defer sp.Release()
	if err := sh.Reader().ReadBlocking(&sp, 9, 1<<62, 1000); err != nil {
		t.Fatal(err)
	}
	if next, rebuilt := parseSpan(t, sh, &sp, func(*model.Record) {}), s.metrics.IndexRebuilds.Load(); next != 11 || rebuilt != 0 {
		t.Errorf("the read ends at offset %d after %d rebuilds of the index, want 11 and 0", next, rebuilt)
	}
}
