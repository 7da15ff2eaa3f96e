package forecast

import (
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"testing"
)

func wantWithinAFifth(t *testing.T, what string, got, want float64) {
	t.Helper()
	t.Logf("%s: %.4g, really %.4g (%+.0f%%)", what, got, want, 100*(got/want-1))
	if math.Abs(got-want) > want/5 {
		t.Errorf("%s is %.4g, but really %.4g", what, got, want)
	}
}

func stepUp(at, factor float64, rate func(float64) float64) func(float64) float64 {
	return during(at, math.Inf(1), factor, rate)
}

func during(from, to, factor float64, rate func(float64) float64) func(float64) float64 {
	return func(now float64) float64 {
		if now >= from && now < to {
			return factor * rate(now)
		}
		return rate(now)
	}
}

// nightly writes all of a day's records in one hour, which begins up to an hour earlier or later.
func nightly(perDay float64) func(float64) float64 {
	return func(now float64) float64 {
		begins := 3*hour + float64(int(now/day)*7%5-2)*hour/2
		if at := math.Mod(now, day); at >= begins && at < begins+hour {
			return perDay / hour
		}
		return 0
	}
}

func limitedTo(bytes int64) Policy {
	p := kept(-1)
	p.RetentionBytes = bytes
	p.LimitsBytes = true
	p.RollBytes = min(p.RollBytes, bytes/10)
	return p
}

// patterns are loads that level off. Each has had its last change one day before ready.
var patterns = []struct {
	name  string
	ready float64
	add   func(w *world) *worldTopic
}{
	{"even", day, func(w *world) *worldTopic { return w.add("a", 4, kept(7*day), even(20*gb)) }},
	{"daily cycle", day, func(w *world) *worldTopic { return w.add("a", 4, kept(7*day), cycling(20*gb)) }},
	{"retention of a day", day, func(w *world) *worldTopic { return w.add("a", 4, kept(day), cycling(50*gb)) }},
	{"retention of hours", day, func(w *world) *worldTopic { return w.add("a", 4, kept(6*hour), cycling(200*gb)) }},
	{"slow, with segments of a week", day, func(w *world) *worldTopic { return w.add("a", 12, kept(7*day), cycling(100*mb)) }},
	{"nightly batch", day, func(w *world) *worldTopic { return w.add("a", 4, kept(7*day), nightly(20*gb)) }},
	{"compressed", day, func(w *world) *worldTopic {
		t := w.add("a", 4, kept(3*day), cycling(50*gb))
		t.ratio = 0.1
		return t
	}},
	{"compacted and compressed", 2 * day, func(w *world) *worldTopic {
		t := w.add("a", 4, compacted(), cycling(100*gb))
		t.live = func(float64) float64 { return 8 * gb }
		t.ratio = 0.3
		return t
	}},
	{"limit of bytes", day, func(w *world) *worldTopic { return w.add("a", 4, limitedTo(10*gb), cycling(20*gb)) }},
	{"limit below a segment", day, func(w *world) *worldTopic { return w.add("a", 4, limitedTo(100*mb), cycling(gb)) }},
	{"limit of bytes, and one busy partition", day, func(w *world) *worldTopic {
		t := w.add("a", 6, limitedTo(10*gb), cycling(20*gb))
		for i, l := range t.logs {
			l.weight = float64(max(1-i, 0))
		}
		return t
	}},
	{"compacted", 2 * day, func(w *world) *worldTopic {
		t := w.add("a", 4, compacted(), cycling(100*gb))
		t.live = func(float64) float64 { return 8 * gb }
		return t
	}},
}

func TestLevelIsWithinAFifthAfterOneCycle(t *testing.T) {
	for _, p := range patterns {
		t.Run(p.name, func(t *testing.T) {
			w := newWorld(1000 * gb)
			topic := p.add(w)
			w.run(p.ready+10*minute, nil)
			r := w.report()
			if r.Topics["a"].Trend != Levels || r.Disks[0].Trend != Levels {
				t.Fatalf("the topic has %+v, and the disk %+v", r.Topics["a"], r.Disks[0])
			}

			peak := w.peak(16*day, topic.size)
			wantWithinAFifth(t, "the topic's level", float64(r.Topics["a"].LevelBytes), peak)
			wantWithinAFifth(t, "the disk's level", r.Disks[0].LevelFraction, peak/w.total)
		})
	}
}

