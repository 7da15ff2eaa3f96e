package engine

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"millrace/diskio/disktest"
)

func TestRetentionTakesWhatItsPreviewSays(t *testing.T) {
	outcomes := map[string]int{}
	for seed := range uint64(80) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { outcomes[previewAndRetain(t, seed)]++ })
	}
	t.Log(outcomes)
	for _, outcome := range []string{"none", "segments", "trim", "the most", "fewer"} {
		if outcomes[outcome] == 0 {
			t.Errorf("no drawn log has the outcome %q: %v", outcome, outcomes)
		}
	}
}

// previewAndRetain draws a log and a change of its config, compares the preview with what then goes, and names the outcome.
func previewAndRetain(t *testing.T, seed uint64) (outcome string) {
	random := rand.New(rand.NewPCG(seed, 0))
	oneIn := func(n int) bool { return random.IntN(n) == 0 }
	settings := ShardConfig{SegmentBytes: []int64{300 << 10, 3 << 20, 1 << 30}[random.IntN(3)], CompressAfter: -1}
	if oneIn(2) {
		settings.CompressAfter = 10 * time.Minute
	}
	r := &testReplica{t: t, disk: disktest.New(seed), settings: settings, chunkBytes: 64 << 10}
	r.open()
	r.Lead(0, Unreplicated)
	r.s.EnableCompression()
	resume := r.pauseCompression() // The test decides when it runs.
	compress := func() {
		resume()
		r.compress()
		resume = r.pauseCompression()
	}

	noise := rand.NewChaCha8([32]byte{byte(seed)})
	noisyPart := []int{1, 2, 10}[random.IntN(3)]
	for tag := range 5 + random.Int64N(35) {
		b := batchOf(1+random.IntN(4), 1000+random.IntN(120_000), tag).at(r.s.nowMillis() - random.Int64N(60_000))
		for _, value := range b.values {
			noise.Read(value[:len(value)/noisyPart])
		}
		r.s.append(r.Shard, b)
		r.late.Add(random.Int64N(int64(4 * time.Minute)))
		if oneIn(12) {
			r.SetReplicatedEnd(r.State().LogEnd)
			compress()
		}
	}
	end := r.State().LogEnd
	r.SetReplicatedEnd(end)
	if oneIn(4) {
		_, err := r.DeleteRecords(random.Int64N(end/2 + 1))
		r.must(err)
	}

	config := r.Config()
	config.CleanupCompact, config.CleanupDelete = oneIn(8), !oneIn(12)
	if oneIn(2) {
		config.RetentionAge = time.Duration(random.Int64N(r.late.Load()))
	}
	if !oneIn(4) {
		config.RetentionBytes = random.Int64N(r.Reader().DiskBytes()) >> random.IntN(3)
	}
	if oneIn(8) {
		config.CompressAfter = []time.Duration{-1, time.Minute}[random.IntN(2)]
	}
	before, shape := r.State().LogStart, r.shape()
	said, atMost, err := r.PreviewRetention(&config)
	r.must(err)
	trims := !slices.ContainsFunc(r.Reader().Segments(), func(s SegmentInfo) bool { return s.End == said })

	r.SetConfig(&config)
	for range 3 {
		if oneIn(2) {
			compress()
		}
		r.must(r.retain(r.s.nowMillis(), true /* byAge */))
		r.must(r.trim())
	}
	start := r.State().LogStart
	if start > said || (start < said && !atMost) {
		t.Fatalf("under %v and %d bytes, the log %s from %d starts at %d: the preview has said %d (at most: %v)",
			config.RetentionAge, config.RetentionBytes, shape, before, start, said, atMost)
	}

	switch {
	case start < said:
		return "fewer"
	case start == before:
		return "none"
	case atMost:
		return "the most"
	case trims:
		return "trim"
	}
	return "segments"
}
