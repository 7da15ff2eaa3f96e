package admin

import (
	"testing"

	"millrace/kafka/group/progress"
	"millrace/perf/diagnosis"
)

func TestStuckGroupWhoseLagGrowsHasThatCause(t *testing.T) {
	f := func(read, growth *float64, want diagnosis.Cause) {
		t.Helper()
		r := progress.Report{Status: progress.Status{Verdict: progress.Stuck, Trouble: true}, ReadRate: read, LagRate: growth}
		if got := findingOf(&r); got != want {
			t.Errorf("the cause is %q, want %q", got, want)
		}
	}
	f(new(0.0), new(120.0), diagnosis.GrowingLag)
	f(new(90.0), new(30.0), diagnosis.GrowingLag)
	f(new(110.0), new(10.0), diagnosis.StuckPartition)
	f(new(0.0), new(0.0), diagnosis.StuckPartition)
	f(nil, nil, diagnosis.StuckPartition)
}
