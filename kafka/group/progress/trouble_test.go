package progress

import (
	"math"
	"runtime"
	"strings"
	"testing"

	"millrace/engine/model"
)

var prompt = testMember{read: 1e4, every: 5}

func TestOneStuckPartitionOfTwelve(t *testing.T) {
	f := func(members int, recommits bool, within int) {
		t.Helper()
		w := newWorld(t, 12, 25)
		w.join(members, testMember{read: 1e4, every: 5, recommits: recommits})
		w.logs[7].poison = 1500
		w.calm(60)
		r := w.troubled(within, Stuck, "stuck in t:7, at offset 1500", "More members do not help")
		if r.Partitions[1].Verdict != Current || r.Member == nil {
			t.Errorf("the next worst is %+v, and the member %v", r.Partitions[1], r.Member)
		}
		if troubled, all := len(OfTroubled.Select(&r)), len(OfAll.Select(&r)); troubled != 1 || all != 12 {
			t.Errorf("%d partitions are selected as troubled, and %d in all", troubled, all)
		}
		w.stays(7200, Stuck)
		wantNear(t, "the time behind", w.report().BehindSeconds, w.now-began-60, 0.01)

		w.logs[7].poison = int64(w.logs[7].end) + 2500 // The wait is not taken for the consumer's habit.
		w.join(members, testMember{read: 1e6, every: 5, recommits: recommits})
		w.run(10)
		w.calm(80)
		w.troubled(within+20, Stuck)
	}
	f(1, false, 35)
	f(12, true, 35)
	f(12, false, 95)
}

func TestStuckOffsetStaysWhenRetentionPassesIt(t *testing.T) {
	w := newWorld(t, 1, 10)
	w.rules.RetentionSeconds, w.rules.SegmentSeconds = 60, 5
	w.join(1, testMember{read: 1e4, every: 5, buffers: true})
	w.logs[0].poison = 300
	w.run(300)
	r := w.troubled(1, Stuck, "at offset 300", "Retention has passed its committed offset 300")

	longer := Status{Verdict: Stuck, Trouble: true, BehindSeconds: new(1e6)}
	if Compare(&r.Status, &longer) >= 0 {
		t.Errorf("%+v comes after a group that has lost nothing", r.Status)
	}
}

func TestPoisonAsFirstRecord(t *testing.T) {
	w := newWorld(t, 3, 25)
	w.logs[1].poison = 0
	w.join(1, prompt)
	w.troubled(40, Stuck, "t:1")
}

func TestConsumerThatCrashesAtOnce(t *testing.T) {
	w := newWorld(t, 1, 10)
	w.join(1, prompt)
	w.calm(20)
	w.join(0, prompt)
	for range attemptsMin {
		w.calm(20)
		w.Epoch += 2 // It has come and gone between two rounds.
	}
	w.troubled(1, Stuck, "keep starting and stopping")
	w.run(memory)
	w.stays(10, NoMember)
}

func TestHungMemberThatLeavesStaysStuck(t *testing.T) {
	w := newWorld(t, 2, 10)
	w.join(1, prompt)
	w.calm(20)
	w.members[0].dead = true
	w.troubled(95, Stuck)
	w.join(0, prompt)
	w.stays(600, Stuck)
	w.reset(int64(w.logs[0].end))
	w.calm(60)
}

func TestMemberThatReadsInALoop(t *testing.T) {
	w := newWorld(t, 1, 0)
	w.fill(40)
	w.join(1, testMember{read: 5, every: 1})
	for range attemptsMin {
		w.calm(10)
		w.reset(4)
	}
	w.troubled(1, Stuck, "does not get beyond offset 40")
	w.fill(10)
	w.run(10)
	w.stays(100, Current)

	// Commits that overtake each other go back too, but then further.
	w.logs[0].write = 4
	for range 10 {
		w.calm(10)
		w.reset(w.logs[0].committed - 10)
	}
}

func TestSubscribedTopicWithoutAMember(t *testing.T) {
	w := newWorld(t, 1, 10)
	w.reset(0)
	w.join(1, testMember{dead: true})
	w.unassigned = true
	w.troubled(95, NoMember, "subscribe to that topic")
}

func TestPartitionThatNobodyWasEverGiven(t *testing.T) {
	w := newWorld(t, 2, 10)
	w.fill(100)
	w.logs[1].unassigned, w.logs[1].write = true, 0
	w.join(1, prompt)
	w.run(2)
	w.stays(60, NoMember)
	w.troubled(35, NoMember, "no member for t:1")

	// Its first member begins at the end, and has nothing to commit.
	w.logs[1].unassigned, w.logs[1].poison = false, 0
	w.Epoch++
	w.calm(200)
}

