package scrubplan

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine/ondisk"
)

func TestNoByteWaitsLongerThanAPeriod(t *testing.T) {
	const shard, steps = "shard", 200

	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		period := time.Duration(1+random.IntN(400)) * time.Hour
		disk := disktest.New(seed)
		now := int64(1e12)
		plan := New(disk, "/", now)
		verifiedAt := slices.Repeat([]int64{now}, steps)

		for plan.Status(now, period).Passes < 5 {
			now += plan.UntilDue(now, period).Milliseconds()
			stepBytes := int64(1<<10) << random.IntN(28) // The directory grows and shrinks.
			plan.Begin(now)
			plan.SetLeft((steps - plan.OffsetIn(shard)) * stepBytes)
			plan.Enter(shard)

			for plan.At().Offset < steps && random.IntN(100) > 0 {
				at := plan.At().Offset
				waited := time.Duration(now-verifiedAt[at]) * time.Millisecond
				if age := plan.Status(now, period).AgeSeconds; waited > period || waited.Seconds() > age+1e-3 {
					t.Fatalf("seed %d: step %d has waited %v of a period of %v, and reports %v s", seed, at, waited, period, age)
				}
				verifiedAt[at] = now
				plan.Verified(at+1, stepBytes)
				now += max(plan.TimeFor(stepBytes, now, period), 0).Milliseconds()
			}
			if plan.At().Offset == steps {
				plan.End()
				continue
			}

			// The broker restarts.
			at := plan.At()
			if err := plan.Save(); err != nil {
				t.Fatal(err)
			}
			plan = New(disk, "/", now)
			plan.Load()
			if plan.At() != at || plan.UntilDue(now, period) != 0 {
				t.Fatalf("seed %d: the pass was at %v, and resumes at %v in %v", seed, at, plan.At(), plan.UntilDue(now, period))
			}
		}
	}
}

func TestSavedForm(t *testing.T) {
	disk := disktest.New(1)
	plan := New(disk, "/", 5)
	plan.Begin(7)
	plan.Enter("a")
	plan.Verified(3, 100)
	plan.SetDamagedTables([]string{"index/1.sst"})
	damage := []Damage{{Place: Place{Shard: "b", Offset: 1}, End: 2}}
	plan.SetDamage(damage)
	if err := plan.Save(); err != nil || plan.Unsaved() {
		t.Fatalf("unsaved %t: %v", plan.Unsaved(), err)
	}

	const want = `{"version":1,"verified_since":5,"began":7,"passes":0,"running":true,"bytes":100,"at":{"shard":"a","offset":3},` +
		`"damage":[{"shard":"b","offset":1,"end":2}],"damaged_tables":["index/1.sst"]}` + "\n"
	if got, _ := ondisk.ReadFile(disk, plan.Path(), stateBytesMax); string(got) != want {
		t.Errorf("the file is %s", got)
	}
	if got := New(disk, "/", 9).Load(); !slices.Equal(got, damage) {
		t.Errorf("the loaded damage is %v", got)
	}
	if HadDamage(disk, "/", "a") || !HadDamage(disk, "/", "b") {
		t.Error("HadDamage does not name the damaged shard alone")
	}
}
