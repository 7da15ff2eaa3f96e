//go:build sim

package scenario

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/meta/config"
	"millrace/sim/complaint"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// floodWithProducers gives the nodes less memory than the states of their producers need, and then sends ever more producers. The
// nodes must stay within the budget, and a producer that is at work must keep its state.
func (s *simulation) floodWithProducers() {
	const budget, idleMin, flood, steady = 65536, 10 * time.Second, 500, 1 << 30
	s.phase("a flood of producers")
	s.noteFault("flood of producers", complaint.AllNodes)
	s.reserve(needsAllNodes, nil)
	defer s.release(needsAllNodes, nil)
	topic := s.NewTopic(s.T, nil, lab.SomeOf(rand.Perm, s.Nodes)[:min(len(s.Nodes), 3)])
	var leader *bt.Conn
	send := func(producer int64, codes ...int16) (offset int64) {
		s.Await("a producer is answered", func() bool {
			if leader == nil {
				leader = bt.Dial(s.T, s.Node(s.Nodes[0].AwaitPartition(s.T, topic, 0, bt.InSync).Leader).Addr)
			}
			got := leader.Produce(topic, 0, lab.OneRecord().Idempotent(producer, 0, 0).Encode())
			if offset = got.BaseOffset; !slices.Contains(codes, got.ErrorCode) {
				leader = nil
			}
			return leader != nil
		})
		return offset
	}
	for id := range int64(flood) {
		send(steady-flood+id, bt.ErrNone)
	}

	s.Set(config.BudgetProducers, fmt.Sprint(budget))
	s.Set(config.ProducerIdleMin, fmt.Sprint(idleMin.Milliseconds()))
	for _, n := range s.Nodes {
		bt.Pick(n.Stop, n.Kill)(s.T) // The start loads the states from a checkpoint, or replays them.
		s.start()
		s.awaitInSync()
	}
	time.Sleep(idleMin + time.Second) // The first flood grows idle.

	leader = nil
	stored := send(steady, bt.ErrNone)
	for id := range int64(flood) {
		send(steady+1+id, bt.ErrNone, kerr.NotEnoughReplicas.Code) // That is how a new producer is refused.
		if id%50 == 49 && send(steady, bt.ErrNone) != stored {
			s.T.Fatalf("the batch at offset %d is stored again after %d other producers", stored, id)
		}
	}
	for _, n := range s.Nodes {
		if used := s.sumOf(n, "budget_bytes", `"producers"`); used > budget {
			s.T.Errorf("node %d has producer states of %v bytes, and a budget of %d", n.ID, used, budget)
		}
	}
	s.run.Counts["floods of producers"]++
}
