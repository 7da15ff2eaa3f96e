//go:build sim

package cluster

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	bt "millrace/test/brokertest"
)

// After the first batch the source asks for a pause of more than 10 seconds.
func TestX35QuotaOnTheSource(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		s.startAlone()
		source := s.newSource()
		from, to := source.Nodes[0], s.Nodes[0]
		topic := from.NewTopic(s.t, 1, map[string]string{"max.message.bytes": "8000000"})
		for _, size := range []int{2_200_000, 200_000} {
			bt.Dial(s.t, from.Addr).MustProduce(topic, 0, bt.BatchOf(strings.Repeat("v", size)))
		}
		client, err := kgo.NewClient(kgo.SeedBrokers(from.Addr))
		s.check(err)
		altered, err := kadm.NewClient(client).AlterClientQuotas(s.t.Context(), []kadm.AlterClientQuotaEntry{{
			Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: new("millrace-mirror")}},
			Ops:    []kadm.AlterClientQuotaOp{{Key: "consumer_byte_rate", Value: 100_000}},
		}})
		s.check(err)
		s.check(altered[0].Err)
		s.mirror(source)
		s.await("both batches are copied", func() bool { return wireClient{s.t, to, topic}.logEnd() == 2 })
		if fetched := to.Metric(s.t, "millrace_mirror_fetched_bytes_total"); fetched > 4_000_000 {
			s.t.Errorf("%v bytes were fetched, so the first batch came twice", fetched)
		}
	})
}