// The records of a slow log stay plain for hours, until they fill a chunk.
func TestLevelIsThePeakOfDu(t *testing.T) {
	w := newWorld(gb)
	policy := kept(3 * day)
	policy.SegmentAge = day
	topic := w.add("a", 1, policy, even(2*mb))
	topic.ratio = 0.1
	topic.chunk = mb
	w.run(2*day, nil)
	for range 3 {
		r := w.report()
		peak := w.peak(5*day, topic.du)
		wantWithinAFifth(t, "the topic's level", float64(r.Topics["a"].LevelBytes), peak)
		wantWithinAFifth(t, "the disk's level", r.Disks[0].LevelFraction, peak/w.total)
	}
}

func TestFinishedBurstIsNotExtrapolated(t *testing.T) {
	for _, trickle := range []float64{0, 100} {
		for _, at := range []float64{5, 10 * minute} {
			w := newWorld(100 * mb)
			w.step = SampleSeconds
			w.add("loaded", 1, kept(7*day), func(now float64) float64 { return trickle + onlyIn(at, at+10, 4*mb)(now) })
			w.run(at+35, nil)
			w.run(3*hour, func() {
				if r := w.report(); r.Disks[0].Trend != Unknown || r.Topics["loaded"].Trend != Unknown {
					t.Fatalf("%.0f s after a load at %.0f s, beside %.0f B/s: %s", w.now-at, at, trickle, r.Disks[0].Outlook())
				}
			})
		}
	}
}

// plainFor is kept for records of which no compression is awaited.
func plainFor(age float64) Policy {
	p := kept(age)
	p.CompressAfter = 0
	return p
}

func onlyIn(from, to, rate float64) func(float64) float64 {
	return func(now float64) float64 {
		if now >= from && now < to {
			return rate
		}
		return 0
	}
}

func TestFinishedBurstIsNotBlamedForAnotherLoad(t *testing.T) {
	w := newWorld(100 * mb)
	w.step = SampleSeconds
	w.add("loaded", 1, plainFor(7*day), onlyIn(5, 10, 8*mb))
	w.add("steady", 1, plainFor(7*day), even(0.1*mb*day))
	w.run(2*minute, nil)

	d := w.disk()
	if len(d.Fillers) != 1 || d.Fillers[0].Topic != "steady" {
		t.Errorf("the fillers are %+v", d.Fillers)
	}
	wantWithinAFifth(t, "the time to full", d.FullInSeconds, w.untilFull())
}

func TestRepeatedBurstIsExtrapolated(t *testing.T) {
	for _, period := range []float64{minute, 10 * minute, 3 * hour, day} {
		w := newWorld(1200 * mb)
		w.step = period / 12
		w.add("loads", 1, plainFor(-1), func(now float64) float64 { return onlyIn(0, w.step, 100*mb/w.step)(math.Mod(now, period)) })
		w.run(2*period+w.step, nil) // The first load precedes the history.
		w.run(8*period, func() {
			if d := w.disk(); d.Trend != Grows {
				t.Fatalf("after %.1f periods of %.0f s: %s", w.now/period, period, d.Outlook())
			}
		})
	}
}

func TestLoadThatAFullDiskRefusesHasNotFinished(t *testing.T) {
	w := newWorld(100 * mb)
	w.step = SampleSeconds
	w.add("flood", 1, kept(-1), onlyIn(0, 30, 4*mb))
	w.run(5*minute, nil)
	if r := w.report(); r.Disks[0].Trend != Full || r.Topics["flood"].Trend != Grows {
		t.Errorf("the disk has %+v, and the topic %+v", r.Disks[0], r.Topics["flood"])
	}
}

