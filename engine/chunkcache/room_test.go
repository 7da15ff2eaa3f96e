package chunkcache

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestReaderWithALeaseDoesNotWait(t *testing.T) {
	c := newCache(t, 3<<20)
	held := mustLoad(t, c, oneChunk(2<<20), Wait)
	if _, err := c.Load(oneChunk(2<<20).key(), 0, 0, Skip); !errors.Is(err, ErrNoRoom) {
		t.Fatalf("a load with Skip returned %v", err)
	}

	mustLoad(t, c, oneChunk(2<<20), Exceed).Release()
	if used, _ := c.Usage(); used != held.room() {
		t.Fatalf("the cache has %d bytes after the release of a chunk beyond its limit", used)
	}
}

func TestOnlyWaitGetsPastAStuckLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCache(t, 3<<20)
		stuck := mustLoad(t, c, oneChunk(2<<20), Wait)
		began := time.Now()
		if _, err := c.Load(oneChunk(2<<20).key(), 0, 0, Try); !errors.Is(err, ErrNoRoom) || time.Since(began) != 2*turn {
			t.Errorf("a load with Try returned %v after %v", err, time.Since(began))
		}

		began = time.Now()
		var all sync.WaitGroup
		for range 3 {
			all.Go(func() { mustLoad(t, c, oneChunk(2<<20), Wait).Release() })
		}
		all.Wait()
		if used, _ := c.Usage(); used != stuck.room() || time.Since(began).Round(turn) != 3*turn {
			t.Errorf("three loads with Wait took %v, and left %d bytes", time.Since(began), used)
		}
	})
}

func TestDiskThatHangsHoldsNoRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCache(t, 3<<20)
		hung := oneChunk(2 << 20)
		hung.preparesAt = time.Now().Add(time.Hour)
		var reader sync.WaitGroup
		reader.Go(func() { mustLoad(t, c, hung, Wait).Release() })
		synctest.Wait()

		mustLoad(t, c, oneChunk(2<<20), Skip).Release()
		reader.Wait()
	})
}

// keepReading loads the chunk of a log again and again until the time is up.
func keepReading(c *Cache, l *testLog, until time.Time) {
	for ; time.Now().Before(until); time.Sleep(2 * time.Millisecond) {
		if chunk, err := c.Load(l.key(), 0, 0, Try); err == nil {
			chunk.Release()
		}
	}
}

func TestReaderThatKeepsComingBackHasOneTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCache(t, 3<<20)
		began := time.Now()
		var first sync.WaitGroup
		first.Go(func() { keepReading(c, oneChunk(2<<20), began.Add(5*turn)) })
		synctest.Wait()

		mustLoad(t, c, oneChunk(2<<20), Try).Release()
		if took := time.Since(began); took.Round(turn/10) != turn {
			t.Errorf("the second reader has waited for %v", took)
		}
		first.Wait()
	})
}

// The reader needs the whole cache, and is away for most of the time, as a consumer is that gets records of other partitions.
func TestReaderThatGivesUpKeepsItsPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCache(t, 3<<20)
		until := time.Now().Add(40 * turn)
		var others sync.WaitGroup
		for range 20 {
			others.Go(func() { keepReading(c, oneChunk(1<<20), until) })
			time.Sleep(30 * time.Millisecond)
		}

		l := oneChunk(3 << 20)
		if _, err := c.Load(l.key(), 0, 0, Try); !errors.Is(err, ErrNoRoom) {
			t.Errorf("behind 18 others, a load returned %v", err)
		}
		time.Sleep(20 * turn)
		if chunk, err := c.Load(l.key(), 0, 0, Try); err != nil {
			t.Errorf("after all that were before it: %v", err)
		} else {
			chunk.Release()
		}
		others.Wait()
	})
}

func TestLargeChunkLacksRoomBesideAnUnfinishedOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCache(t, 10<<20)
		a, b := oneChunk(8<<20), oneChunk(8<<20)
		mustLoad(t, c, a, Exceed).Release()
		mustLoad(t, c, b, Exceed).Release()
		time.Sleep(absenceMax)
		if _, err := c.Load(a.key(), 0, 0, Skip); !c.LacksRoom(a.key(), 0) || err == nil {
			t.Fatal("a chunk of 8 MiB fits beside another in 10 MiB")
		}

		finished := mustLoad(t, c, b, Skip)
		finished.Finish()
		finished.Release()
		if c.LacksRoom(a.key(), 0) {
			t.Fatal("a finished chunk makes no room")
		}
	})
}
