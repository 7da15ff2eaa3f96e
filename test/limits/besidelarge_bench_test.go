package limits

import (
	"strings"
	"testing"
	"time"

	bt "millrace/test/brokertest"
)

// BenchmarkBesideLargeRequests reports the end-to-end p99 of a producer and a consumer while another client sends one
// CPU-heavy request after the other, with short pauses.
func BenchmarkBesideLargeRequests(b *testing.B) {
	broker := bt.Start(b, map[string]string{"auto.create.topics.enable": "false"})
	topic := broker.NewTopic(b, 1, nil)
	f := func(name string, frame []byte) {
		b.Run(name, func(b *testing.B) {
			c, pair := bt.Dial(b, broker.Addr), watchBystanders(b, broker)
			defer pair.stop()
			for b.Loop() {
				c.SendFrame(frame)
				if _, err := c.ReadFrame(bt.Patience); err != nil {
					b.Fatal(err)
				}
				<-time.After(100 * time.Millisecond)
			}
			b.ReportMetric(pair.p99().Seconds()*1000, "p99-ms")
		})
	}
	packed := bt.BatchOf(strings.Repeat("x", decodedMax+1)).Compressed(bt.Gzip).Encode()
	f("Produce", bt.FrameOf(bt.ProduceRequest(9, -1, topic, bt.Part{Records: packed}), 9, 1, nil))
	f("Fetch", bt.FrameOf(fetchOf(12, topic, 100_000, -1), 12, 1, nil))
	f("Metadata", bt.FrameOf(metadataOf(500_000), 1, 1, nil))
	f("CreateTopics", bt.FrameOf(createOf(10_000), 7, 1, nil))
}