func TestPreallocatedSpaceIsShownAndRanked(t *testing.T) {
	a := Topic{Sizes: Sizes{DiskBytes: 36 * mb, ArrivedBytes: 36 * mb, PreallocatedBytes: 26 * mb, PendingBytes: 36 * mb}}
	b := Topic{Sizes: Sizes{DiskBytes: 40 * mb, ArrivedBytes: 40 * mb}}
	if CompareTopics("disk", &a, &b) >= 0 {
		t.Error("40 MB rank before 62 MB")
	}
	for got, want := range map[string]string{
		a.Usage():       "62.0 MB of disk: 36.0 MB of records, and 26.0 MB preallocated",
		b.Usage():       "40.0 MB of disk",
		a.Compression(): "36.0 MB are still too young for compression at rest",
		b.Compression(): "",
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestLevelFollowsAStepAndForgetsABackfill(t *testing.T) {
	for name, rate := range map[string]func(float64) float64{
		"step up":   stepUp(3*day, 3, cycling(10*gb)),
		"step down": stepUp(3*day, 0.3, cycling(30*gb)),
		"backfill":  during(3*day-3*hour, 3*day, 20, cycling(10*gb)),
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(1000 * gb)
			topic := w.add("a", 4, kept(7*day), rate)
			w.run(4*day+10*minute, nil)
			level := w.report().Topics["a"].LevelBytes
			w.run(8*day, nil)
			wantWithinAFifth(t, "the level", float64(level), w.peak(3*day, topic.size))
		})
	}
}

// The same records arrive four times smaller, and take the same space in the end. The disk is just large enough for them.
func TestLevelStaysWhenBatchesAreKept(t *testing.T) {
	f := func(name string, retention, settles float64, byProducers bool) {
		t.Run(name, func(t *testing.T) {
			w := newWorld(1000 * gb)
			topic := w.add("a", 4, kept(retention), even(200*gb))
			topic.ratio = 0.05
			level := w.peak(8*day, topic.size)
			w.total = level / 0.85

			topic.keepBatches(4)
			if byProducers {
				topic.form = 0
			}
			w.run(settles, func() {
				if d := w.disk(); d.Filling() {
					t.Fatalf("on day %.2f: %s", w.now/day, d.Outlook())
				}
			})
			for range 3 {
				wantWithinAFifth(t, "the level", float64(w.report().Topics["a"].LevelBytes), w.peak(day, topic.size))
			}
		})
	}
	f("by compression.type", 7*day, day, false)
	f("by compression.type, with a retention of hours", 6*hour, 6*hour, false)
	f("by the producers", 7*day, hour, true)
}

// The disk is just large enough: its records reach 85 %. The node restarts at another hour on each day of the second run of weeks.
func TestSteadyClusterNeverAlerts(t *testing.T) {
	for _, p := range patterns {
		t.Run(p.name, func(t *testing.T) {
			trial := newWorld(1000 * gb)
			p.add(trial)
			w := newWorld(trial.peak(16*day, trial.used) / 0.85)
			p.add(w)
			w.run(p.ready, nil)

			steps := 0
			quiet := func() {
				if steps++; steps%5 > 0 {
					return
				}
				if d := w.disk(); d.Filling() {
					t.Fatalf("on day %.2f, at %.0f%%: %s", w.now/day, 100*w.used()/w.total, d.Outlook())
				}
			}
			w.run(14*day, quiet)
			for range 8 {
				w.tracker = Tracker{}
				w.run(27*hour, quiet)
			}
		})
	}
}

func TestYoungTopicThatWillLevelOffRaisesNoAlarm(t *testing.T) {
	w := newWorld(100 * gb) // Uncompressed or without retention, the topic would fill it in five hours.
	w.step = 30
	w.add("a", 4, kept(day), even(500*gb)).ratio = 0.1
	w.run(30*hour, func() {
		if d := w.disk(); d.Trend == Grows {
			t.Fatalf("after %.0f s: %s", w.now, d.Outlook())
		}
	})
}

// Five minutes of the flood, which lie between two checks and before compression, would fill the disk.
func TestFloodStaysWithinALimitOfBytes(t *testing.T) {
	for _, ratio := range []float64{1, 0.1} {
		w := newWorld(2 * gb)
		w.step = SampleSeconds
		topic := w.add("a", 1, limitedTo(gb), stepUp(10*minute, 100, even(0.1*mb*day)))
		topic.ratio = ratio
		w.run(40*minute, func() {
			if d := w.disk(); d.Trend == Grows {
				t.Fatalf("after %.0f s with a ratio of %v: %s", w.now, ratio, d.Outlook())
			}
		})
		wantWithinAFifth(t, "the level", float64(w.report().Topics["a"].LevelBytes), w.peak(10*minute, topic.size))
	}
}