func TestConsumersThatHaveStopped(t *testing.T) {
	f := func(retention, warning float64) {
		t.Helper()
		w := newWorld(t, 1, 0.5)
		w.rules.RetentionSeconds, w.rules.SegmentSeconds = retention, retention/50
		w.join(1, prompt)
		w.calm(30)
		w.join(0, prompt)
		r := w.troubled(int(retention), NoMember, "Start its consumers", "raise the topic's retention")
		wantNear(t, "the warning", r.ExpiresInSeconds, warning, 0.05)

		l := w.logs[0]
		for l.write = 0; l.start < int64(l.end) && (l.start == 0 || retention < abandonedAfter); {
			w.step()
		}
		for range 2 {
			r = w.troubled(3, Skipped, "has no member, and has lost records")
			if r.Skipped != l.start-l.committed || (r.BehindSeconds != nil && *r.BehindSeconds == 0) {
				t.Errorf("%d records were lost, but the report is %+v", l.start-l.committed, r)
			}
			w.h = NewHistory()
		}
	}
	f(300, 150)
	f(3600, 720)
	f(2*24*3600, expiryHorizon)
}

func TestOffsetThatExpiresBeforeTheRecords(t *testing.T) {
	stopped := func(write float64) *world {
		w := newWorld(t, 1, write)
		w.OffsetRetention = 5000
		w.rules.RetentionSeconds, w.rules.SegmentSeconds = 5000, 5000 // As by default, all three are equal.
		w.join(1, prompt)
		w.calm(30)
		w.join(0, prompt)
		w.EmptiedAt = w.now
		return w
	}

	w := stopped(1)
	w.calm(3990)
	for range 2 {
		w.troubled(20, NoMember, "its offset expires at", "auto.offset.reset", "Start its consumers")
		w.h = NewHistory()
	}

	w = stopped(1)
	w.MaySkip = true
	w.calm(5000)

	w = stopped(0)
	w.reset(0)
	w.calm(5000)
}

func TestGroupThatMaySkip(t *testing.T) {
	w := newWorld(t, 1, 10)
	w.MaySkip = true
	w.rules.RetentionSeconds, w.rules.SegmentSeconds = 300, 20
	w.join(1, prompt)
	w.calm(30)
	w.join(0, prompt)
	w.calm(600)
	w.join(1, prompt)
	w.calm(60)
	if r := w.report(); r.Skipped == 0 {
		t.Errorf("the loss is not shown: the group %s", r.Summary)
	}
}

func TestOffsetBeyondTheEnd(t *testing.T) {
	for members := range 2 {
		w := newWorld(t, 1, 0)
		w.fill(280)
		w.join(members, testMember{dead: true})
		w.reset(5000)
		w.troubled(2, Stuck, "offset 5000 in t:0, where the log ends at 280", "reset the group")
		w.reset(280)
		w.calm(100)
	}
}

func TestRequestThatDeletesUnreadRecordsIsNamed(t *testing.T) {
	w := newWorld(t, 1, 0)
	w.fill(1000)
	w.join(1, testMember{read: 1, every: 5})
	w.calm(20)
	w.logs[0].start, w.logs[0].deletedTo = 900, 900
	if r := w.troubled(10, Skipped, "delete-records"); strings.Contains(r.Advice, "retention") {
		t.Error(r.Advice)
	}
}

func TestRepeatedFetchesAreNamed(t *testing.T) {
	w := newWorld(t, 1, 100)
	w.join(1, testMember{read: 25, every: 5, refetches: 10_000})
	w.run(30)
	if r := w.troubled(1, FallingBehind, "about 400 times as many"); r.Cause != Refetches || strings.Contains(r.Advice, "members") {
		t.Errorf("the cause is %q: %s", r.Cause, r.Advice)
	}
}

func TestDamageIsNotBlamedOnTheConsumer(t *testing.T) {
	w := newWorld(t, 1, 10)
	w.logs[0].poison = 200
	w.join(1, prompt)
	w.calm(20)
	for range 100 {
		w.logs[0].failedReads++
		w.step()
	}
	w.troubled(1, Stuck, "fails to read", "cluster status")
}

func TestNewCoordinatorFindsALongStuckConsumer(t *testing.T) {
	w := newWorld(t, 1, 10)
	w.logs[0].poison = 200
	w.join(1, prompt)
	w.run(1200)
	w.h = NewHistory()
	w.troubled(95, Stuck)
}

func TestSinkThatHangs(t *testing.T) {
	w := newWorld(t, 1, 10)
	w.join(1, testMember{read: 1e4, every: 300})
	w.calm(1000)
	w.members[0].dead = true
	w.troubled(waitMax, Stuck)
}

func TestSelfAssignedConsumerThatKeepsCommittingOneOffset(t *testing.T) {
	w := newWorld(t, 2, 10)
	w.selfAssigned = true
	w.logs[1].poison = 500
	w.join(1, testMember{read: 1e4, every: 5, recommits: true})
	w.troubled(100, Stuck, "t:1")
}

