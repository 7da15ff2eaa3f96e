package compressplan

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"
)

func TestWorkersFollowCPUsMemoryAndQuota(t *testing.T) {
	f := func(cpus int, memoryBytes int64, quota float64, inBroker bool, want int) {
		t.Helper()
		c := Capacity{WorkersMax: WorkersMax(cpus, memoryBytes, 64<<20), CPUs: cpus, QuotaCPUs: quota, InBroker: inBroker}
		if got := c.Workers(); got != want {
			t.Errorf("%+v: %d workers, want %d", c, got, want)
		}
	}
	f(7, math.MaxInt64, 0, false, 7)
	f(64, 8<<30, 0, false, 16)
	f(64, 64<<20, 0, false, 1)
	f(64, math.MaxInt64, 4, false, 3)
	f(2, math.MaxInt64, 0.1, false, 1)
	f(8, math.MaxInt64, 0, true, 2)
	f(1, math.MaxInt64, 0, true, 1)
	if got := (Capacity{WorkersMax: 8, CPUs: 8, Urgent: true}).Workers(); got != 4 {
		t.Errorf("%d urgent workers on 8 CPUs", got)
	}
}

func TestDemandAddsWorkersOnlyWhileTheyWork(t *testing.T) {
	// Jobs wait all the time. The disk and the idle CPUs let the workers together run on so many CPUs, and each for most of its time.
	f := func(b *Demand, cpus float64, least, most int) {
		t.Helper()
		const step = 100 * time.Millisecond
		for i := range 300 {
			running := b.Workers(7)
			b.Worked(time.Duration(min(0.7*float64(running), cpus) * float64(step)))
			b.JobWaited(step, running, 7)
			if got := b.Workers(7); i >= 150 && (got < least || got > most) {
				t.Fatalf("%d workers for %v CPUs", got, cpus)
			}
		}
	}

	var b Demand
	b.Worked(time.Hour)
	if b.JobWaited(waitPerWorker/2, 1, 7); b.Workers(7) != 1 {
		t.Errorf("%d workers after a short wait", b.Workers(7))
	}
	f(&b, 100, 7, 7)
	f(&b, 0.05, 1, 2)
	f(&b, 1.6, 4, 5)
	f(new(Demand), 0.02, 1, 1)
}

// cgroupModel runs a broker that takes a steady part of a quota, and workers that have more to do at all times but one pause. It returns
// the most CPUs that all have used in any period, and those that the workers have had on average outside the pause.
func cgroupModel(r *rand.Rand, cpus, brokerPart float64, urgent bool) (peak, workers float64) {
	const tick, duration = 100 * time.Microsecond, 5 * time.Second
	const pauseAt, pause = 2 * time.Second, time.Second
	type worker struct{ worksUntil, asksAt time.Duration }
	all := make([]worker, Capacity{WorkersMax: 64, QuotaCPUs: cpus}.Workers())
	// A step ends with a chunk, which can take several times QuotaStep.
	stepMax := QuotaStep + time.Duration(r.Int64N(int64(4*QuotaStep)))

	var q Quota
	var worked, resumedAt time.Duration
	used := []time.Duration{time.Hour}
	for now := time.Duration(0); now < duration+pause; now += tick {
		total := used[len(used)-1]
		next := total + time.Duration(2*r.Float64()*brokerPart*cpus*float64(tick))
		for i := range all {
			w := &all[i]
			if now == pauseAt {
				*w = worker{worksUntil: now, asksAt: now + pause}
				resumedAt = w.asksAt
			}
			if now >= w.asksAt {
				w.asksAt = now + q.Wait(now, total, cpus, now-max(w.worksUntil, resumedAt), urgent)
				if w.asksAt == now {
					w.worksUntil = now + QuotaStep + time.Duration(r.Int64N(int64(stepMax-QuotaStep)+1))
					w.asksAt = w.worksUntil
				}
			}
			if now < w.worksUntil {
				next += tick
				worked += tick
			}
		}
		used = append(used, next)
		peak = max(peak, float64(next-used[max(len(used)-1-int(quotaPeriod/tick), 0)])/float64(quotaPeriod))
	}
	return peak, float64(worked) / float64(duration)
}

func TestWorkersUseOnlyWhatTheBrokerLeavesOfAQuota(t *testing.T) {
	for seed := range uint64(60) {
		r := rand.New(rand.NewPCG(seed, 0))
		cpus := 0.5 * math.Pow(32, r.Float64())
		brokerPart := 0.7 * r.Float64()
		peak, workers := cgroupModel(r, cpus, brokerPart, false)
		left := cpus * (quotaFill - brokerPart)
		// A small excess in each step would stay below the peak, but add up.
		if peak >= cpus || workers < left/2 || workers > left+cpus/50 {
			t.Errorf("seed %d: of %.2f CPUs %.2f are used in one period; workers get %.2f of %.2f", seed, cpus, peak, workers, left)
		}
	}
}

func TestWorkersMakeProgressBesideABrokerThatNeedsTheWholeQuota(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 0))
	if _, workers := cgroupModel(r, 1, 1, false); workers == 0 || workers > 0.02 {
		t.Errorf("workers get %.3f CPUs", workers)
	}
	if _, workers := cgroupModel(r, 1, 1, true); workers < 0.15 {
		t.Errorf("urgent workers get %.3f CPUs", workers)
	}
}