// The alert needs a minute more than the forecast, and a scrape and an evaluation at Prometheus's default of a minute each.
// A new topic also gets five minutes to show how well it compresses.
func TestWarningLeavesTimeToAct(t *testing.T) {
	const alertDelay = 3 * minute
	for _, fillsIn := range []float64{day, 2 * hour, 20 * minute} {
		for _, history := range []float64{0, 2 * day} {
			w := newWorld(100 * gb)
			w.add("steady", 4, kept(hour), even(10*gb))
			w.run(history, nil)
			w.add("new", 4, kept(-1), even((w.total-w.used())*day/fillsIn))
			w.step = min(fillsIn/240, 2*minute)

			_, left := warning(t, w)
			t.Logf("a disk that fills in %.0f s, after %.0f s of history, is warned of %.0f s before", fillsIn, history, left-alertDelay)
			if left-alertDelay < fillsIn/2 {
				t.Error("that is too late")
			}
		}
	}
}

func TestTimeToFullIsWithinAFifthAfterOneCycle(t *testing.T) {
	f := func(name string, total, ready float64, add func(w *world)) {
		t.Run(name, func(t *testing.T) {
			w := newWorld(total)
			add(w)
			w.run(ready+10*minute, nil)
			d := w.disk()
			wantWithinAFifth(t, "the time to full", d.FullInSeconds, w.untilFull())
		})
	}
	f("daily cycle", 100*gb, day, func(w *world) { w.add("a", 4, kept(7*day), cycling(20*gb)) })
	f("within the next cycle", 30*gb, day, func(w *world) { w.add("a", 4, kept(7*day), cycling(20*gb)) })
	f("compressed", 50*gb, day, func(w *world) { w.add("a", 4, kept(-1), cycling(50*gb)).ratio = 0.1 })
	f("step", 150*gb, 10*day, func(w *world) { w.add("a", 4, kept(7*day), stepUp(9*day, 3, cycling(10*gb))) })
	f("after a backfill", 150*gb, 3*day, func(w *world) { w.add("a", 4, kept(-1), during(2*day-3*hour, 2*day, 20, cycling(10*gb))) })
	f("beside a steady topic", 120*gb, 9*day, func(w *world) {
		w.add("a", 4, kept(7*day), cycling(10*gb))
		w.add("b", 2, kept(-1), even(2*gb))
	})
	f("compacted, with new keys", 200*gb, 3*day, func(w *world) {
		w.add("a", 16, compacted(), cycling(200*gb)).live = func(written float64) float64 { return 10*gb + written/25 }
	})
	f("compacted, with only new keys", 200*gb, 2*day, func(w *world) {
		w.add("a", 4, compacted(), cycling(20*gb)).live = func(written float64) float64 { return written }
	})
}

// warning runs until the disk counts as filling, and returns it with the time that was really left.
func warning(t *testing.T, w *world) (*Disk, float64) {
	t.Helper()
	for ; w.now < 100*day; w.tick() {
		if d := w.disk(); d.Filling() {
			return d, w.untilFull()
		}
	}
	t.Fatal("the disk never counts as filling")
	return nil, 0
}

func TestWarningComesADayBeforeAndNamesTheTopic(t *testing.T) {
	w := newWorld(100 * gb)
	w.add("steady", 4, kept(2*day), cycling(20*gb))
	w.add("endless", 2, kept(-1), cycling(10*gb))
	d, left := warning(t, w)
	wantWithinAFifth(t, "the warning's lead", WarningSeconds, left)
	if len(d.Fillers) == 0 || d.Fillers[0].Topic != "endless" || !strings.Contains(d.Blame(), "endless") {
		t.Errorf("the fillers are %+v", d.Fillers)
	}
}

func TestFloodIsForeseenLongBeforeACycleHasPassed(t *testing.T) {
	for _, factor := range []float64{10, 300} {
		w := newWorld(100 * gb)
		w.add("a", 4, kept(7*day), stepUp(9*day, factor, even(10*gb)))
		w.run(9*day, nil)
		w.step = SampleSeconds * 4
		d, left := warning(t, w)
		wantWithinAFifth(t, fmt.Sprint("the time to full at ", factor, " times the rate"), d.FullInSeconds, left)
		if flood := w.now - 9*day; left < flood*3/4 {
			t.Errorf("a flood of %.0f s is seen only %.0f s before its end", flood, left)
		}
	}
}

