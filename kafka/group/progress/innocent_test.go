package progress

import "testing"

func TestQuietTopic(t *testing.T) {
	w := newWorld(t, 3, 0)
	w.fill(100)
	w.join(1, prompt)
	w.calm(10)
	for range 3 {
		w.stays(3600, Current)
		w.fill(1)
	}
}

func TestLagOfMarkers(t *testing.T) {
	w := newWorld(t, 1, 10)
	w.logs[0].markers = 100
	w.join(1, testMember{read: 100, every: 5, recommits: true})
	w.calm(20)
	w.stays(600, Current)
	if r := w.report(); *r.Lag < 6000 || *r.BehindSeconds != 0 {
		t.Errorf("the lag is %d records and %v s", *r.Lag, *r.BehindSeconds)
	}
}

func TestSinkThatCommitsSeldom(t *testing.T) {
	for _, write := range []float64{100, 0.013} {
		for _, selfAssigned := range []bool{false, true} {
			w := newWorld(t, 4, write)
			w.selfAssigned = selfAssigned
			w.rules.RetentionSeconds, w.rules.SegmentSeconds = 20, 10
			w.join(2, testMember{read: 1e4, every: 60, buffers: true, recommits: selfAssigned})
			w.calm(400)
			if write > 1 {
				w.stays(600, Current)
			}
		}
	}
}

func TestSinkThatCommitsEveryFewMinutesIsNeverTakenForStuck(t *testing.T) {
	for _, every := range []float64{300, 600} {
		for _, selfAssigned := range []bool{false, true} {
			w := newWorld(t, 4, 20)
			w.selfAssigned = selfAssigned
			w.rules.RetentionSeconds, w.rules.SegmentSeconds = 3600, 300
			sink := testMember{read: 1e4, every: every, recommits: selfAssigned}
			w.join(2, sink)
			w.calm(3700)
			w.stays(1200, Current)

			for _, phase := range []int{10, 250, 20} {
				w.calm(phase)
				w.h = NewHistory()
				w.calm(1300)
				w.join(2, sink)
				w.calm(1300)
			}
		}
	}
}

func TestOffsetsThatAnotherClusterSupplies(t *testing.T) {
	// MirrorMaker commits an offset only when its translation advances.
	w := newWorld(t, 2, 10)
	w.logs[1].write = 0.1
	w.reset(0)
	for range 30 {
		w.calm(60)
		w.logs[0].committed, w.logs[0].committedAt = int64(w.logs[0].end), w.now
	}

	// A mirror renews the offsets of a group that has stopped.
	w = newWorld(t, 1, 10)
	w.copied = true
	for range 10 {
		w.reset(0)
		w.calm(600)
	}
}

func TestTopicThatABatchGroupHasLeft(t *testing.T) {
	w := newWorld(t, 2, 1)
	w.rules.RetentionSeconds, w.rules.SegmentSeconds = 7200, 600
	w.logs[1].topic = 1
	w.reset(0)
	for i := range 40 {
		w.calm(300)
		w.Epoch += 2 // A run between two rounds.
		w.logs[0].committed, w.logs[0].committedAt = int64(w.logs[0].end), w.now
		if i%15 == 14 {
			w.h = NewHistory()
		}
	}
}

func TestLargeBufferIsNoRepeatedFetch(t *testing.T) {
	w := newWorld(t, 1, 100)
	w.join(1, testMember{read: 30, every: 5})
	w.troubled(60, FallingBehind)
	for i := range 600 {
		if i%100 == 0 {
			w.logs[0].servedBytes += 100 * 3000
		}
		if w.step(); w.report().Cause == Refetches {
			t.Fatal(w.report().Advice)
		}
	}
}

func TestNightlyJob(t *testing.T) {
	for _, selfAssigned := range []bool{false, true} {
		w := newWorld(t, 6, 10)
		w.selfAssigned = selfAssigned
		w.rules.RetentionSeconds, w.rules.SegmentSeconds = 4*3600, 600
		for range 3 {
			w.calm(3 * 3600)
			w.join(1, testMember{read: 2000, every: 5, fetch: 100_000})
			w.calm(400)
			w.stays(10, Current)
			w.join(0, prompt)
			w.calm(100)
			w.stays(10, NoMember)
		}
	}
}

func TestBacklogIsReadOnePartitionAtATime(t *testing.T) {
	w := newWorld(t, 12, 5)
	w.reset(0)
	w.fill(20_000)
	w.join(1, testMember{read: 150, every: 5, fetch: 10_000, recommits: true})
	w.calm(100)
	w.stays(100, CatchingUp)
	predicted, from := w.report().CurrentInSeconds, w.now
	for w.report().Verdict != Current {
		w.calm(1)
	}
	wantNear(t, "the time until it is current", predicted, w.now-from, 0.1)
}

func TestBurstAndDelay(t *testing.T) {
	w := newWorld(t, 3, 10)
	w.join(1, testMember{read: 300, every: 5})
	w.calm(60)
	w.fill(10_000)
	w.calm(200)
	w.stays(10, Current)

	// A consumer that holds each record back for five minutes keeps pace.
	w.fill(3000)
	w.members[0].read = 30
	w.calm(100)
	w.stays(600, CatchingUp)
}

