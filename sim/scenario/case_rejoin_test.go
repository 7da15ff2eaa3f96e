//go:build sim

package scenario

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/test/brokertest"
	"millrace/test/checker"
	"millrace/test/lab"
)

func TestT53WorkerExpelledDuringItsJoinRepeatsNothing(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) { brokertest.Want(s.T, "output", copyAcrossAnExpulsion(s.Lab), "1 2 3") })
}

// Once this fails with "1 2 3", franz-go is fixed, and the manual's warning and the eager balancers can be removed.
func TestT53CooperativeWorkerOfFranzGoRepeats(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		brokertest.Want(s.T, "output", copyAcrossAnExpulsion(s.Lab, kgo.Balancers(kgo.CooperativeStickyBalancer())), "1 2 2 3")
	})
}

// copyAcrossAnExpulsion lets a worker of the chain copy 1. Its next JoinGroup is delayed until it has been expelled, and another
// worker has copied 2 and left. Then 3 arrives. The result is the committed output.
func copyAcrossAnExpulsion(l *lab.Lab, more ...kgo.Opt) string {
	t := l.T
	checker.AllowShortSessions(l)
	l.StartAlone()
	in, out := checker.NewWorkload(l, 1, nil), checker.NewWorkload(l, 1, nil)
	defer in.Close()
	defer out.Close()
	c := &checker.Chain{Workload: in, Topics: []*checker.Workload{in, out}}
	conn := brokertest.Dial(t, l.Nodes[0].Addr)

	newWorker := func(index int, options ...kgo.Opt) *kgo.GroupTransactSession {
		s, err := kgo.NewGroupTransactSession(c.WorkerOptions(0, index, false, slices.Concat(more, options)...)...)
		l.Check(err)
		return s
	}
	// pass adds a number to the input, and runs the worker until the group has committed it.
	pass := func(number string, s *kgo.GroupTransactSession) {
		offset := conn.MustProduce(in.Topic, 0, brokertest.BatchOf(number))
		c.Await(number+" is copied", func() bool {
			copyOnce(t, s)
			return in.CommittedOffset(in.Topic.Name, 0) > offset
		})
	}

	var gate brokertest.JoinGate
	first := newWorker(0, kgo.Dialer(gate.Dial))
	defer first.Close()
	pass("1", first)

	open := gate.Close()
	defer open()
	first.Client().ForceRebalance()
	c.Await("the first worker is expelled", func() bool {
		return gate.Holds() && len(conn.DescribeGroup(5, in.Topic.Name).Members) == 0
	})
	second := newWorker(1)
	defer second.Close()
	pass("2", second)
	second.Close()

	open()
	c.Await("the first worker is back", func() bool { return conn.DescribeGroup(5, in.Topic.Name).State == "Stable" })
	pass("3", first)

	var numbers []string
	c.Await("the output ends with 3", func() bool {
		records, _, err := brokertest.Delivered(conn.FetchParts(brokertest.CommittedFetch(out.Topic, brokertest.FetchFrom{}))[0], 0)
		l.Check(err)
		numbers = nil
		for _, r := range records {
			numbers = append(numbers, string(r.Value))
		}
		return slices.Contains(numbers, "3")
	})
	return strings.Join(numbers, " ")
}

// copyOnce copies the records of one poll in a transaction, which the client aborts if its group has rebalanced.
func copyOnce(t *testing.T, s *kgo.GroupTransactSession) {
	poll, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	records := s.PollFetches(poll).Records()
	if len(records) == 0 {
		return
	}
	if err := s.Begin(); err != nil {
		t.Fatal(err)
	}
	for i, r := range records {
		records[i] = &kgo.Record{Partition: r.Partition, Value: r.Value}
	}
	if _, err := s.End(t.Context(), kgo.TransactionEndTry(checker.ProduceAll(t.Context(), s.Client(), records))); err != nil {
		t.Fatal(err)
	}
}
