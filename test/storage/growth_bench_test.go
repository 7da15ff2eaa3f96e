package storage

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	bt "millrace/test/brokertest"
)

const growthTopicPartitions = 100

// BenchmarkGrowth shows how costs grow with the number of partitions. It reports, in seconds: the first record into
// each partition, the longest produce of another client meanwhile, the start after SIGKILL, the stop right after all
// topics were deleted, and the start after that.
func BenchmarkGrowth(b *testing.B) {
	if bt.Outside() != "" {
		b.Skip("kills a broker of its own")
	}
	for _, partitions := range []int{3_000, 30_000, 100_000} {
		b.Run(strconv.Itoa(partitions), func(b *testing.B) {
			sum := map[string]time.Duration{}
			for range b.N {
				measureGrowth(b, partitions, sum)
			}
			for unit, total := range sum {
				b.ReportMetric(total.Seconds()/float64(b.N), unit)
			}
			b.ReportMetric(0, "ns/op")
		})
	}
}

func measureGrowth(b *testing.B, partitions int, sum map[string]time.Duration) {
	timed := func(unit string, f func()) {
		began := time.Now()
		f()
		sum[unit] += time.Since(began)
	}
	broker := bt.Start(b, nil)
	defer broker.End()
	var topics []string
	var records []*kgo.Record
	for i := range partitions / growthTopicPartitions {
		topics = append(topics, fmt.Sprintf("growth-%d", i))
		for p := range int32(growthTopicPartitions) {
			records = append(records, &kgo.Record{Topic: topics[i], Partition: p, Value: []byte("first")})
		}
	}
	client := growthClient(b, broker)
	for some := range slices.Chunk(topics, 50) {
		if r, err := kadm.NewClient(client).CreateTopics(b.Context(), growthTopicPartitions, 1, nil, some...); err != nil ||
			r.Error() != nil {
			b.Fatal(err, r.Error())
		}
	}

	stopNeighbour := startNeighbour(b, broker)
	timed("s-first-records", func() {
		if err := client.ProduceSync(b.Context(), records...).FirstErr(); err != nil {
			b.Error(err)
		}
	})
	sum["s-neighbour-max"] += stopNeighbour()
	client.Close()

	broker.Kill(b)
	timed("s-start-killed", func() { broker.Restart(b) })

	client = growthClient(b, broker)
	if r, err := kadm.NewClient(client).DeleteTopics(b.Context(), topics...); err != nil || r.Error() != nil {
		b.Fatal(err, r.Error())
	}
	client.Close()
	timed("s-stop-deleted", func() { broker.Stop(b) })
	timed("s-start-deleted", func() { broker.Restart(b) })
}

func growthClient(b *testing.B, broker *bt.Broker) *kgo.Client {
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	if err != nil {
		b.Fatal(err)
	}
	return client
}

// startNeighbour produces to a topic of its own every 10 ms. stop returns the highest latency.
func startNeighbour(b *testing.B, broker *bt.Broker) (stop func() time.Duration) {
	topic, client := broker.NewTopic(b, 1, nil), growthClient(b, broker)
	produce := func() time.Duration {
		began := time.Now()
		if err := client.ProduceSync(b.Context(), &kgo.Record{Topic: topic.Name, Value: []byte("tick")}).FirstErr(); err != nil {
			b.Error(err)
		}
		return time.Since(began)
	}
	produce() // connects and gets a producer id
	ctx, cancel := context.WithCancel(b.Context())
	result := make(chan time.Duration)
	go func() {
		longest := time.Duration(0)
		for tick := time.Tick(10 * time.Millisecond); ctx.Err() == nil; <-tick {
			longest = max(longest, produce())
		}
		client.Close()
		result <- longest
	}()
	return func() time.Duration { cancel(); return <-result }
}
