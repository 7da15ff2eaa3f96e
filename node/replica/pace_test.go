package replica

import (
	"testing"
	"time"

	"millrace/engine/model"
	"millrace/meta/cluster"
)

const (
	paceStep = 10 * time.Millisecond
	// The speeds are in records per second, which are also kB/s.
	slow, flood, fast = 2000, 20_000, 1_000_000
)

// paceWorld has one producer that heeds its delays, and followers of limited speeds.
type paceWorld struct {
	*stallWorld
	log      *plainLog
	resumes  time.Duration // when the producer may go on
	longest  time.Duration // of the delays in the last load
	produced int64         // in the last load
	smallest int           // the size of the ISR, at its least in the last load
}

type speeds = map[int32]int64

func newPaceWorld(t *testing.T, minISR int, replicas ...int32) *paceWorld {
	w := &paceWorld{stallWorld: newStallWorld(t, minISR, replicas...)}
	w.log = w.leader.log.(*plainLog)
	w.load(time.Second, 0, speeds{2: fast, 3: fast})
	return w
}

// load offers so many records per second for a while. The followers that are not named hang.
func (w *paceWorld) load(span time.Duration, offered int64, followers speeds) {
	const steps = int64(time.Second / paceStep)
	w.longest, w.produced, w.smallest = 0, 0, len(w.partition().ISR)
	for range span / paceStep {
		w.clock += paceStep
		if w.clock >= w.resumes {
			w.log.end += offered / steps
			w.produced += offered / steps
			delay := w.leader.Delay(int(offered/steps*plainRecordBytes), w.clock)
			w.resumes = w.clock + delay
			w.longest = max(w.longest, delay)
		}

		for _, f := range w.leader.Followers() {
			if speed, pulls := followers[f.NodeID]; pulls {
				w.pulls++
				next := min(max(f.LogEnd, 0)+speed/steps, w.log.end)
				w.leader.Pull(w.image(), w.node(f.NodeID).session, Pull{Number: w.pulls, Next: next}, w.clock)
			}
		}
		if change := w.leader.Review(w.image(), w.clock); change != nil {
			w.commit(cluster.AlterISR{Changes: []cluster.ISRChange{*change}})
			if w.partition().Leader != 1 {
				return
			}
			w.leader.Update(w.image(), w.clock)
		}
		w.smallest = min(w.smallest, len(w.partition().ISR))
	}
}

func (w *paceWorld) wantNoDelay(when string) {
	w.t.Helper()
	if w.longest > 0 {
		w.t.Errorf("%s: the producer was delayed by %v", when, w.longest)
	}
}

func TestScriptedProducerIsHeldToTheSpeedOfTheFollowersThatAreNeeded(t *testing.T) {
	f := func(minISR int, followers speeds, wantSpeed int64, wantISR string) {
		t.Helper()
		w := newPaceWorld(t, minISR, 1, 2, 3)
		w.load(2*time.Minute, flood, followers)
		w.load(time.Minute, flood, followers)
		if speed := w.produced / 60; speed < wantSpeed*95/100 || speed > wantSpeed*105/100 {
			t.Errorf("with %v the producer has the speed %d, want %d", followers, speed, wantSpeed)
		}
		if backlog := w.log.end - w.log.high; backlog > 2*wantSpeed {
			t.Errorf("with %v the high watermark is %d records behind", followers, backlog)
		}
		w.want("under load", wantISR)

		w.load(time.Second, flood, speeds{2: fast, 3: fast})
		w.load(time.Minute, flood, speeds{2: fast, 3: fast})
		w.wantNoDelay("once the followers are fast")
	}
	f(2, speeds{2: slow, 3: slow}, slow, "1 [1 2 3]")
	f(2, speeds{2: slow, 3: 2 * slow}, 2*slow, "1 [1 3]")
	f(2, speeds{3: slow}, slow, "1 [1 3]")
	f(3, speeds{2: slow, 3: fast}, slow, "1 [1 2 3]")
}

func TestScriptedFollowersThatAreNotNeededSlowNobody(t *testing.T) {
	f := func(minISR int, followers speeds, wantISR string) {
		t.Helper()
		w := newPaceWorld(t, minISR, 1, 2, 3)
		w.load(2*time.Minute, flood, followers)
		w.wantNoDelay(wantISR)
		w.want("under load", wantISR)
	}
	f(2, speeds{2: slow, 3: fast}, "1 [1 3]")
	f(2, speeds{2: fast}, "1 [1 2]")
	f(2, nil, "1 [1]")
	f(1, speeds{2: slow, 3: slow}, "1 [1]")
}

