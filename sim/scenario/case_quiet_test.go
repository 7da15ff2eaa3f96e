//go:build sim

package scenario

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/sim/kernel"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// In a quiet cluster, no other request finds a fault before the client's own. franz-go then asks for metadata at most every 5 s,
// so a refresh just before the handover is the worst case.

// sicken begins a fault, and mostly makes the client refresh its metadata at some time around the handover.
func (s *simulation) sicken(n *bt.Node, client *kgo.Client) (fault string) {
	time.Sleep(lab.Probation + rand.N(5*time.Second))
	f := bt.Pick(s.sicknesses()...)
	f.begin(n)
	if rand.IntN(4) > 0 {
		time.AfterFunc(rand.N(7*time.Second), client.ForceMetadataRefresh)
	}
	return f.name
}

func (s *simulation) judgePause(fault string, pause time.Duration) {
	s.T.Logf("%s: the client paused for %v", fault, pause)
	if pause > lab.PauseMax {
		s.T.Errorf("that is more than %v", lab.PauseMax)
	}
}

func TestN99OnlyRecordOfAQuietCluster(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		sick := bt.Pick(s.Nodes...)
		topic := s.NewPartition(sick).Topic.Name
		open := func(options ...kgo.Opt) *kgo.Client {
			client, err := kgo.NewClient(slices.Concat(bt.ClientOptions(), options, []kgo.Opt{kgo.SeedBrokers(s.Addrs()...)})...)
			s.Check(err)
			return client
		}
		consumer := open(kgo.ConsumeTopics(topic))
		producer := bt.Pick(consumer, open())
		pass := func(value string) time.Duration {
			began := time.Now()
			s.Check(producer.ProduceSync(s.T.Context(), &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr())
			for read := false; !read; {
				consumer.PollFetches(s.T.Context()).EachRecord(func(r *kgo.Record) { read = string(r.Value) == value })
			}
			return time.Since(began)
		}
		pass("before")
		fault := s.sicken(sick, bt.Pick(producer, consumer))
		s.judgePause(fault, pass("after"))
	})
}

func TestN99OnlyClientOfAQuietCluster(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		c := s.startDefaultClient()
		fault, longest := s.sicken(bt.Pick(s.Nodes...), c.Clients[0]), time.Duration(0)
		for began := time.Now(); time.Since(began) < 2*lab.PauseMax; time.Sleep(50 * time.Millisecond) {
			for _, sent := range c.pending {
				longest = max(longest, kernel.Now()-sent)
			}
		}
		s.judgePause(fault, longest)
	})
}