func TestDiskThatFillsBetweenTwoChecksIsAdvisedALimitOfBytes(t *testing.T) {
	w := newWorld(10 * gb)
	w.step = 1
	topic := w.add("flood", 4, kept(day), even(40*mb*day))
	w.run(3*minute, nil)

	d := w.disk()
	if d.FitSeconds != 0 || d.FitBytes == 0 || !d.Fillers[0].Shorten {
		t.Fatalf("the advice is %+v", d)
	}
	topic.policy.RetentionBytes, topic.policy.RollBytes, topic.policy.LimitsBytes = d.FitBytes, d.FitBytes/10, true
	if used := w.peak(20*minute, w.used) / w.total; used > 1 {
		t.Errorf("the disk reaches %.2f with the advice", used)
	}
}

func TestNoRetentionIsAdvisedThatWouldFreeNothing(t *testing.T) {
	w := newWorld(150 * mb)
	w.step = 1
	topic := w.add("flood", 1, kept(7*day), even(mb*day))
	w.run(110, nil)
	topic.policy.RetentionBytes, topic.policy.RollBytes, topic.policy.LimitsBytes = 60*mb, 6*mb, true
	w.run(10, nil)

	// The one large segment stays until 60 MB follow it, for which there is no room.
	if d := w.disk(); !d.Filling() || d.FitSeconds != 0 || d.FitBytes == 0 || d.FitBytes > 25*mb || !d.Fillers[0].Shorten {
		t.Errorf("the advice is %+v", d)
	}
}

func TestFittingRetentionFitsAndALongerOneDoesNot(t *testing.T) {
	peak := func(longer bool) float64 {
		w := newWorld(100 * gb)
		w.add("steady", 4, kept(day), cycling(20*gb))
		topic := w.add("long", 2, kept(30*day), cycling(10*gb))
		for !w.disk().Filling() {
			w.run(hour, nil)
		}

		d := w.disk()
		if d.FitSeconds == 0 || d.Fillers[0].Topic != "long" || !d.Fillers[0].Shorten {
			t.Fatalf("the advice is %+v", d)
		}
		topic.policy.RetentionAge, topic.policy.SegmentAge = d.FitSeconds, d.Fillers[0].SegmentSeconds
		if longer {
			topic.policy.RetentionAge *= 1.5
		} else if w.run(10*minute, nil); w.disk().Filling() {
			t.Errorf("after the advice was followed: %s", w.disk().Outlook())
		}
		w.run(day, nil)
		return w.peak(10*day, w.used) / w.total
	}
	if fitting, longer := peak(false), peak(true); fitting > 0.9 || longer < 0.9 {
		t.Errorf("the disk reaches %.2f with the advice, and %.2f with half as much again", fitting, longer)
	}
}

func TestShortHistoryGuessesNothing(t *testing.T) {
	w := newWorld(100 * gb)
	w.add("a", 4, kept(7*day), cycling(20*gb))
	w.add("endless", 1, kept(-1), even(gb))
	w.run(2*day, nil)
	w.tracker = Tracker{}
	w.step = SampleSeconds

	f := func(seconds float64, measured bool, endless Trend) {
		t.Helper()
		w.run(seconds, nil)
		r := w.report()
		a, d := r.Topics["a"], r.Disks[0]
		if a.Trend != Unknown || a.LevelBytes != 0 || a.Measured() != measured || (a.Intake > 0) != measured || a.DiskBytes == 0 {
			t.Errorf("the topic has %+v", a)
		}
		if d.Trend != Unknown || !strings.Contains(d.Outlook(), "too short") || r.Topics["endless"].Trend != endless {
			t.Errorf("the disk has %+v, and the topic without retention %+v", d, r.Topics["endless"])
		}
	}
	f(0, false, Unknown)
	f(10, false, Unknown)
	f(hour, true, Grows)
}

