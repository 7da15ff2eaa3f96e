package protocol

import (
	"fmt"
	"testing"

	"millrace/perf/proc"
	bt "millrace/test/brokertest"
)

// BenchmarkFetchSession produces one record while a session's long poll waits. Only 8 partitions get records, so that the
// produce costs the same for each size of session.
func BenchmarkFetchSession(b *testing.B) {
	for _, partitions := range []int32{8, 64, 400} {
		b.Run(fmt.Sprint("partitions=", partitions), func(b *testing.B) {
			broker := bt.Start(b, nil)
			topic, producer, batch := broker.NewTopic(b, partitions, nil), bt.Dial(b, broker.Addr), bt.BatchOf("v")
			session := bt.Dial(b, broker.Addr).NewFetchSession(topic, partitions, 13)
			session.Request(0)
			before, _ := proc.CPUTime(broker.Pid)
			for i := int32(0); b.Loop(); i++ {
				receive := session.Send(10_000)
				producer.MustProduce(topic, i%8, batch)
				receive()
			}
			after, _ := proc.CPUTime(broker.Pid)
			b.ReportMetric(float64((after-before).Microseconds())/float64(b.N), "broker-us/op")
		})
	}
}
