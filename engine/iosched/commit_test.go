package iosched

import (
	"testing"
	"time"
)

func TestBackgroundWaitsOnlyForALongCommitThatDoesNotHang(t *testing.T) {
	for age, want := range map[time.Duration]bool{windowTime: true, 2 * windowTime: false, Patience: true} {
		q := New[Class](piece, piece)
		q.BeginCommit(0)
		q.Add(Background, piece, Background)
		if _, _, started := q.Next(age, false); started != want {
			t.Errorf("beside a commit of %v: started %v", age, started)
		}
	}
}

func TestWritebackPassesACommitAndBackgroundStartsBetweenTwoThatOverlap(t *testing.T) {
	const now = 5 * windowTime
	q := New[Class](piece, piece)
	q.BeginCommit(0)
	q.BeginCommit(0)
	q.Add(Background, piece, Background)
	q.Add(Writeback, piece, Writeback)
	if class, _, ok := q.Next(now, false); !ok || class != Writeback {
		t.Errorf("during the commits: class %d, started %v", class, ok)
	}

	q.EndCommit(0, now)
	if _, _, ok := q.Next(now, false); !ok || !q.BackgroundBusy(now) || q.BackgroundBusy(now+commitCycle) {
		t.Errorf("after one of them: started %v, busy %v and then %v", ok, q.BackgroundBusy(now), q.BackgroundBusy(now+commitCycle))
	}
}

func TestRestGivesWayToProducersThatNeedTheDisk(t *testing.T) {
	for took, want := range map[time.Duration]time.Duration{1: 0, 10: 0, 40: 20, 70: 30, 90: 20, 270: 40, 500: 0} {
		q := New[Class](piece, piece)
		q.BeginCommit(0)
		if got := q.EndCommit(0, took*time.Millisecond); got != want*time.Millisecond {
			t.Errorf("after a commit of %d ms: a rest of %v, want %d ms", took, got, want)
		}
	}
}

func TestBackgroundGetsNoWindowBesideTheCommitAfterOneThatSaturates(t *testing.T) {
	f := func(took time.Duration, overlaps, want bool) {
		t.Helper()
		q := New[Class](piece, piece)
		q.BeginCommit(0)
		if overlaps {
			q.BeginCommit(0)
		}
		q.EndCommit(0, took)

		saturated := q.BeginCommit(took)
		q.Add(Background, piece, Background)
		if _, _, started := q.Next(took, false); saturated != want || started == want {
			t.Errorf("after a commit of %v, overlapping %v: saturated %v, started %v", took, overlaps, saturated, started)
		}
	}

	f(commitCycle/2, false, false)
	f(commitCycle, false, true)
	f(commitCycle, true, false)
	f(Patience, false, false)
}
