package worker

import (
	"math"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"millrace/engine/rewrite"
)

func TestDirectoryThatHangsKeepsNoOtherFromItsFirstWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pool := NewPool(1, math.MaxInt64, nil)
		hanging, other := new(Directory), new(Directory)
		pool.take(hanging, pool.silent, nil)
		var taken atomic.Bool
		go func() {
			_, ok := pool.take(other, pool.silent, nil)
			taken.Store(ok)
		}()

		for range 10 {
			pool.awaitQuota(false /* urgent */, nil)
			time.Sleep(silenceMax / 2)
		}
		if taken.Load() {
			t.Fatal("the limit is exceeded while the first worker reports")
		}
		time.Sleep(2 * silenceMax)
		if !taken.Load() {
			t.Fatal("the other directory has no worker")
		}
	})
}

func TestPoolKeepsNoMoreWorkersThanMayWork(t *testing.T) {
	const workers = 3
	pool := NewPool(16, 8*workers*rewrite.CompressionBytes, nil)
	for range 4 {
		dir := new(Directory)
		var taken []pooledWorker
		for range workers {
			w, _ := pool.take(dir, pool.silent, nil)
			taken = append(taken, w)
			if w.dir != dir {
				t.Fatal("a worker has the lock of another directory")
			}
			if n := len(pool.idle) + len(taken); n > workers {
				t.Fatalf("there are %d workers", n)
			}
		}
		for _, w := range taken {
			pool.put(w)
		}
	}
}