func TestScriptedBurstsAndStallsSlowNobody(t *testing.T) {
	w := newPaceWorld(t, 2, 1, 2, 3)
	w.load(5*time.Second, 2*slow, speeds{2: slow, 3: slow})
	w.wantNoDelay("in a burst that takes the followers 5 s more")
	w.load(10*time.Second, 0, speeds{2: slow, 3: slow})

	w.load(4*time.Second, flood, nil)
	w.load(10*time.Second, flood, speeds{2: 2 * flood, 3: 2 * flood})
	w.wantNoDelay("after a stall")
}

func TestScriptedBurstOfAnySizeLeavesTheMinimumInSync(t *testing.T) {
	w := newPaceWorld(t, 2, 1, 2, 3)
	w.log.end += 200 * slow
	w.load(3*time.Minute, 0, speeds{2: slow, 3: slow})
	if w.smallest != 2 || w.log.high < 179*slow {
		t.Errorf("the ISR fell to %d, and the high watermark is at %d", w.smallest, w.log.high)
	}
}

func TestScriptedFollowersThatHangEndThePacing(t *testing.T) {
	w := newPaceWorld(t, 2, 1, 2, 3)
	w.load(time.Minute, flood, speeds{2: slow, 3: slow})
	w.load(31*time.Second, flood, nil)
	if w.produced < 30*slow/2 {
		t.Errorf("the producer wrote only %d records meanwhile", w.produced)
	}
	w.want("after replica.lag.time.max.ms", "1 [1]")
	w.load(time.Minute, flood, nil)
	w.wantNoDelay("without followers")

	w.load(30*time.Minute, flood, speeds{2: slow})
	w.want("after one has returned to a backlog, under the same load", "1 [1 2]")
}

func TestScriptedWaitingForItsTurnIsAnAdvanceUnlessTheFollowerAsksAgain(t *testing.T) {
	w := newPaceWorld(t, 2, 1, 2)
	follower := w.leader.Follower(2)
	wait := func() {
		for range 60 {
			w.load(time.Second, slow, speeds{2: 0})
			follower.Queued(w.clock)
		}
	}
	wait()
	w.want("before its turn", "1 [1 2]")
	follower.Served(w.clock)
	wait()
	w.want("after an answer that it has not stored", "1 [1]")
}

func TestScriptedDelayIsBounded(t *testing.T) {
	w := newPaceWorld(t, 2, 1, 2, 3)
	w.load(time.Minute, flood, speeds{2: slow, 3: slow})
	for range 100 {
		if delay := w.leader.Delay(100<<20, w.clock); delay <= 0 || delay > DelayMax {
			t.Fatalf("a delay of %v", delay)
		}
	}
}

func TestScriptedNoHandoverToAFollowerThatStaysOnlyBecauseItIsNeeded(t *testing.T) {
	w := newPaceWorld(t, 2, 1, 2)
	w.log.end += 100 * slow
	w.load(40*time.Second, 0, speeds{2: slow})
	w.reassignTo(2, 1)
	w.commit(cluster.PreferLeaders{IDs: []model.ShardID{shard}})
	w.leader.Update(w.image(), w.clock)
	w.load(2*time.Minute, 0, speeds{2: slow})
	if lacks := w.log.end - w.leader.Follower(2).LogEnd; w.partition().Leader != 2 || lacks > 0 {
		t.Errorf("node %d leads, and node 2 lacked %d records", w.partition().Leader, lacks)
	}
}

// librdkafka sends a request for each partition, and a delay holds up its whole connection.
func TestScriptedDelaysOfSeveralPartitionsDoNotAddUp(t *testing.T) {
	const partitions, rounds, records = 10, 50, slow / 2
	var worlds []*paceWorld
	for range partitions {
		w := newPaceWorld(t, 2, 1, 2)
		w.log.end += 200 * slow
		w.load(3*time.Second, 0, speeds{2: slow})
		worlds = append(worlds, w)
	}

	var took time.Duration
	for range rounds {
		for _, w := range worlds {
			took += w.leader.Delay(records*plainRecordBytes, w.clock+took)
		}
	}
	speed, want := rounds*records/took.Seconds(), pacedFractionMin*slow
	if speed < 0.95*want || speed > 1.05*want {
		t.Errorf("each partition gets %.0f records per second, want %.0f", speed, want)
	}
}