func TestSecondsGiveNoGrowthAndNoLevelOfADisk(t *testing.T) {
	w := newWorld(100 * gb)
	w.step = SampleSeconds
	w.add("a", 1, kept(-1), during(30, math.Inf(1), 0, even(gb)))
	w.run(minute, nil)
	if a := w.report().Topics["a"]; a.CoversDay() || a.Growth != 0 {
		t.Errorf("the topic has %+v", a)
	}

	idle := newWorld(100 * gb)
	idle.step = SampleSeconds
	idle.add("a", 1, kept(day), even(0))
	for _, want := range []Trend{Unknown, Levels} {
		idle.run(40*minute, nil)
		if d := idle.report().Disks[0]; d.Trend != want {
			t.Errorf("the disk has %+v, want %s", d, want)
		}
	}
}

func TestFallIsNotScaledToADay(t *testing.T) {
	w := newWorld(100 * gb)
	topic := w.add("a", 1, kept(-1), during(hour, math.Inf(1), 0, even(24*gb)))
	w.run(2*hour, nil)
	w.tracker = Tracker{}
	w.run(2*hour, nil)
	before := topic.size()
	topic.policy = kept(minute)
	w.run(10*minute, nil)
	wantWithinAFifth(t, "the fall", -float64(w.report().Topics["a"].Growth), before)
}

func TestCopiesAreNoInflowAndDeparturesRelieveAtOnce(t *testing.T) {
	w := newWorld(1000 * gb)
	topic := w.add("a", 2, kept(7*day), even(20*gb))
	w.run(2*day, nil)
	before := w.report().Topics["a"]

	arrival := &worldLog{copying: true}
	topic.logs = append(topic.logs, arrival)
	w.run(hour, func() { arrival.append(w.now, gb, &topic.policy) })
	wantWithinAFifth(t, "the intake during a copy", float64(w.report().Topics["a"].Intake), float64(before.Intake))

	topic.logs = topic.logs[:1]
	w.tick()
	wantWithinAFifth(t, "the intake after a move", float64(w.report().Topics["a"].Intake), 20*gb*topic.logs[0].weight)
}

func TestEvictedTopicFillsNoDisk(t *testing.T) {
	w := newWorld(50 * gb)
	topic := w.add("a", 2, kept(7*day), even(20*gb))
	w.run(2*day, nil)
	if !w.disk().Filling() {
		t.Fatalf("without a store: %s", w.disk().Outlook())
	}
	topic.policy.Evicts = true
	if d := w.disk(); d.Trend != Levels {
		t.Errorf("with a store: %s", d.Outlook())
	}
}

func TestCompressionThatDoesNotKeepUpIsSaidBeforeTheDiskFills(t *testing.T) {
	w := newWorld(100 * gb)
	w.add("a", 1, kept(2*day), even(200*gb)).ratio = 0.1
	w.run(3*day, func() {
		if w.disk().CompressionBehind {
			t.Fatalf("compression is behind on day %.2f", w.now/day)
		}
	})

	w.stalled = true
	w.run(40*minute, nil)
	d := w.disk()
	if !d.CompressionBehind || d.WaitingBytes == 0 {
		t.Fatalf("the disk has %+v", d)
	}
	wantWithinAFifth(t, "the time to full", d.FullInSeconds, w.untilFull())
}

func TestCompressionIsBehindIfOnlyTheActiveSegmentGrows(t *testing.T) {
	var tracker Tracker
	var disks []DiskState
	for now := 0.0; now <= 2*lagMax; now += minute {
		plain := int64(mb + now*mb)
		r := Replica{ID: 1, InSync: true, Written: plain, ArrivedBytes: plain, DiskBytes: plain, PendingBytes: plain, WaitingBytes: mb}
		disks = []DiskState{{RoomBytes: 100 * gb, CompressionLag: now, Sets: []ReplicaSet{{Policy: kept(-1), Replicas: []Replica{r}}}}}
		tracker.Observe(now, disks)
	}
	if d := tracker.Report(1, disks).Disks[0]; !d.CompressionBehind {
		t.Errorf("the disk has %+v", d)
	}
}

func TestYoungHistoryDoesNotCountOnStarvedCompression(t *testing.T) {
	w := newWorld(2 * gb)
	w.step = SampleSeconds
	policy := kept(-1)
	policy.CompressAfter, policy.SegmentBytes = 5, 10*mb
	w.add("a", 1, policy, even(500*gb)).ratio = 0.1
	w.run(minute, nil)
	w.stalled = true
	w.run(minute, nil)
	wantWithinAFifth(t, "the time to full", w.disk().FullInSeconds, w.untilFull())
}

