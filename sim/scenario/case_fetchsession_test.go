//go:build sim

package scenario

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// A wake that is missed costs only the second until all partitions are looked at, which takes virtual time to notice.
func TestE30SessionLooksOnlyAtNewsAndMissesNone(t *testing.T) {
	const partitions, steps, promptly = 100, 1500, 400 * time.Millisecond
	simulate(t, nodes(1), func(s *simulation) {
		s.StartAlone()
		n := s.Nodes[0]
		topic, producer := n.NewTopic(s.T, partitions, nil), bt.Dial(s.T, n.Addr)
		conns := []*bt.Conn{bt.Dial(s.T, n.Addr), bt.Dial(s.T, n.Addr)}
		session, ends := conns[0].NewFetchSession(topic, partitions, bt.Pick[int16](7, 12, 13)), make([]int64, partitions)
		produce := func(p int32) { ends[p] = producer.MustProduce(topic, p, bt.BatchOf("v")) + 1 }
		session.Request(0)
		for step := range steps {
			p, other := rand.Int32N(partitions), rand.Int32N(partitions)
			switch kind := rand.IntN(200); {
			case kind == 0:
				session.Conn = bt.Pick(conns...)
			case kind == 1:
				n.NewTopic(s.T, 1, nil)
			case kind < 20:
				session.Seek(other, max(ends[other]-1, 0))
			case kind < 40 && other != p:
				session.Forget(other)
				produce(other)
				produce(p)
				if slices.ContainsFunc(session.Request(5000), func(r kmsg.FetchResponseTopicPartition) bool { return r.Partition == other }) {
					s.T.Fatalf("step %d: forgotten partition %d is served", step, other)
				}
				session.Seek(other, session.Offsets[other])
			case kind < 80:
				produce(other)
			}
			receive := session.Send(5000)
			if step%300 == 299 {
				time.Sleep(1500 * time.Millisecond) // The poll outlasts the parking.
			}
			produce(p)
			began := time.Now()
			for receive(); !slices.Equal(session.Offsets, ends) && time.Since(began) < promptly; {
				session.Request(5000)
			}
			if took := time.Since(began); took >= promptly {
				s.T.Fatalf("step %d: after %v the session is at %v, and the logs end at %v", step, took, session.Offsets, ends)
			}
		}
		if looked := n.Metric(s.T, "millrace_kafka_fetch_partitions_total"); looked > steps*partitions/4 {
			s.T.Errorf("%d steps looked at %v partitions", steps, looked)
		}

		produce(0)
		first, second := session.Send(5000), session.Send(5000)
		first()
		second()
		session.Request(100)
		receive, began := session.Send(5000), time.Now()
		producer.Request(bt.DeleteTopicsRequest(topic.Name), 5)
		if parts := receive(); len(parts) == 0 || parts[0].ErrorCode == bt.ErrNone || time.Since(began) > time.Second {
			s.T.Errorf("%v after the deletion: %+v", time.Since(began), parts)
		}
	})
}
