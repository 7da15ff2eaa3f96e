package freespace

import (
	"log/slog"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// disk is a file system of which a monitor is the only user.
type disk struct {
	*Monitor
	free, low atomic.Int64
	events    [BecameFull + 1]atomic.Int64
}

func newDisk(size, reserve int64) *disk {
	d := new(disk)
	d.free.Store(size)
	d.Monitor = New(Options{
		ReserveBytes: reserve,
		Logger:       slog.New(slog.DiscardHandler),
		Low:          &d.low,
		InPlace:      func() error { return nil },
		Free:         func() (int64, error) { return d.free.Load(), nil },
		Size:         func() (int64, error) { return size, nil },
		Held:         func() int64 { return size - d.free.Load() },
		Notify:       func(e Event) { d.events[e].Add(1) },
	})
	d.Check()
	return d
}

func TestWritesTakeAtMostOneStepOfTheReserve(t *testing.T) {
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		reserve := int64(4<<20) << random.IntN(8)
		d := newDisk(3*reserve+random.Int64N(1<<30), reserve)
		writeMax := int64(64<<10) << random.IntN(6)

		var written int64
		for d.low.Load() == 0 {
			if free := d.free.Load(); free < reserve-1<<20 {
				t.Fatalf("seed %d: writes go on with %d bytes free, of a reserve of %d", seed, free, reserve)
			}
			bytes := 1 + random.Int64N(writeMax)
			d.free.Add(-bytes)
			d.Wrote(bytes)
			written += bytes

			if d.Spare() >= 0 && d.free.Load()-reserve < nearlyFullBytesMin && !d.NearlyFull(0) {
				t.Fatalf("seed %d: not nearly full with %d spare bytes", seed, d.free.Load()-reserve)
			}
		}

		if free := d.free.Load(); free >= reserve {
			t.Fatalf("seed %d: full with %d bytes free, of a reserve of %d", seed, free, reserve)
		}
		if checks := d.events[Measured].Load(); checks > 1+written>>20 {
			t.Fatalf("seed %d: %d checks for %d bytes", seed, checks, written)
		}
		if scarce, full := d.events[BecameScarce].Load(), d.events[BecameFull].Load(); scarce != 1 || full != 1 {
			t.Fatalf("seed %d: became scarce %d times, and full %d times", seed, scarce, full)
		}
	}
}

func TestRunNoticesWhatOthersWriteAndFree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDisk(1<<30, 16<<20)
		stop := make(chan struct{})
		defer close(stop)
		go d.Run(stop)

		after := func(wait time.Duration, free, wantLow int64, wantScarce bool) {
			t.Helper()
			d.free.Store(free)
			time.Sleep(wait)
			synctest.Wait()
			if d.low.Load() != wantLow || d.Scarce() != wantScarce {
				t.Errorf("%v with %d bytes free: low %d, scarce %t", wait, free, d.low.Load(), d.Scarce())
			}
		}
		after(checkIdle, 60<<20, 0, true)
		after(checkScarce, 1<<20, 1, true)
		after(checkFull, 1<<29, 0, false)

		if d.events[StaysScarce].Load() == 0 {
			t.Error("a second of scarcity was not reported")
		}
	})
}
