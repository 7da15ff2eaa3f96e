package removal

import (
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"millrace/diskio/disktest"
)

const fileBytes = 100

func createFile(t *testing.T, disk *disktest.Disk, path string) {
	f, err := disk.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt(make([]byte, fileBytes), 0); err != nil {
		t.Fatal(err)
	}
}

func TestNothingIsRemovedEarlyOrForgotten(t *testing.T) {
	for seed := range uint64(50) {
		synctest.Test(t, func(t *testing.T) { removeAtRandom(t, seed) })
	}
}

func removeAtRandom(t *testing.T, seed uint64) {
	random := rand.New(rand.NewPCG(seed, 0))
	disk := disktest.New(seed)
	urgent := false
	q := NewQueue(disk, slog.New(slog.DiscardHandler), func() bool { return urgent })
	allowed := map[string]time.Time{} // when each file that exists may go

	round := func() time.Duration {
		for _, r := range q.Begin(time.Now()) {
			q.CarryOut(r)
		}
		for path, at := range allowed {
			if _, err := disk.Size(path); err == nil {
				continue
			}
			if early := time.Until(at); early > 0 {
				t.Fatalf("seed %d: %s was removed %v early", seed, path, early)
			}
			delete(allowed, path)
		}
		return q.End()
	}

	for i := range 100 {
		switch random.IntN(8) {
		case 0:
			disk.Inject(disktest.Fault{Kind: disktest.KindRemove, Err: syscall.EMFILE})
		case 1:
			if urgent = !urgent; urgent {
				q.Hurry()
				for path := range allowed {
					allowed[path] = time.Now()
				}
			}
		case 2, 3:
			time.Sleep(time.Duration(random.IntN(20)) * time.Second)
			round()
		default:
			path, delay := fmt.Sprint("/", i), time.Duration(random.IntN(60))*time.Second
			createFile(t, disk, path)
			q.Add(path, false, delay)
			if urgent {
				delay = 0
			}
			allowed[path] = time.Now().Add(delay)
		}

		if got, want := q.Bytes(), int64(len(allowed))*fileBytes; got != want {
			t.Fatalf("seed %d: %d bytes are to be removed, want %d", seed, got, want)
		}
	}

	disk.ClearFaults()
	for wait := round(); len(allowed) > 0; wait = round() {
		last := slices.MaxFunc(slices.Collect(maps.Values(allowed)), time.Time.Compare)
		if wait > max(time.Until(last), retryDelay) {
			t.Fatalf("seed %d: the next round is in %v, and these are left: %v", seed, wait, allowed)
		}
		time.Sleep(wait)
	}
	if q.Busy() {
		t.Errorf("seed %d: busy with nothing left", seed)
	}
}
