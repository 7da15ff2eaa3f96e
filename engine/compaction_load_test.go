package engine

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"millrace/engine/model"
)

// Producers, readers and retention run while compaction runs continuously. No read fails, and each key ends with its last
// value.
func TestCleanUnderLoad(t *testing.T) {
	const keys, appends = 20, 700
	o := testOptions(t, t.TempDir())
	o.CleanInterval, o.OpenSegmentsMax, o.CheckpointInterval = time.Millisecond, 8, 20*time.Millisecond
	s := openTest(t, o)
	config := ShardConfig{CleanupCompact: true, SegmentBytes: 4000, FileDeleteDelay: -1, DeleteRetention: 5 * time.Millisecond}
	sh := s.shard(1, config)
	var over atomic.Bool
	var all sync.WaitGroup
	for range 2 {
		all.Go(func() {
			for !over.Load() {
				if err := eachRecord(sh, func(*model.Record) {}); err != nil {
					t.Error(err)
					return
				}
				if _, _, _, _, err := sh.Reader().OffsetForTimestamp(0, s.nowMillis()-50); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	last := map[string]string{}
	for i := range appends {
		key := fmt.Sprintf("k%d", i*7%keys)
		if i%11 == 0 {
			put(t, s, sh, 5, int32(i), key)
			last[key] = ""
		} else {
			put(t, s, sh, 5, int32(i), fmt.Sprintf("%s=%d", key, i))
			last[key] = fmt.Sprint(i)
		}
	}
	over.Store(true)
	all.Wait()
	roll(sh)
	deadline := time.Now().Add(time.Minute)
	for {
		found, n := latestValues(t, sh)
		for key, value := range last {
			// A read that takes longer than DeleteRetention can see a value and then miss its tombstone. That value is gone by now.
			if value == "" && found[key] != "" {
				again, _ := latestValues(t, sh)
				found[key] = again[key]
			}
			if found[key] != value {
				t.Fatalf("key %s is %q, want %q", key, found[key], value)
			}
		}
		if n <= keys {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("%d records of %d keys are left", n, keys)
		}
		cleanings := s.metrics.Cleanings.Load()
		put(t, s, sh, -1, 0, "k0=again") // gives the compactionScheduler something to do
		last["k0"] = "again"
		roll(sh)
		for s.metrics.Cleanings.Load() == cleanings && time.Now().Before(deadline) {
			<-time.After(time.Millisecond)
		}
	}
	if s.metrics.CleanErrors.Load() != 0 || s.metrics.Cleanings.Load() == 0 {
		t.Errorf("%d compactions failed, %d did not", s.metrics.CleanErrors.Load(), s.metrics.Cleanings.Load())
	}
}

// latestValues reads the whole log, and returns each key's last value and the number of records.
func latestValues(t *testing.T, sh *Shard) (values map[string]string, records int) {
	t.Helper()
	values = map[string]string{}
	err := eachRecord(sh, func(r *model.Record) {
		values[string(r.Key)] = string(r.Value)
		records++
	})
	if err != nil {
		t.Fatal(err)
	}
	return values, records
}

// Compaction's reads and writes respect the rate limit.
func TestCleanKeepsToItsRate(t *testing.T) {
	stop := make(chan struct{})
	rate := int64(1 << 20)
	limit := ioThrottle{perSecond: func() int64 { return rate }, stop: stop}
	start := time.Now()
	for range 10 {
		if err := limit.wait(10 << 10); err != nil {
			t.Fatal(err)
		}
	}
	if took := time.Since(start); took < 80*time.Millisecond {
		t.Errorf("90 KiB at 1 MiB/s took %s", took)
	}
	// Raising the rate ends a wait that would have taken days.
	looks := 0
	slow := ioThrottle{stop: stop, perSecond: func() int64 {
		looks++
		if looks > 3 {
			return 0
		}
		return 1
	}}
	for range 2 {
		if err := slow.wait(1 << 20); err != nil {
			t.Fatal(err)
		}
	}
	close(stop)
	if err := limit.wait(1 << 30); err == nil {
		err = limit.wait(1)
		if err == nil {
			t.Error("a stop does not end a wait")
		}
	}
}

// Background work follows changes of its settings: an hour-long wait ends, and producers expire.
func TestUpkeepChanges(t *testing.T) {
	o := testOptions(t, t.TempDir())
	o.CleanInterval = time.Hour
	s := openTest(t, o)
	sh := s.shard(1, ShardConfig{CleanupCompact: true})
	put(t, s, sh, 5, 0, "a=1", "a=2")
	put(t, s, sh, -1, 0, "b=1")
	roll(sh)
	s.SetUpkeep(Upkeep{CleanInterval: time.Millisecond, ProducerExpiration: 24 * time.Hour})
	eventually(t, "compaction", func() bool { return s.metrics.CleanedRecords.Load() == 1 })
	if n := len(sh.Producers()); n != 1 {
		t.Errorf("%d producers before", n)
	}
	s.SetUpkeep(Upkeep{CleanInterval: time.Hour, ProducerExpiration: time.Millisecond})
	eventually(t, "the producer is forgotten", func() bool { return len(sh.Producers()) == 0 })
}
