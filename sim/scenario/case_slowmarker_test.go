//go:build sim

package scenario

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"millrace/test/brokertest"
)

// The follower is twelve seconds behind, and a call that writes a marker times out after three. If each retry wrote another
// marker, a follower that stays behind would keep the transaction from ending.
func TestT44MarkerWaitsForASlowFollower(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		t, l := s.T, s.Lab
		const recordBytes, backlog = 50_000, 60
		l.Set("replica.lag.time.max.ms", "600000")
		l.StartAll()
		leader := l.Controller(t, l.Nodes[0])
		slow := l.Others(leader)[0]
		topic := l.NewTopic(t, map[string]string{"min.insync.replicas": "1"}, []int32{leader.ID, slow.ID}).Name
		newClient := func(options ...kgo.Opt) *kgo.Client {
			client, err := kgo.NewClient(append(options, kgo.SeedBrokers(leader.Addr), kgo.DefaultProduceTopic(topic),
				kgo.ProducerBatchCompression(kgo.NoCompression()))...)
			l.Check(err)
			t.Cleanup(client.Close)
			return client
		}
		ctx, cancel := context.WithTimeout(t.Context(), brokertest.Patience)
		defer cancel()

		// Before KIP-890, a repeated marker cannot be recognized as a duplicate.
		producer := newClient(kgo.TransactionalID("slow"), kgo.TransactionTimeout(10*time.Minute), kgo.MaxVersions(kversion.V3_5_0()))
		l.Check(producer.BeginTransaction())
		l.Check(producer.ProduceSync(ctx, kgo.StringRecord("a")).FirstErr())

		slow.Host().BytesPerSecond = 250_000
		writer := newClient(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
		write := func() (offset int64) {
			record, err := writer.ProduceSync(ctx, kgo.SliceRecord(make([]byte, recordBytes))).First()
			l.Check(err)
			return record.Offset
		}
		var last int64
		for range backlog {
			last = write()
		}
		go func() { _ = producer.EndTransaction(ctx, kgo.TryCommit) }() // the result is read from the coordinator's state
		l.Await("the commit is complete", func() bool {
			described, _ := kadm.NewClient(writer).DescribeTransactions(ctx, "slow")
			return described["slow"].State == "CompleteCommit"
		})
		// There may be a second marker if the first is replicated just between two calls.
		if markers := write() - last - 1; markers > 2 {
			t.Errorf("the marker was written %d times", markers)
		}
	})
}

// The checkpoint of a clean stop has the transaction as aborted, without its start time. The replica then truncates the marker, and
// leads again before the coordinator can repeat it.
func TestT62TruncatedAbortMarkerIsNoHangingTransaction(t *testing.T) {
	simulate(t, nodes(4), func(s *simulation) {
		s.StartAll()
		coordinator := s.Controller(s.T, s.Nodes[0])
		others := s.Others(coordinator)
		first, second, third := others[0], others[1], others[2]
		topic := s.NewTopic(s.T, map[string]string{"min.insync.replicas": "3"}, idsOf(others), idsOf(others))
		awaitISR := func(leader *brokertest.Node, size int) {
			for partition := range int32(2) {
				coordinator.AwaitPartition(s.T, topic, partition, func(p brokertest.Partition) bool {
					return p.Leader == leader.ID && len(p.ISR) == size
				})
			}
		}

		x := brokertest.Dial(s.T, coordinator.Addr).NewTransactor(topic)
		toCoordinator := x.Conn
		brokertest.Want(s.T, "the code of the enrolment", x.Add(0, 1), brokertest.ErrNone)
		x.Conn = brokertest.Dial(s.T, first.Addr)
		brokertest.Want(s.T, "the code of the batch", x.Produce(11, "aborted", 0, 1), brokertest.ErrNone)

		heal := isolate(first, second, third)
		x.Conn = toCoordinator
		brokertest.Want(s.T, "the code of the abort", x.End(3, false), brokertest.ErrNone)
		time.Sleep(100 * time.Millisecond)
		first.Stop(s.T)
		heal()
		awaitISR(second, 2)

		// Below min.insync.replicas no marker is written.
		s.kill(third)
		awaitISR(second, 1)
		first.Restart(s.T)
		awaitISR(second, 2)
		second.Stop(s.T)
		awaitISR(first, 1)

		s.StartAll()
		s.wantNothingCommitted(first, topic)
		brokertest.Want(s.T, "the marker was truncated", strings.Contains(first.Log(), "replica truncates to match the leader"), true)
		brokertest.Want(s.T, "a hanging transaction is reported", strings.Contains(first.Log(), "a hanging transaction"), false)
	})
}
