//go:build sim

package scenario

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// After the first batch the source asks for a pause of more than 10 seconds.
func TestX35QuotaOnTheSource(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		s.StartAlone()
		source := s.newSource()
		from, to := source.Nodes[0], s.Nodes[0]
		topic := from.NewTopic(s.T, 1, map[string]string{"max.message.bytes": "8000000"})
		for _, size := range []int{2_200_000, 200_000} {
			bt.Dial(s.T, from.Addr).MustProduce(topic, 0, bt.BatchOf(strings.Repeat("v", size)))
		}
		client, err := kgo.NewClient(kgo.SeedBrokers(from.Addr))
		s.Check(err)
		altered, err := kadm.NewClient(client).AlterClientQuotas(s.T.Context(), []kadm.AlterClientQuotaEntry{{
			Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: new("millrace-mirror")}},
			Ops:    []kadm.AlterClientQuotaOp{{Key: "consumer_byte_rate", Value: 100_000}},
		}})
		s.Check(err)
		s.Check(altered[0].Err)
		s.mirror(source)
		s.Await("both batches are copied", func() bool { return lab.WireClient{T: s.T, Node: to, Topic: topic}.LogEnd() == 2 })
		if fetched := to.Metric(s.T, "millrace_mirror_fetched_bytes_total"); fetched > 4_000_000 {
			s.T.Errorf("%v bytes were fetched, so the first batch came twice", fetched)
		}
	})
}

// One batch takes 12 seconds, and every timeout is 10.
func TestX35SlowLink(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		s.StartAlone()
		source := s.newSource()
		from, to := source.Nodes[0], s.Nodes[0]
		const batchBytes = 3_000_000
		large, value := map[string]string{"max.message.bytes": "8000000"}, strings.Repeat("v", batchBytes)
		topic, conn := from.NewTopic(s.T, 1, large), bt.Dial(s.T, from.Addr)
		s.mirror(source)
		s.Await("the topic is mirrored", func() bool { return bt.Dial(s.T, to.Addr).TopicExists(topic.Name) })
		from.Host().BytesPerSecond = batchBytes / 12
		conn.MustProduce(topic, 0, bt.BatchOf(value))
		s.Await("the batch is copied", func() bool { return lab.WireClient{T: s.T, Node: to, Topic: topic}.LogEnd() == 1 })
		if out, err := s.mirrorCommand("status", "--verify"); err != nil || !strings.Contains(out, "verified: 1 record") {
			s.T.Errorf("%v: %s", err, out)
		}
		out, err := s.command("consume", topic.Name, "--broker", from.Addr)
		s.Check(err)
		bt.Want(s.T, "the record was consumed", strings.Contains(out, value), true)
		written := from.NewTopic(s.T, 1, large)
		_, err = bt.CommandWithInput(s.run.Clients, value, "produce", written.Name, "--batch-bytes", "4000000", "--codec", "none",
			"--broker", from.Addr)
		s.Check(err)
	})
}

func TestX13PauseBeyondDeleteRetention(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		s.StartAlone()
		source := s.newSource()
		from, to := source.Nodes[0], s.Nodes[0]
		topic := from.NewTopic(s.T, 1, map[string]string{"cleanup.policy": "compact", "max.compaction.lag.ms": "1000",
			"delete.retention.ms": "10000"})
		conn := bt.Dial(s.T, from.Addr)
		put := func(value []byte) {
			conn.MustProduce(topic, 0, bt.NewBatch(bt.Record{Key: []byte("key"), Value: value, Timestamp: bt.Now()}))
		}
		put([]byte("value"))
		s.mirror(source)
		s.Await("the record is copied", func() bool { return lab.WireClient{T: s.T, Node: to, Topic: topic}.LogEnd() == 1 })
		s.kill(to)
		put(nil)
		conn.MustProduce(topic, 0, bt.NewBatch(keyed("last", []byte("v"))))
		s.Await("the tombstone is gone", func() bool { return len(conn.Records(topic, 0, 0)) == 1 })
		to.Restart(s.T)
		for flag, want := range map[string]string{"--check": "compacted its log from offset 1 on",
			"--verify": "only the copy has a record at offset 0, the last value of its key"} {
			s.Await("the status says: "+want, func() bool {
				out, err := s.mirrorCommand("status", flag)
				return err != nil && strings.Contains(out, want)
			})
		}
		kept := bt.Dial(s.T, to.Addr).Records(bt.Topic{Name: topic.Name}, 0, 0)
		bt.Require(s.T, "the records in the copy", len(kept), 1)
		bt.Require(s.T, "the value in the copy", string(kept[0].Value), "value")
	})
}
