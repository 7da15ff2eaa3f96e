package storage

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	bt "millrace/test/brokertest"
)

// BenchmarkProduceBesideScrubber alternates between a scrubber that is off and one that reads 2 GB: at the pace that a few
// terabytes need, and as fast as it ever does. It reports the median of the rounds' ratios of the producer's p99, with the lowest and the highest.
func BenchmarkProduceBesideScrubber(b *testing.B) {
	const rounds, requests = 9, 1500
	broker := bt.Start(b, nil)
	c := bt.Dial(b, broker.Addr)
	old := broker.NewTopic(b, 1, map[string]string{"retention.ms": "-1", "flush.messages": "100", bt.AcksFsync: "false"})
	batch := bt.BatchOf(strings.Repeat("v", 1e6))
	for range 2000 {
		c.MustProduce(old, 0, batch)
	}
	scrubbed := func() (bytes float64) {
		_, series, _ := strings.Cut(broker.Metrics(b), "\nmillrace_scrub_bytes_total{")
		_, value, _ := strings.Cut(series, "} ")
		fmt.Sscan(value, &bytes)
		return bytes
	}
	setPeriod := func(millis int) {
		if code, text := c.SetBrokerConfigs(true, map[string]string{"millrace.scrub.period.ms": fmt.Sprint(millis)}); code != 0 {
			b.Fatal(text)
		}
	}
	setPeriod(1000)
	bt.Eventually(b, "a pass has begun", func() bool { return scrubbed() > 0 })
	const never = "9223372036854775807"
	for _, row := range []struct {
		name, flush string
		period      int
	}{{"paced", never, 500_000}, {"paced+fsync", "1", 500_000}, {"behind", never, 10}, {"behind+fsync", "1", 10}} {
		b.Run(row.name, func(b *testing.B) {
			topic := broker.NewTopic(b, 1, map[string]string{"retention.ms": "-1", "flush.messages": row.flush, bt.AcksFsync: "false"})
			var ratios, calm []float64
			before := scrubbed()
			for round := range rounds {
				var p99 [2]time.Duration
				for turn := range 2 {
					on := (round + turn) % 2
					setPeriod(row.period * on)
					p99[on] = produceOnSchedule(b, broker, topic, requests)[requests*99/100]
				}
				ratios, calm = append(ratios, float64(p99[1])/float64(p99[0])), append(calm, p99[0].Seconds()*1000)
			}
			slices.Sort(ratios)
			slices.Sort(calm)
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(ratios[rounds/2], "p99-ratio")
			b.ReportMetric(ratios[0], "lowest")
			b.ReportMetric(ratios[rounds-1], "highest")
			b.ReportMetric(calm[rounds/2], "ms-p99-without")
			b.ReportMetric((scrubbed()-before)/1e6/(rounds*requests/scheduledRate), "MB/s-scrubbed")
		})
	}
}
