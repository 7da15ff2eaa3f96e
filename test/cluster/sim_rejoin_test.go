//go:build sim

package cluster

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/test/brokertest"
)

func TestT53WorkerExpelledDuringItsJoinRepeatsNothing(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) { brokertest.Want(s.t, "output", copyAcrossAnExpulsion(s.lab), "1 2 3") })
}

// Once this fails with "1 2 3", franz-go is fixed, and the manual's warning and the eager balancers can be removed.
func TestT53CooperativeWorkerOfFranzGoRepeats(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		brokertest.Want(s.t, "output", copyAcrossAnExpulsion(s.lab, kgo.Balancers(kgo.CooperativeStickyBalancer())), "1 2 2 3")
	})
}

// copyAcrossAnExpulsion lets a worker of the chain copy 1. Its next JoinGroup is delayed until it has been expelled, and another
// worker has copied 2 and left. Then 3 arrives. The result is the committed output.
func copyAcrossAnExpulsion(l *lab, more ...kgo.Opt) string {
	t := l.t
	l.allowShortSessions()
	l.startAlone()
	in, out := l.newWorkload(1, nil), l.newWorkload(1, nil)
	defer in.close()
	defer out.close()
	c := &chain{workload: in, topics: []*workload{in, out}}
	conn := brokertest.Dial(t, l.Nodes[0].Addr)

	newWorker := func(index int, options ...kgo.Opt) *kgo.GroupTransactSession {
		s, err := kgo.NewGroupTransactSession(c.workerOptions(0, index, false, slices.Concat(more, options)...)...)
		l.check(err)
		return s
	}
	// pass adds a number to the input, and runs the worker until the group has committed it.
	pass := func(number string, s *kgo.GroupTransactSession) {
		offset := conn.MustProduce(in.topic, 0, brokertest.BatchOf(number))
		c.await(number+" is copied", func() bool {
			copyOnce(t, s)
			return in.committedOffset(in.topic.Name, 0) > offset
		})
	}

	var gate brokertest.JoinGate
	first := newWorker(0, kgo.Dialer(gate.Dial))
	defer first.Close()
	pass("1", first)

	open := gate.Close()
	defer open()
	first.Client().ForceRebalance()
	c.await("the first worker is expelled", func() bool {
		return gate.Holds() && len(conn.DescribeGroup(5, in.topic.Name).Members) == 0
	})
	second := newWorker(1)
	defer second.Close()
	pass("2", second)
	second.Close()

	open()
	c.await("the first worker is back", func() bool { return conn.DescribeGroup(5, in.topic.Name).State == "Stable" })
	pass("3", first)

	var numbers []string
	c.await("the output ends with 3", func() bool {
		records, _, err := brokertest.Delivered(conn.FetchParts(brokertest.CommittedFetch(out.topic, brokertest.FetchFrom{}))[0], 0)
		l.check(err)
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
	if _, err := s.End(t.Context(), kgo.TransactionEndTry(produceAll(t.Context(), s.Client(), records))); err != nil {
		t.Fatal(err)
	}
}
