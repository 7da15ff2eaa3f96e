package readahead

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

const fileBytes = 100 << 20

// testDisk counts the loads of its files.
type testDisk struct {
	t             *testing.T
	pool          Pool
	held, loading atomic.Int64
}

type testFile struct {
	*testDisk
	window       Window
	read, loaded atomic.Int64 // end positions
}

func (f *testFile) Hold()    { f.held.Add(1) }
func (f *testFile) Release() { f.held.Add(-1) }

func (f *testFile) Load(from, to int64) {
	loading := f.loading.Add(1)
	defer f.loading.Add(-1)
	if loading > workersMax || from < f.loaded.Swap(to) || to > min(f.read.Load()+windowBytes, fileBytes) {
		f.t.Errorf("[%d, %d) is loaded for a reader at %d, as one of %d", from, to, f.read.Load(), loading)
	}
	time.Sleep(30 * time.Millisecond)
}

// readThrough reads the file in pieces of random size, and pauses after each.
func (f *testFile) readThrough(random *rand.Rand, pause time.Duration) {
	for start := int64(0); start < fileBytes; start = f.read.Load() {
		end := min(start+1+random.Int64N(3<<20), fileBytes)
		f.read.Store(end)
		if _, to, due := Due(start, end, fileBytes); due {
			f.pool.Follow(&f.window, f, end, to, time.Now())
		}
		time.Sleep(pause)
	}
}

func TestLoadsStayCloseToFewFastReaders(t *testing.T) {
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			disk := &testDisk{t: t}
			slow := &testFile{testDisk: disk}
			fast := make([]testFile, 1+seed)

			var readers sync.WaitGroup
			readers.Go(func() { slow.readThrough(rand.New(rand.NewPCG(seed, 0)), pauseMax) })
			for i := range fast {
				fast[i].testDisk = disk
				readers.Go(func() {
					fast[i].readThrough(rand.New(rand.NewPCG(seed, uint64(i))), time.Duration(10+3*i)*time.Millisecond)
				})
			}
			readers.Wait()
			disk.pool.Stop()

			if slow.loaded.Load() != 0 || fast[0].loaded.Load() == 0 {
				t.Errorf("seed %d: loaded to %d for a slow reader, %d for a fast one", seed, slow.loaded.Load(), fast[0].loaded.Load())
			}
			if held := disk.held.Load(); held != 0 {
				t.Errorf("seed %d: %d files are still held", seed, held)
			}
		})
	}
}
