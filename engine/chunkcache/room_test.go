package chunkcache

import (
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"millrace/engine/chunkformat"
)

// slowSource takes 2 ms to decode a MiB, and counts what it decodes.
type slowSource struct {
	testSource
	decoded *atomic.Int64
}

func (s slowSource) Decode(_ string, dst, _ []byte, c chunkformat.Chunk, _ uint32) ([]byte, error) {
	s.decoded.Add(c.Bytes)
	time.Sleep(2 * time.Millisecond * time.Duration(c.Bytes) / chunkformat.ChunkBytes)
	return dst[:c.Bytes], nil
}

// Each reader asks again a millisecond after its last answer. Some share a log, and none holds a lease between two reads.
func TestReplayStaysWithinTheLimitAndDecodesNoMoreThanItServes(t *testing.T) {
	const chunks = 2
	for seed := range uint64(30) {
		synctest.Test(t, func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			limit, readers, largest := int64(1<<20)<<r.IntN(6), 1<<r.IntN(8), int64(256<<10)<<r.IntN(7)
			logs := make([]Key, 1+r.IntN(readers))
			for i := range logs {
				logs[i].Shard = &testLog{largest/2 + r.Int64N(largest/2)}
			}
			var decoded, served atomic.Int64
			c := New(t.Context(), slowSource{decoded: &decoded}, limit)

			var all sync.WaitGroup
			for i := range readers {
				key, step, start := logs[i%len(logs)], int64(256<<10)<<r.IntN(4), time.Duration(r.IntN(100))*time.Millisecond
				size := key.Shard.(*testLog).chunkBytes
				all.Go(func() {
					time.Sleep(start)
					for at := int64(0); at < chunks*size; time.Sleep(time.Millisecond) {
						chunk, err := c.Load(key, at/size, 0 /* end: nothing is prefetched */, Wait)
						if err != nil {
							t.Error(err)
							return
						}
						if used, _ := c.Usage(); used > max(limit, chunk.room()) {
							t.Errorf("seed %d: %d bytes in a cache of %d, with a chunk of %d", seed, used, limit, size)
						}

						bytes := min(step, size-at%size)
						served.Add(bytes)
						if at += bytes; at%size == 0 {
							chunk.Finish()
						}
						chunk.Release()
					}
				})
			}
			all.Wait()

			if decoded.Load() > served.Load() {
				t.Errorf("seed %d: %d readers were served %d bytes, and %d were decoded", seed, readers, served.Load(), decoded.Load())
			}
		})
	}
}

// mustLoad leases the first chunk of a new log.
func mustLoad(t *testing.T, c *Cache, bytes int64, ifFull IfFull) *Chunk {
	t.Helper()
	chunk, err := c.Load(Key{Shard: &testLog{bytes}}, 0, 0, ifFull)
	if err != nil {
		t.Fatal(err)
	}
	return chunk
}

func TestReaderWithALeaseDoesNotWait(t *testing.T) {
	c := New(t.Context(), testSource{}, 3<<20)
	held := mustLoad(t, c, 2<<20, Wait)
	if _, err := c.Load(Key{Shard: &testLog{2 << 20}}, 0, 0, Skip); !errors.Is(err, ErrNoRoom) {
		t.Fatalf("a load with Skip returned %v", err)
	}

	mustLoad(t, c, 2<<20, Exceed).Release()
	if used, _ := c.Usage(); used != held.room() {
		t.Fatalf("the cache has %d bytes after the release of a chunk beyond its limit", used)
	}
}

func TestStuckLeaseHoldsUpOthersOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New(t.Context(), testSource{}, 3<<20)
		stuck := mustLoad(t, c, 2<<20, Wait)
		began := time.Now()
		for range 10 {
			chunk := mustLoad(t, c, 2<<20, Wait)
			chunk.Finish()
			chunk.Release()
		}
		if took := time.Since(began); took < turnMax || took > 2*turnMax {
			t.Errorf("ten loads took %v", took)
		}

		stuck.Release()
		if used, _ := c.Usage(); used > 3<<20 {
			t.Errorf("the cache has %d bytes after the release", used)
		}
	})
}

func TestReaderThatKeepsComingBackHasOneTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New(t.Context(), testSource{}, 3<<20)
		first := mustLoad(t, c, 2<<20, Wait)
		key := first.log.Key
		first.Release()
		go func() {
			for chunk := c.Loaded(key, 0, 0); chunk != nil; chunk = c.Loaded(key, 0, 0) {
				chunk.Release()
				time.Sleep(10 * time.Millisecond)
			}
		}()

		began := time.Now()
		mustLoad(t, c, 2<<20, Wait).Release()
		if took := time.Since(began); took < turnMax || took > 2*turnMax {
			t.Errorf("the second reader has waited for %v", took)
		}
		time.Sleep(time.Second)
	})
}
