package replica

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"millrace/meta/cluster"
)

const testStall = Stall(3 * time.Second)

// stallWorld drives the leader, node 1, by hand. It gets a record in every step.
type stallWorld struct {
	*world
	t      *testing.T
	leader *Leader
	clock  time.Duration
	pulls  uint64
	ends   []int64 // the log end after each step
}

const stallStep = 100 * time.Millisecond

func newStallWorld(t *testing.T, minISR int, replicas ...int32) *stallWorld {
	w := &stallWorld{world: calmWorld(false, minISR, replicas...), t: t}
	w.leader = NewLeader(shard, &plainLog{}, 0, 30*time.Second, testStall)
	w.leader.Update(w.image(), 0)
	return w
}

// plainLog is a log of one epoch without content.
type plainLog struct {
	Log
	end, high int64
}

func (l *plainLog) Offsets() (start, high, end int64)      { return 0, l.high, l.end }
func (l *plainLog) EndOffsetForEpoch(int32) (int32, int64) { return 0, l.end }
func (l *plainLog) SetReplicatedEnd(end int64)             { l.high = max(l.high, min(end, l.end)) }
func (l *plainLog) HoldAcks(bool) int64                    { return l.end }
func (l *plainLog) Cleaned() int64                         { return 0 }
func (l *plainLog) Purged() int64                          { return 0 }

// run lets each of the followers stay so far behind for a while. Those that are not named do not pull.
func (w *stallWorld) run(span time.Duration, behind map[int32]time.Duration) {
	log := w.leader.log.(*plainLog)
	for range span / stallStep {
		w.clock += stallStep
		if !w.leader.handover.holding {
			log.end++
		}
		w.ends = append(w.ends, log.end)
		for id := int32(2); id <= 3; id++ {
			if lag, pulls := behind[id]; pulls {
				w.pulls++
				next := max(w.ends[max(0, len(w.ends)-1-int(lag/stallStep))], w.leader.Follower(id).LogEnd)
				w.leader.Pull(w.image(), w.node(id).session, Pull{Number: w.pulls, Next: next}, w.clock)
			}
		}
		if w.partition().Leader != 1 {
			return
		}
		if change := w.leader.Review(w.image(), w.clock); change != nil {
			w.commit(cluster.AlterISR{Changes: []cluster.ISRChange{*change}})
			if w.partition().Leader == 1 {
				w.leader.Update(w.image(), w.clock)
			}
		}
	}
}

func (w *stallWorld) want(when, leaderAndISR string) {
	w.t.Helper()
	if p := w.partition(); fmt.Sprint(p.Leader, p.ISR) != leaderAndISR {
		w.t.Errorf("%s: leader and ISR are %d %v, want %s", when, p.Leader, p.ISR, leaderAndISR)
	}
}

type lags = map[int32]time.Duration

func TestScriptedStalledFollowerLeavesEarlyAndReturnsOnceItKeepsUp(t *testing.T) {
	w := newStallWorld(t, 2, 1, 2, 3)
	w.run(time.Second, lags{2: 0, 3: 0})
	w.run(2900*time.Millisecond, lags{2: 0})
	w.want("before the limit", "1 [1 2 3]")
	w.run(300*time.Millisecond, lags{2: 0})
	w.want("after it", "1 [1 2]")
	w.run(time.Minute, lags{2: 0, 3: 2 * time.Second})
	w.run(8*time.Second, lags{2: 0, 3: 0})
	w.want("on probation", "1 [1 2]")
	w.run(2*time.Second, lags{2: 0, 3: 0})
	w.want("after it", "1 [1 2 3]")
}

func TestScriptedNoFollowerLeavesEarlyWhenAllAreSlow(t *testing.T) {
	w := newStallWorld(t, 1, 1, 2, 3)
	for range 5 {
		w.run(10*time.Second, lags{2: 2 * time.Second, 3: 5 * time.Second})
		w.run(4*time.Second, lags{2: 0, 3: 5 * time.Second})
	}
	w.leader.SetSlowDisk(true)
	w.run(20*time.Second, lags{2: 0, 3: 5 * time.Second})
	if w.partition().PartitionEpoch != 0 {
		t.Errorf("the ISR has changed: %+v", w.partition())
	}
}

func TestScriptedStalledFollowerStaysWhereItIsNeeded(t *testing.T) {
	w := newStallWorld(t, 1, 1, 2)
	w.run(29*time.Second, nil)
	w.want("as the only follower", "1 [1 2]")
	w.run(2*time.Second, nil)
	w.want("after replica.lag.time.max.ms", "1 [1]")

	w = newStallWorld(t, 3, 1, 2, 3)
	w.run(29*time.Second, lags{2: 0})
	w.want("with min.insync.replicas=3", "1 [1 2 3]")
}

func TestScriptedProbationEndsWhenTheFollowerIsNeeded(t *testing.T) {
	w := newStallWorld(t, 2, 1, 2, 3)
	w.run(4*time.Second, lags{2: 0})
	w.commit(cluster.FenceBrokers{Brokers: []cluster.Session{w.node(2).session}})
	w.leader.Update(w.image(), w.clock)
	w.run(time.Second, lags{3: 0})
	w.want("without the other follower", "1 [1 3]")
}

func TestScriptedSickReplicaLeavesOnlyForEnoughHealthyOnes(t *testing.T) {
	f := func(minISR int, healthy []int32, want string) {
		t.Helper()
		w := newStallWorld(t, minISR, 1, 3, 2)
		w.run(time.Second, lags{2: 0, 3: 0})
		if leaves := Withdrawal(w.image(), shard, 2, append(slices.Clone(healthy), 1)) != nil; leaves != (minISR < 3 && len(healthy) > 0) {
			t.Errorf("a follower leaves for %v and the leader: %t", healthy, leaves)
		}
		w.leader.Yield(healthy)
		w.run(5*time.Second, lags{2: 0, 3: 0})
		w.want(fmt.Sprint("healthy are ", healthy), want)
	}
	f(1, []int32{2, 3}, "3 [3 2]")
	f(3, []int32{2, 3}, "1 [1 3 2]")
	f(1, []int32{3, 4}, "1 [1 3 2]")
	f(1, nil, "1 [1 3 2]")
}

func TestScriptedLeaderCountsAsAllStalledOnlyWithAllFollowers(t *testing.T) {
	w := newStallWorld(t, 3, 1, 2, 3)
	w.run(4*time.Second, lags{2: 0})
	before := w.leader.AllStalled(w.clock)
	w.run(4*time.Second, nil)
	if before || !w.leader.AllStalled(w.clock) {
		t.Errorf("with one: %t; with both: %t", before, w.leader.AllStalled(w.clock))
	}
}

func TestScriptedLeaderIsHeldUpOnlyByASlowFollowerInSync(t *testing.T) {
	w := newStallWorld(t, 2, 1, 2, 3)
	f := func(span time.Duration, behind lags, want bool) {
		t.Helper()
		w.run(span, behind)
		if got := w.leader.HeldUp(w.clock); got != want {
			t.Errorf("at %v with the ISR %v: held up is %t", w.clock, w.partition().ISR, got)
		}
	}
	f(time.Second, lags{2: 0, 3: 0}, false)
	f(900*time.Millisecond, lags{2: 0}, false)
	f(time.Second, lags{2: 0}, true)
	f(2*time.Second, lags{2: 0}, false)
}
