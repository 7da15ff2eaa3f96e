package bottlenecks

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/perf/diagnosis"
)

// habit runs an application with a habit, expects a finding, and runs it again as the advice has it.
func habit(t *testing.T, cause diagnosis.Cause, phrase string, bad func(stage) (stop func()), good func(stage, diagnosis.Finding)) {
	run(t, func(s stage) {
		s.start("--partitions 6")
		others := s.startInnocents()
		stop := bad(s)
		time.Sleep(3 * time.Second) // A new group waits that long for further members.
		f := s.named(cause, phrase)

		stop()
		good(s, f)
		time.Sleep(3 * time.Second) // The new application must be at work before its cure is judged.
		others.curedHarmlessly(f)
	})
}

func TestMetadataInALoop(t *testing.T) {
	habit(t, diagnosis.RequestFlood, `Metadata requests`,
		func(s stage) func() { return s.app("describe", 0) },
		func(s stage, _ diagnosis.Finding) { s.app("describe", 10) })
}

func TestFetchesWithoutAWait(t *testing.T) {
	habit(t, diagnosis.RequestFlood, `that get no records`,
		func(s stage) func() { return s.app("process", 0, "fetch.wait.max.ms=0") },
		func(s stage, f diagnosis.Finding) {
			s.app("process", 0, fmt.Sprint("fetch.wait.max.ms=", s.advised(f, "fetch.max.wait.ms")))
		})
}

func TestCommitForEachRecord(t *testing.T) {
	habit(t, diagnosis.RequestFlood, `OffsetCommit requests`,
		func(s stage) func() {
			s.produceOrders()
			return s.app("commit", 0)
		},
		func(s stage, _ diagnosis.Finding) { s.app("commit", 1) })
}

func TestTransactionForEachRecord(t *testing.T) {
	habit(t, diagnosis.RequestFlood, `for transactions of 1.0 records`,
		func(s stage) func() { return s.app("transact", 0) },
		func(s stage, _ diagnosis.Finding) { s.app("transact", 0.1) })
}

func TestWaitingForEachRecord(t *testing.T) {
	habit(t, diagnosis.RoundTrips, `"culprit"`,
		func(s stage) func() { return s.app("wait", 1) },
		func(s stage, _ diagnosis.Finding) { s.app("wait", 10_000) })
}

func TestOneRequestInFlight(t *testing.T) {
	single := []kgo.Opt{kgo.DisableIdempotentWrite(), kgo.MaxProduceRequestsInflightPerBroker(1)}
	produce := func(s stage, options ...kgo.Opt) func() {
		options = append(options, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(1024))
		return s.produce(load{rate: 30_000, bytes: 100}, options...)
	}
	habit(t, diagnosis.RoundTrips, `"shop"`,
		func(s stage) func() { return produce(s, single...) },
		func(s stage, _ diagnosis.Finding) { produce(s) })
}

func TestTinyBatchesOverManyTopics(t *testing.T) {
	const topics = 40
	spread := func(s stage, options ...kgo.Opt) (stop func()) {
		client := s.client("culprit", options...)
		s.T.Cleanup(client.Close)
		return s.repeat(7*time.Millisecond, func(ctx context.Context) {
			for i := range topics {
				client.Produce(ctx, &kgo.Record{Topic: fmt.Sprint("t", i), Value: make([]byte, 100)}, nil)
			}
		})
	}
	habit(t, diagnosis.TinyBatches, `client "culprit"`,
		func(s stage) func() {
			for i := range topics {
				s.paste(fmt.Sprint("millrace topic create --replication-factor 3 --partitions 1 t", i))
			}
			return spread(s, kgo.ProducerLinger(5*time.Millisecond))
		},
		func(s stage, f diagnosis.Finding) {
			spread(s, kgo.ProducerLinger(time.Duration(s.advised(f, "linger.ms"))*time.Millisecond))
		})
}

func TestManySlowProducers(t *testing.T) {
	run(t, func(s stage) {
		s.StartAll()
		s.createOn("orders", 1, nil, 1, 2, 3)
		var sensors []*kgo.Client
		for range 600 {
			sensors = append(sensors, s.client("sensor", kgo.ProducerLinger(50*time.Millisecond)))
		}
		t.Cleanup(func() {
			var closing sync.WaitGroup
			for _, sensor := range sensors {
				closing.Go(sensor.Close)
			}
			closing.Wait()
		})

		s.repeat(0, func(ctx context.Context) {
			for _, sensor := range sensors {
				sensor.Produce(ctx, kgo.StringRecord("21.5"), nil)
				time.Sleep(500 * time.Microsecond)
			}
		})
		s.diagnose(s.Nodes[1], "settling")
		s.nothing(s.Nodes[1], "slow", "No limit of this load")
	})
}
