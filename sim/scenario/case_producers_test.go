//go:build sim

package scenario

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/meta/config"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

func TestD18FloodOfProducersLeavesASteadyOneExact(t *testing.T) {
	const refused, firstID = 19, 1 << 20
	simulate(t, nodes(3), func(s *simulation) {
		s.runFor(5 * time.Minute)
		s.Set(config.BudgetProducers, "65536")
		s.Set(config.ProducerIdleMin, "40000")
		s.StartAll()
		leader := s.Nodes[0]
		p := s.NewPartition(leader)
		c, next := bt.Dial(s.T, leader.Addr), int64(firstID)
		send := func(id int64, sequence int32) (int16, int64) {
			got := c.ProduceParts(9, -1, p.Topic, bt.Part{Records: lab.OneRecord().Idempotent(id, 0, sequence).Encode()})[0]
			return got.ErrorCode, got.BaseOffset
		}
		codeOf := func(code int16, _ int64) int16 { return code }
		flood := func() {
			for ; codeOf(send(next, 0)) == bt.ErrNone; next++ {
				if next > firstID+2000 {
					s.T.Fatal("no producer is refused")
				}
			}
			bt.RequireCode(s.T, "the batch of one producer too many", codeOf(send(next, 0)), bt.ErrNotEnoughReplicas)
		}
		flood()
		if !strings.Contains(leader.Log(), "very many idempotent producers") {
			s.T.Error("the log has no warning")
		}

		// Room is made between the two batches of some attempt. If the second were accepted, the first could never be.
		for codeOf(send(next, 0)) == refused {
			time.Sleep(900 * time.Millisecond)
			bt.RequireCode(s.T, "a batch behind a refused one", codeOf(send(next, 1)), bt.ErrNotEnoughReplicas)
		}
		steady := next
		code, offset := send(steady, 1)
		bt.RequireCode(s.T, "the second batch of an accepted producer", code, bt.ErrNone)
		next++
		flood()

		retry := func(at *bt.Node) {
			c = bt.Dial(s.T, at.Addr)
			s.Await("the retry is answered", func() bool { return codeOf(send(steady, 1)) == 0 })
			if _, again := send(steady, 1); again != offset {
				s.T.Errorf("the batch at offset %d is stored again at %d", offset, again)
			}
		}
		leader.Kill(s.T)
		retry(p.AwaitSuccessor(leader))
		s.StartAll()
		leader.AwaitPartition(s.T, p.Topic, 0, bt.InSync)
		for _, n := range s.Nodes {
			used := n.Metric(s.T, `millrace_budget_bytes{budget="producers"}`)
			lost := n.Metric(s.T, "millrace_producer_states_evicted_in_use_total")
			if used < 50_000 || used > 65536 || lost > 0 && n != leader { // A replay makes idle producers look recent.
				s.T.Errorf("node %d uses %v bytes, and has evicted %v states in use", n.ID, used, lost)
			}
		}
	})
}

func TestT55FloodOfTransactionalIDsLeavesAnOpenTransactionAlone(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		s.Set(config.BudgetTransactions, "65536")
		s.Set(config.ProducerIdleMin, "10000")
		s.StartAlone()
		n := s.Nodes[0]
		c, topic := bt.Dial(s.T, n.Addr), n.NewTopic(s.T, 1, nil)
		open := c.NewTransactor(topic)
		bt.RequireCode(s.T, "the beginning of a transaction", open.Add(0), bt.ErrNone)
		initOf := func(id string) int16 {
			req := kmsg.NewPtrInitProducerIDRequest()
			req.TransactionalID, req.TransactionTimeoutMillis = &id, 1000
			return c.Request(req, 4).(*kmsg.InitProducerIDResponse).ErrorCode
		}
		for i := range 200 {
			initOf(fmt.Sprint("id-", i))
		}
		bt.RequireCode(s.T, "a new id while all are in use", initOf("new"), bt.ErrCoordinatorNotAvailable)
		time.Sleep(10 * time.Second) // The ids become idle.
		bt.RequireCode(s.T, "the new id once others are idle", initOf("new"), bt.ErrNone)
		bt.RequireCode(s.T, "the commit of the open transaction", open.End(3, true), bt.ErrNone)
		of := func(name string) float64 { return n.Metric(s.T, "millrace_budget_"+name+`{budget="transactions"}`) }
		if used := of("bytes"); used < 50_000 || used > 65536 || of("evictions_total") == 0 || of("refusals_total") == 0 ||
			!strings.Contains(n.Log(), "very many transactional ids") {
			s.T.Errorf("%v bytes, %v evictions, %v refusals, or the log has no warning", used, of("evictions_total"), of("refusals_total"))
		}
	})
}
