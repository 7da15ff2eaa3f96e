package verdict

import (
	"fmt"
	"testing"
	"time"

	"millrace/node/replica"
)

const never = time.Duration(-1)

// stalledAfter shows a disk the samples of a minute, and returns when it first counts as stalled.
func stalledAfter(sample func(since time.Duration) Sample) time.Duration {
	d := Disk{Stall: replica.Stall(3 * time.Second)}
	for since := time.Duration(0); since < time.Minute; since += SampleEvery {
		if d.Observe(time.Hour+since, sample(since)); d.Stalled {
			return since
		}
	}
	return never
}

func moved(span time.Duration, bytesPerSecond float64) int64 {
	return int64(span.Seconds() * bytesPerSecond)
}

func TestScriptedBusyDiskIsNotStalled(t *testing.T) {
	const s, ms = time.Second, time.Millisecond
	f := func(what string, want time.Duration, sample func(since time.Duration) Sample) {
		t.Helper()
		if got := stalledAfter(sample); got != want {
			t.Errorf("%s: stalled after %v, want %v", what, got, want)
		}
	}
	f("a long fsync on a slow volume", never, func(at time.Duration) Sample {
		return Sample{Write: Work{Delay: at, Bytes: moved(at, 300e3)}}
	})
	f("reads that queue", never, func(at time.Duration) Sample {
		return Sample{Read: Work{Delay: at % (5 * s), Bytes: moved(at, 5e6)}}
	})
	f("writes behind those reads", never, func(at time.Duration) Sample {
		return Sample{Read: Work{Bytes: moved(at, 5e6)}, Write: Work{Delay: at % (5 * s), Bytes: int64(at / (5 * s))}}
	})
	f("a hang", 3500*ms, func(at time.Duration) Sample { return Sample{Write: Work{Delay: at}} })
	f("a hang after 20 s of work", 23500*ms, func(at time.Duration) Sample {
		return Sample{Write: Work{Delay: at, Bytes: moved(min(at, 20*s), 4e6)}}
	})
	f("a trickle", 3500*ms, func(at time.Duration) Sample {
		return Sample{Write: Work{Delay: at % (2 * s), Bytes: moved(at, 50e3)}}
	})
	f("a burst every two seconds", 3500*ms, func(at time.Duration) Sample {
		return Sample{Write: Work{Delay: at % (2 * s), Bytes: moved(at.Truncate(2*s), 4e6)}}
	})
	f("a long fsync with pauses", 3500*ms, func(at time.Duration) Sample {
		return Sample{Write: Work{Delay: at, Bytes: moved(at.Truncate(1500*ms), 4e6)}}
	})
	f("a frozen file system that still reads", 6500*ms, func(at time.Duration) Sample {
		return Sample{Read: Work{Bytes: moved(at, 5e6)}, Write: Work{Delay: at}}
	})
	f("an fsync that hangs while the page cache takes appends", 6500*ms, func(at time.Duration) Sample {
		return Sample{Write: Work{Delay: at, Bytes: moved(at, 5e6), Cached: true}}
	})
	f("one read that hangs among many", 30500*ms, func(at time.Duration) Sample {
		return Sample{Read: Work{Delay: at, Bytes: moved(at, 5e6)}}
	})
}

func TestScriptedBusyPeersReplaceOnlyADiskThatHangs(t *testing.T) {
	d := Disk{Stall: replica.Stall(3 * time.Second)}
	f := func(delay time.Duration, want string) {
		t.Helper()
		d.Observe(time.Hour+delay, Sample{Write: Work{Delay: delay}})
		if got := fmt.Sprint(d.Compare([]Peer{{NodeID: 2, DisksWork: true}, {NodeID: 3, DisksWork: true}})); got != want {
			t.Errorf("after %v: the alternatives are %s, want %s", delay, got, want)
		}
	}
	f(4*time.Second, "[]")
	f(7*time.Second, "[2 3]")
}

func TestScriptedProbationOfABusyDiskEnds(t *testing.T) {
	d := Disk{Stall: replica.Stall(3 * time.Second)}
	d.Observe(time.Hour, Sample{Write: Work{Delay: 4 * time.Second}})
	d.Compare([]Peer{{DisksHealthy: true}, {DisksHealthy: true}})
	for at := SampleEvery; at <= 11*time.Second; at += SampleEvery {
		d.Observe(time.Hour+at, Sample{Write: Work{Delay: 2 * time.Second, Bytes: moved(at, 4e6)}})
		if at == 2*time.Second && (d.Stalled || !d.Sick || !d.Evacuated) {
			t.Errorf("just after the stall: %+v", d)
		}
	}
	if d.Sick || d.Evacuated || !d.Busy(time.Hour+11*time.Second) {
		t.Errorf("after the probation: %+v", d)
	}
}