func TestKilledMember(t *testing.T) {
	w := newWorld(t, 6, 10)
	w.join(3, prompt)
	w.calm(30)
	w.members[0].dead = true
	w.calm(45)
	w.join(2, prompt)
	w.calm(100)
}

func TestAbandonedGroupAndItsReset(t *testing.T) {
	w := newWorld(t, 2, 100)
	w.rules.RetentionSeconds, w.rules.SegmentSeconds = 300, 20
	w.join(1, prompt)
	w.calm(30)
	w.join(0, prompt)
	w.calm(100)
	wantNear(t, "the time until the loss", w.report().ExpiresInSeconds, 210, 0.1)
	w.run(300 + abandonedAfter + memory)
	w.calm(600)
	w.h = NewHistory()
	w.calm(600)
	w.stays(1, NoMember)

	for _, back := range []int64{0, 10_000} {
		w.reset(int64(w.logs[0].end) - back)
		w.calm(10)
		w.join(1, testMember{read: 1000, every: 5})
		w.calm(100)
		w.stays(10, Current)
		w.join(0, prompt)
		w.calm(10)
	}
}

func TestTopicThatTheGroupHasLeft(t *testing.T) {
	w := newWorld(t, 1, 10)
	w.join(1, prompt)
	w.calm(30)

	// The members read other topics from now on, and the offset stays behind.
	w.unassigned, w.unsubscribed = true, true
	for range 2 * attemptsMin {
		w.join(1, testMember{dead: true})
		w.calm(60)
		w.join(0, prompt)
		w.calm(60)
		w.Epoch += 2 // A run between two rounds.
		w.calm(60)
	}
	w.Rejoin = &Rejoin{Count: rejoinsMin}
	w.join(1, testMember{dead: true})
	w.calm(60)

	w.Rejoin, w.unassigned, w.unsubscribed = nil, false, false
	w.join(1, testMember{dead: true})
	w.calm(10)
	w.join(0, prompt)
	for range attemptsMin {
		w.calm(10)
		w.Epoch += 2
	}
	w.troubled(1, Stuck, "keep starting and stopping")
}

func TestNewCoordinatorKnowsOfNoEarlierSkip(t *testing.T) {
	w := newWorld(t, 1, 0)
	w.rules.RetentionSeconds = 100
	w.reset(0)
	w.fill(50)
	w.run(200)

	// The topic is empty and quiet, so the consumer never has an offset to commit.
	w.join(1, testMember{read: 100, every: 1e9})
	w.troubled(5, Skipped)
	w.h = NewHistory()
	w.calm(5)
	w.stays(600, Current)
}

func TestConsumerThatNeverCommits(t *testing.T) {
	w := newWorld(t, 2, 100)
	w.join(1, testMember{read: 1000, every: 1e9})
	w.stays(600, Unknown)
}

func TestNoVerdictWithoutHistory(t *testing.T) {
	w := newWorld(t, 2, 100)
	w.join(1, testMember{read: 100, every: 5})
	w.run(300)
	w.h = NewHistory()
	w.stays(5, Unknown)
	r := w.troubled(20, FallingBehind)
	wantNear(t, "the time behind", r.BehindSeconds, (w.now-began)/2, 0.1)

	w.leaderDown = true
	w.stays(100, Unknown)
	w.leaderDown = false
	w.troubled(20, FallingBehind)
}

func TestQueueWhoseLeaderDoesNotAnswer(t *testing.T) {
	w := newWorld(t, 2, 100)
	w.Share = true
	w.join(1, prompt)
	for _, forgets := range []bool{false, true} {
		w.calm(30)
		w.stays(10, Current)
		if forgets {
			w.h = NewHistory()
		}

		w.logs[1].unanswered = true
		w.stays(200, Unknown)
		if r := w.report(); r.Cause != NoAnswer || r.Lag != nil {
			t.Errorf("got %+v", r)
		}
		w.logs[1].unanswered = false
	}
	w.calm(30)
	w.stays(10, Current)
}

func TestResetsAreNoConsumer(t *testing.T) {
	for _, hadMembers := range []bool{false, true} {
		w := newWorld(t, 1, 0)
		if hadMembers {
			w.Epoch = 2
		}
		w.fill(100_000)
		w.reset(0)
		w.run(2 * patience)
		for i := range int64(6) {
			w.reset(1000 * (i + 1))
			w.Outsiders.Reset = true
			w.step()
			w.Outsiders.Reset = false
			w.calm(10)
			if r := w.report(); r.Verdict == CatchingUp || r.Verdict == Current {
				t.Fatalf("after %d resets the group %s", i+1, r.Summary)
			}
		}
		w.run(patience)
		w.stays(10, NoMember)
	}
}

func TestRefusedResetOfEachPartitionIsNoSecondProgram(t *testing.T) {
	w := newWorld(t, 12, 10)
	w.join(3, prompt)
	w.calm(30)
	w.Outsiders = Outsiders{Refused: len(w.logs), Client: Member{ClientID: "rdkafka"}}
	w.step()
	w.Outsiders = Outsiders{}
	w.stays(10, Current)
}
