package replica

import (
	"slices"
	"testing"

	"millrace/meta/cluster"
)

// calmWorld has three nodes and no faults.
func calmWorld(compacted bool, minISR int, replicas ...int32) *world {
	return calmWorldAt(cluster.LevelMax, compacted, minISR, replicas...)
}

func calmWorldAt(level cluster.Level, compacted bool, minISR int, replicas ...int32) *world {
	w := newWorld(0)
	w.level = level
	w.profile = profile{compacted: compacted, faultTicksMax: 1}
	w.heal()
	w.addNodes(3)
	w.createTopic(replicas, minISR)
	return w
}

func loadedWorld() *world {
	w := calmWorld(false, 2, 1, 2, 3)
	w.load = 1
	return w
}

func TestN40SlowFollowerLeavesAndReturnsUnderLoad(t *testing.T) {
	w := loadedWorld()
	for range 3 * lagMax / tick {
		w.step()
	}
	if w.partition().PartitionEpoch != 0 {
		t.Fatal("followers that keep up left the ISR")
	}
	began := w.now
	w.batch = 1 // half of the load
	w.await("a smaller ISR", func() bool { return !slices.Contains(w.partition().ISR, 3) })
	if w.now-began < lagMax || !w.image().Live(3) {
		t.Errorf("the follower left after %v, live: %t", w.now-began, w.image().Live(3))
	}
	w.batch = 50
	w.await("a full ISR", w.inSync)
}

func TestIdleFollowersStayInSync(t *testing.T) {
	w := loadedWorld()
	w.load = 0
	for i := range 6 * lagMax / tick {
		w.step()
		if i == 3*lagMax/tick {
			w.load = 1
		}
	}
	if w.partition().PartitionEpoch != 0 {
		t.Errorf("the ISR changed: %+v", w.partition())
	}
}

func TestHandoverReplicatesExactlyWhatWasAcknowledged(t *testing.T) {
	w := loadedWorld()
	old := w.node(1)
	w.await("records", func() bool { return old.log.end > 10 })
	old.stopping = true
	w.await("another leader", w.node(2).leads)
	for _, r := range old.log.records {
		if kept := slices.Contains(w.node(2).log.records, r); kept != r.acked {
			t.Errorf("%v: acknowledged %t, kept %t", r, r.acked, kept)
		}
	}
}

func TestSteadyPullsDoNotAllocate(t *testing.T) {
	w := loadedWorld()
	leader, from, pull := w.node(1).leader, cluster.Session{NodeID: 2, Epoch: 2}, Pull{LastEpoch: -1}
	if n := testing.AllocsPerRun(100, func() {
		pull.Number++
		if _, ok := leader.Pull(w.image(), from, pull, 0); !ok || leader.Review(w.image(), 0) != nil {
			t.Fatal("the pull was refused or changed the ISR")
		}
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestHighWatermarkDoesNotWaitForAFollowerThatStalledOutsideTheISR(t *testing.T) {
	w, n := withNewcomer()
	n.produce()
	n.leader.Review(n.image, w.now+joinLag)
	n.produce()
	if n.log.high != 2 {
		t.Errorf("the high watermark is %d", n.log.high)
	}
}
