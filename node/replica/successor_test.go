package replica

import (
	"fmt"
	"testing"

	"millrace/meta/cluster"
)

// fence returns the cluster state in which one more node is fenced.
func (w *world) fence(id int32) *cluster.Image {
	w.commit(cluster.FenceBrokers{Brokers: []cluster.Session{w.node(id).session}})
	return w.image()
}

func TestScriptedOnlyAPeerThatKnowsBetterNamesSuccessors(t *testing.T) {
	w := calmWorld(false, 1, 1, 2)
	before, fenced, both := w.image(), w.fence(1), w.fence(3)
	f := func(when string, image *cluster.Image, leased bool, asker int32, heard uint64, want string) {
		t.Helper()
		s := SuccessionOf(image, leased, asker, heard)
		got := fmt.Sprint(s.Version == image.Version)
		for _, successor := range s.Successors {
			got += fmt.Sprintf(", leader %d in epoch %d", successor.Leader, successor.Epoch)
		}
		if got != want {
			t.Errorf("%s: the answer is %q, want %q", when, got, want)
		}
	}
	f("to the old leader", fenced, true, 1, before.Version, "true, leader 2 in epoch 1")
	f("without a lease", fenced, false, 1, before.Version, "false")
	f("with nothing newer", fenced, true, 1, fenced.Version, "false")
	f("to a live broker", fenced, true, 2, before.Version, "false")
	f("to a broker without a replica", both, true, 3, before.Version, "true")
	f("without a leader", w.fence(2), true, 1, before.Version, "true")
}

func TestScriptedFencedBrokerNamesOnlyTheNewestSuccessorThatClientsCanReach(t *testing.T) {
	w := calmWorld(false, 1, 1, 2, 3)
	own, first, second := w.image(), w.fence(1), w.fence(2)
	told := func(h *Hearsay, by *cluster.Image) *Hearsay { return h.With(own, SuccessionOf(by, true, 1, 0)) }
	f := func(when string, h *Hearsay, image *cluster.Image, p *cluster.Partition, want int32) {
		t.Helper()
		got := int32(cluster.NoLeader)
		if s, ok := h.Successor(image, shard, p); ok {
			got = s.Leader
		}
		if got != want {
			t.Errorf("%s: the successor is %d, want %d", when, got, want)
		}
	}
	nothing := new(Hearsay)
	once := told(nothing, first)
	twice := told(once, second)
	f("before an answer", nothing, own, partitionOf(own), cluster.NoLeader)
	f("after the first", once, own, partitionOf(own), 2)
	f("after the second", twice, own, partitionOf(own), 3)
	f("after one from a peer that is behind", told(twice, first), own, partitionOf(own), 3)
	f("after an empty one", twice.With(own, Succession{}), own, partitionOf(own), 3)
	f("once the own state has caught up", once, first, partitionOf(first), cluster.NoLeader)
	f("without its address", once, second, partitionOf(own), cluster.NoLeader)
}