func TestOpenTransactionIsNamed(t *testing.T) {
	w := newWorld(t, 1, 10)
	w.logs[0].open = 200
	w.join(1, prompt)
	w.troubled(120, Stuck, "open transaction")
}

func TestRebalances(t *testing.T) {
	rebalance := func(w *world, seconds func()) {
		w.members[1].dead, w.rebalancing = true, true
		seconds()
		w.rebalancing = false
		w.join(3, prompt)
	}
	w := newWorld(t, 6, 10)
	w.join(3, prompt)
	w.calm(30)
	rebalance(w, func() { w.calm(48) })
	w.stays(1, Unknown) // It is far behind, and has not committed yet.
	w.calm(120)
	rebalance(w, func() { w.troubled(65, Rebalancing, `waits for client "c1" at h`) })
	w.run(6)
	w.calm(200)

	// The group reads for a moment between two rebalances.
	rebalance(w, func() { w.calm(45) })
	w.calm(6)
	rebalance(w, func() { w.troubled(45, Rebalancing) })
}

func TestRejoins(t *testing.T) {
	w := newWorld(t, 1, 10)
	w.join(1, testMember{read: 1, every: 5})
	w.Rejoin = &Rejoin{Count: 2, Left: true, PollSeconds: 300}
	w.troubled(20, Rebalancing, "exceed max.poll.interval.ms (300000)", "max.poll.interval.ms=1200000")
	w.Rejoin.Left = false
	w.troubled(1, Rebalancing, "session.timeout.ms")
}

func TestAdviceOnFallingBehind(t *testing.T) {
	f := func(phrase string, partitions, members int, read float64, change func(*world)) {
		t.Helper()
		w := newWorld(t, partitions, 100)
		w.join(members, testMember{read: read, every: 5})
		change(w)
		w.troubled(200, FallingBehind, phrase)
		w.stays(600, FallingBehind)
	}
	same := func(*world) {}
	f("reads 300 records a second while producers write 600", 6, 1, 300, same)
	f("run 3 instead of 1", 6, 1, 300, same)
	f("run 2 instead of 1", 6, 1, 570, same)
	f("may not be enough", 6, 1, 60, same)
	f("cannot help: each partition has", 6, 8, 50, same)
	f("can hardly help", 6, 2, 500, func(w *world) { w.logs[0].write = 1000 })
	f(`Look at client "c1"`, 6, 3, 500, func(w *world) { w.members[1].read = 100 })
	f("run 3 instead of 1", 6, 1, 300, func(w *world) { w.members[0].fetch = 10_000 })
	f("Spread its partitions", 6, 1, 300, func(w *world) { w.selfAssigned, w.Epoch = true, 0 })
	f("they share each partition", 1, 1, 50, func(w *world) { w.Share = true })
}

func TestPredictedLoss(t *testing.T) {
	f := func(name string, read float64, rules Log) {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 1, 100)
			w.rules = rules
			w.join(1, prompt)
			w.calm(1000)
			w.members[0].read = read
			w.run(150)
			predicted, from := w.report().ExpiresInSeconds, w.now
			for l := w.logs[0]; l.missedTo == 0; {
				w.step()
			}
			wantNear(t, "the time until the loss", predicted, w.now-from, 0.1)

			lost := w.logs[0].missedTo - w.logs[0].missedFrom
			w.run(5)
			if r := w.report(); r.Skipped != lost || r.Verdict != Skipped {
				t.Errorf("%d records were lost, but the group %s", lost, r.Summary)
			}
		})
	}
	byTime := Log{RetentionSeconds: 600, RetentionBytes: -1, SegmentSeconds: 60, SegmentBytes: 1 << 30, CheckSeconds: 5}
	bySize := Log{RetentionSeconds: -1, RetentionBytes: 6e6, SegmentSeconds: 1e6, SegmentBytes: 1e6, CheckSeconds: 300}
	f("stuck by time", 1e-9, byTime)
	f("stuck by size", 1e-9, bySize)
	f("slow by time", 50, byTime)
	f("slow by size", 30, bySize)
	f("very slow", 5, byTime)
}

func TestLossIsPredictedFromCompressedSizes(t *testing.T) {
	// Records of 100 bytes take 10 in the end, and 100 arrive each second. The oldest ones arrived five times as large.
	l := Log{RetentionSeconds: -1, RetentionBytes: 2e6, SegmentSeconds: 1e6, SegmentBytes: 2e5, CheckSeconds: 1,
		Segments: []Segment{
			{Base: 0, End: 15_000, Bytes: 1.5e5, Fraction: 0.02},
			{Base: 15_000, End: 20_000, Bytes: 5e4, Fraction: 0.1},
			{Base: 20_000, End: 22_000, Bytes: 2e5, Pending: true},
			{Base: 22_000, End: 23_000, Bytes: 1e5, Pending: true},
		}}
	l.Shrink()
	wantNear(t, "the time until the loss", new(l.Expiry(0, 0, 100)), 1920, 0.01)
}

