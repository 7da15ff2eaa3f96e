package routine

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	floodTopic      = "flood"
	floodProducers  = 16
	floodPartitions = 6
)

// flood saturates the cluster until the test ends. Its producers go past the proxies, so what they meet is not judged. Nor is
// its topic: a replica that returns need not catch up with producers that take all that the nodes can do.
func (c *cluster) flood() {
	_, err := c.admin.CreateTopic(c.t.Context(), floodPartitions, nodes, map[string]*string{"segment.bytes": new("33554432"),
		"retention.bytes": new("33554432"), "file.delete.delay.ms": new("0"), "millrace.compress.after.ms": new("-1")}, floodTopic)
	check(c.t, err)

	ctx, stop := context.WithCancel(c.t.Context())
	began := time.Now()
	value := make([]byte, 100_000)
	var acknowledged atomic.Int64
	var running sync.WaitGroup
	for range floodProducers {
		client := c.connect(kgo.MaxBufferedBytes(8 << 20))
		running.Go(func() {
			defer client.Close()
			for i := int32(0); ctx.Err() == nil; i++ {
				client.Produce(ctx, &kgo.Record{Topic: floodTopic, Partition: i % floodPartitions, Value: value}, func(_ *kgo.Record, err error) {
					if err == nil {
						acknowledged.Add(int64(len(value)))
					}
				})
			}
		})
	}

	c.t.Cleanup(func() {
		stop()
		running.Wait()
		c.t.Logf("the flood had %.0f MB/s", float64(acknowledged.Load())/1e6/time.Since(began).Seconds())
		if acknowledged.Load() == 0 {
			c.t.Error("nothing of the flood was acknowledged")
		}
	})
}
