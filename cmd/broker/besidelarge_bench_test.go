package broker_test

import (
	"strings"
	"testing"
	"time"

	"millrace/cmd/broker/brokertest"
)

// BenchmarkBesideLargeRequests reports the end-to-end p99 of a producer and a consumer while another client sends one
// CPU-heavy request after the other, with short pauses.
func BenchmarkBesideLargeRequests(b *testing.B) {
	broker := brokertest.Start(b, map[string]string{"auto.create.topics.enable": "false"})
	topic := broker.NewTopic(b, 1, nil)
	f := func(name string, frame []byte) {
		b.Run(name, func(b *testing.B) {
			c, pair := brokertest.Dial(b, broker.Addr), watchBystanders(b, broker)
			defer pair.stop()
			for b.Loop() {
				c.SendFrame(frame)
				if _, err := c.ReadFrame(brokertest.Patience); err != nil {
					b.Fatal(err)
				}
				<-time.After(100 * time.Millisecond)
			}
			b.ReportMetric(pair.p99().Seconds()*1000, "p99-ms")
		})
	}
	packed := batchOf(strings.Repeat("x", decodedMax+1)).Compressed(brokertest.Gzip).Encode()
	f("Produce", brokertest.FrameOf(brokertest.ProduceRequest(9, -1, topic, brokertest.Part{Records: packed}), 9, 1, nil))
	f("Fetch", brokertest.FrameOf(fetchOf(12, topic, 100_000, -1), 12, 1, nil))
	f("Metadata", brokertest.FrameOf(metadataOf(500_000), 1, 1, nil))
	f("CreateTopics", brokertest.FrameOf(createOf(10_000), 7, 1, nil))
}