func TestHistoryStaysSmall(t *testing.T) {
	var busy, idle history
	for now := 0.0; now < 3*day; now += SampleSeconds {
		busy.add(now, 1000, int64(now))
		idle.add(now, 0, 7)
	}
	if len(busy) > 60 || len(idle) > 2 || busy.span() < historyMax || busy.span() > historyMax+2*hour {
		t.Errorf("a busy history has %d samples over %.0f s, and an idle one %d", len(busy), busy.span(), len(idle))
	}
	wantWithinAFifth(t, "the bytes of the last minute", busy.writtenIn(minute), 1000*minute/SampleSeconds)
}

func TestCombinedTopicIsOnlyAsCertainAsItsLeastCertainNode(t *testing.T) {
	f := func(a, b, want Trend, level int64) {
		t.Helper()
		report := func(trend Trend) *Report {
			sizes := Sizes{DiskBytes: 1, ArrivedBytes: 4}
			return &Report{Topics: map[string]Topic{"a": {Sizes: sizes, Replicas: 1, Trend: trend, LevelBytes: 5}}}
		}
		for range 10 { // The order of the nodes varies.
			got := Combine(map[int32]*Report{1: report(a), 2: report(b)}).Topics["a"]
			if got.Trend != want || got.LevelBytes != level || got.DiskBytes != 2 || got.Replicas != 2 || got.Ratio() != 4 {
				t.Fatalf("%s and %s give %+v", a, b, got)
			}
		}
	}
	f(Levels, Levels, Levels, 10)
	f(Levels, Unknown, Unknown, 0)
	f(Unknown, Grows, Grows, 0)
	f(Levels, Grows, Grows, 0)
}

func TestRoomForALostNode(t *testing.T) {
	f := func(want string, free []int64, partitions ...[]int32) {
		t.Helper()
		reports := map[int32]*Report{}
		for i := range free {
			id := int32(i + 1)
			var set ReplicaSet
			for _, replicas := range partitions {
				for at := range replicas {
					if replicas[at] == id {
						others := append(append([]int32{}, replicas[:at]...), replicas[at+1:]...)
						set.Replicas = append(set.Replicas, Replica{DiskBytes: 10 * gb, Others: others})
					}
				}
			}
			reports[id] = new(Tracker).Report(id, []DiskState{{RoomBytes: free[i] * gb, Sets: []ReplicaSet{set}}})
		}
		if got := DescribeLosses(Combine(reports).Losses); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	f("", []int64{50}, []int32{1})
	f("", []int64{50, 50}, []int32{1}, []int32{2})
	f("the others have room for the replicas of any one", []int64{50, 50, 50}, []int32{1, 2}, []int32{2, 3})
	f("partitions that are on every node need a new one, with room for 10.0 GB", []int64{50, 50, 50}, []int32{1, 2, 3})
	// Node 2 has room, but also has the partition already.
	f("the others lack 1.0 GB for the replicas of node 1; the others lack 1.0 GB for the replicas of node 2",
		[]int64{50, 50, 10}, []int32{1, 2})
}

func TestRedactionLeavesTheSharedReportAlone(t *testing.T) {
	disks := []Disk{{Fillers: []Filler{{Topic: "secret"}, {Topic: "open"}}}}
	text, err := json.Marshal(Redacted(disks, func(topic string) bool { return topic == "open" }))
	if err != nil || strings.Contains(string(text), "secret") || !strings.Contains(string(text), "open") ||
		disks[0].Fillers[0].Topic != "secret" {
		t.Errorf("got %s (%v), and the original is %+v", text, err, disks)
	}
}

// BenchmarkReport has 30,000 busy replicas with a day of history.
func BenchmarkReport(b *testing.B) {
	for _, topics := range []int{300, 30_000} {
		b.Run(fmt.Sprint(topics, " topics"), func(b *testing.B) {
			w := newWorld(1e15)
			w.step = hour
			for i := range topics {
				w.add(fmt.Sprint(i), 30_000/topics, kept(7*day), cycling(30_000/float64(topics)*3*gb))
			}
			w.run(26*hour, nil)
			state := w.state(true)
			for b.Loop() {
				w.tracker.Report(1, state)
			}
		})
	}
}
