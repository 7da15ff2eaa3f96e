//go:build sim

package scenario

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/internal/hotpath"
	"millrace/sim/probe"
	bt "millrace/test/brokertest"
)

func TestPollTooWideToWatchIsRetried(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		n := s.Nodes[0]
		n.Thresholds = hotpath.Defaults()
		n.Thresholds.WatchedSlotsMax = 1
		s.StartAlone()
		topic := n.NewTopic(s.T, 2, nil)
		session := bt.Dial(s.T, n.Addr).NewFetchSession(topic, 2, 12)
		session.Request(0)
		receive := session.Send(5000)
		time.Sleep(time.Second + rand.N(time.Second))
		bt.Dial(s.T, n.Addr).MustProduce(topic, 1, bt.BatchOf("v"))
		began := time.Now()
		if receive(); session.Offsets[1] != 1 || time.Since(began) > 200*time.Millisecond {
			s.T.Errorf("after %v the session is at %v", time.Since(began), session.Offsets)
		}
		s.wantPath("wake: too wide to watch")
	})
}

func TestPollForManyBatchesGivesUpTheCache(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		s.StartAlone()
		n, records := s.Nodes[0], hotpath.Defaults().PollBatchesMax+50
		topic, producer, consumer := n.NewTopic(s.T, 1, nil), bt.Dial(s.T, n.Addr), bt.Dial(s.T, n.Addr)
		producer.MustProduce(topic, 0, bt.BatchOf("v"))
		consumer.FetchParts(bt.FetchRequest(12, 0, topic, bt.FetchFrom{BytesMax: 1 << 20})) // From now on, Produce fills the cache.
		req := bt.FetchRequest(12, 0, topic, bt.FetchFrom{Offset: 1, BytesMax: 1 << 20})
		req.MinBytes, req.MaxWaitMillis = 100_000, 20_000
		answered := make(chan []kmsg.FetchResponseTopicPartition, 1)
		go func() { answered <- consumer.FetchParts(req) }()
		for range records - 1 {
			producer.MustProduce(topic, 0, bt.BatchOf("v"))
		}
		producer.MustProduce(topic, 0, bt.BatchOf(string(make([]byte, req.MinBytes))))
		began := time.Now()
		batches, err := bt.DecodeBatches((<-answered)[0].RecordBatches)
		if err != nil || len(batches) != records || time.Since(began) > 100*time.Millisecond {
			s.T.Errorf("%d of %d batches after %v (%v)", len(batches), records, time.Since(began), err)
		}
		s.wantPath("wake: a poll gives up the cache")
	})
}

// A worker plans a wide Fetch and its loop begins to watch later, so an append in between notifies nobody.
func TestPollSeesAnAppendBeforeItsWatch(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		n := s.Nodes[0]
		n.Thresholds = hotpath.Defaults()
		n.Thresholds.WideRequest, n.Host().StallOneIn = 1, 30
		s.StartAlone()
		topic, producer := n.NewTopic(s.T, 2, nil), bt.Dial(s.T, n.Addr)
		session := bt.Dial(s.T, n.Addr).NewFetchSession(topic, 2, 12)
		session.Request(0)
		for step := range int64(500) {
			receive := session.Send(20_000)
			producer.MustProduce(topic, 1, bt.BatchOf("v"))
			began := time.Now()
			if receive(); session.Offsets[1] != step+1 || time.Since(began) > 5*time.Second {
				s.T.Fatalf("step %d: after %v the session is at %v", step, time.Since(began), session.Offsets)
			}
		}
		s.wantPath("wake: a change before the watch")
	})
}

func (s *simulation) wantPath(name string) {
	if probe.Paths()[name] == 0 {
		s.T.Errorf("the path %q was not taken", name)
	}
}