func TestRecordsDeletedDuringAnOutage(t *testing.T) {
	w := newWorld(t, 1, 100)
	w.rules.RetentionSeconds, w.rules.SegmentSeconds = 100, 20
	w.join(1, prompt)
	w.calm(50)
	w.join(0, prompt)
	w.run(300)

	// This client compares its offset with the log start, and so is never refused.
	l := w.logs[0]
	lost := l.start - l.committed
	l.bookmark = float64(l.start)
	w.join(1, prompt)
	if r := w.troubled(6, Skipped); r.Skipped != lost {
		t.Errorf("%d records were lost, but the group %s", lost, r.Summary)
	}
	w.run(memory + 1)
	w.stays(10, Current)
}

func TestRecordsDeletedUnderAStuckConsumer(t *testing.T) {
	w := newWorld(t, 1, 100)
	w.rules.RetentionSeconds = 200
	w.join(1, prompt)
	w.calm(50)
	w.members[0].dead = true
	w.run(10)
	w.logs[0].write = 0
	w.run(100)
	w.stays(90, Stuck)
	w.run(20)
	w.stays(200, Skipped)
	if r := w.report(); r.Skipped != 1000 {
		t.Errorf("1000 records were lost, but the group %s", r.Summary)
	}
}

func TestReportLeavesOutHiddenTopics(t *testing.T) {
	w := newWorld(t, 1, 100)
	w.join(1, testMember{read: 10, every: 5})
	w.troubled(60, FallingBehind)
	if r, _ := w.h.Report("g", true /* detailed */, func(string) bool { return false }); r.Trouble || r.Lag != nil || len(r.Partitions) > 0 {
		t.Errorf("got %+v", r)
	}
}

func TestAccountedBytesAreNearTheHeap(t *testing.T) {
	heap := func() float64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return float64(stats.HeapAlloc)
	}
	f := func(groupsPerTopic, bytesMax int) {
		t.Helper()
		before, h, accounted := heap(), NewHistory(), 0
		for round := range 2 * arrivalsMax {
			for g := range 1000 {
				o := Observation{ID: string(rune(g))}
				for p := range 10 {
					o.Commits = append(o.Commits, Commit{ID: idOf(g/groupsPerTopic*10 + p)})
				}
				h.Observe(&o, bytesMax, func(model.ShardID) string { return "t" })
			}
			accounted = h.bytes
			if bookmarks, omitted := h.Size(); bookmarks+omitted != 10_000 {
				t.Fatalf("of 10000 bookmarks, %d are counted as observed and %d as omitted", bookmarks, omitted)
			}
			var answers []Answer
			for _, q := range h.Questions() {
				answers = append(answers, Answer{Known: true, End: int64(round), Findings: make([]Finding, len(q.Probes))})
			}
			h.Judge(float64(began+round), answers)
		}
		if used := heap() - before; accounted > bytesMax || used > float64(accounted) || used < 0.6*float64(accounted) {
			t.Errorf("%d bytes are accounted, and %.0f are used", accounted, used)
		}
		runtime.KeepAlive(h)
	}
	f(1, math.MaxInt)
	f(100, math.MaxInt)
	f(1, 2<<20)
}

func TestOverdueGroupShowsNoReading(t *testing.T) {
	w := newWorld(t, 1, 100)
	w.join(1, prompt)
	w.calm(60)
	w.logs[0].poison = int64(w.logs[0].end)
	for range 90 {
		w.run(1)
		if r := w.report(); r.Cause == Overdue {
			wantNear(t, "the growth of the lag", r.LagRate, 100, 0.05)
			return
		}
	}
	t.Error("the commit never became overdue")
}

func TestRefusedCommitsOfASecondProgram(t *testing.T) {
	for _, every := range []int{1, 60, 600} {
		w := newWorld(t, 2, 10)
		w.join(1, prompt)
		w.calm(30)
		refuse := func() {
			w.Outsiders = Outsiders{Refused: 1, Client: Member{ClientID: "flink", Host: "/10.0.0.7"}}
			w.step()
			w.Outsiders = Outsiders{}
		}
		for range refusalsMin - 1 {
			refuse()
			w.stays(every-1, Current)
		}
		for range 5 {
			refuse()
			w.stays(every-1, Stuck)
		}
		w.troubled(1, Stuck, `refuses the commits of client "flink" at 10.0.0.7, 7 so far`, "group.id")

		w.run(max(patience, 2*every) + 1)
		w.stays(10, Current)
	}
}
