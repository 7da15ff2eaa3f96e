package storage

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	bt "millrace/test/brokertest"
)

// BenchmarkProduceBesideScrubber alternates between a scrubber that is off and one that is behind, and so reads 2 GB as fast as
// it ever does. It reports the median of the rounds' ratios of the producer's p99, with the lowest and the highest.
func BenchmarkProduceBesideScrubber(b *testing.B) {
	const rounds, requests = 9, 1500
	broker := bt.Start(b, nil)
	c := bt.Dial(b, broker.Addr)
	old := broker.NewTopic(b, 1, map[string]string{"retention.ms": "-1", "flush.messages": "100"})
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
	for _, flush := range []string{"9223372036854775807", "1"} {
		b.Run(fmt.Sprint("fsync=", flush == "1"), func(b *testing.B) {
			topic := broker.NewTopic(b, 1, map[string]string{"retention.ms": "-1", "flush.messages": flush})
			var ratios, calm []float64
			before := scrubbed()
			for round := range rounds {
				var p99 [2]time.Duration
				for turn := range 2 {
					on := (round + turn) % 2
					if code, text := c.SetBrokerConfigs(true, map[string]string{"millrace.scrub.period.ms": fmt.Sprint(10 * on)}); code != 0 {
						b.Fatal(text)
					}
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
