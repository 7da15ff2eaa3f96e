package limits

import (
	"testing"
	"time"

	bt "millrace/test/brokertest"
)

// BenchmarkManyPartitions creates ten topics of 1,000 partitions each, writes a record to each partition, scrapes the metrics,
// and kills the broker. It reports the time to create the topics, the anonymous memory, the CPU time of a scrape, and the
// restart time, including after a kill right after the topics were deleted.
func BenchmarkManyPartitions(b *testing.B) {
	if bt.Outside() != "" {
		b.Skip("kills a broker of its own")
	}
	const topics, partitions = 10, 1000
	sum := map[string]float64{}
	for range b.N {
		broker := bt.Start(b, nil)
		began := time.Now()
		made := make([]bt.Topic, topics)
		for i := range made {
			made[i] = broker.NewTopic(b, partitions, nil)
		}
		sum["s-made"] += time.Since(began).Seconds()
		c := bt.Dial(b, broker.Addr)
		for _, topic := range made {
			c.FillPartitions(b, topic, partitions)
		}
		const reads = 10
		before := cpuTime(b, broker)
		for range reads {
			broker.Metrics(b)
		}
		sum["cpu-ms/metrics"] += float64((cpuTime(b, broker) - before).Milliseconds()) / reads
		sum["MiB"] += float64(broker.ResidentBytes(b)) / (1 << 20)
		restart := func() float64 {
			broker.Kill(b)
			began := time.Now()
			broker.Restart(b)
			return time.Since(began).Seconds()
		}
		sum["s-ready"] += restart()
		names := make([]string, topics)
		for i, topic := range made {
			names[i] = topic.Name
		}
		bt.Dial(b, broker.Addr).Request(bt.DeleteTopicsRequest(names...), 5)
		sum["s-ready-deleted"] += restart()
		broker.End()
	}
	for unit, total := range sum {
		b.ReportMetric(total/float64(b.N), unit)
	}
}
