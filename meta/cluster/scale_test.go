package cluster

import (
	"encoding/binary"
	"fmt"
	"runtime"
	"slices"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine/model"
)

// BenchmarkState, which `make bench-state` runs, uses 100 brokers in four racks and three replicas.
func BenchmarkState(b *testing.B) {
	for _, size := range [][2]int{{100, 100}, {1_000, 100}, {10_000, 100}, {10, 100_000}} {
		b.Run(fmt.Sprintf("%dx%d", size[0], size[1]), func(b *testing.B) {
			m := largeCluster(b, size[0], size[1])
			benchmarkSnapshot(b, m)
			benchmarkFailover(b, m)
		})
	}
}

func largeCluster(b *testing.B, topics, partitions int) *members {
	m := newMembers(b, slices.Repeat([]string{"a", "b", "c", "d"}, 25)...)
	for i := range topics {
		n := NewTopic{Name: fmt.Sprint("orders-", i), Partitions: int32(partitions), ReplicationFactor: 3}
		binary.BigEndian.PutUint64(n.ID[:], uint64(i+1)*0x9e3779b97f4a7c15)
		mustCreate(b, m.Client, n)
	}
	return m
}

// measure adds the CPU time of the process, collector included, which a busy host distorts less than the wall clock.
func measure(b *testing.B, f func()) {
	cpu := func() int64 {
		var usage syscall.Rusage
		if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
			b.Fatal(err)
		}
		return usage.Utime.Nano() + usage.Stime.Nano()
	}
	b.ReportAllocs()
	before := cpu()
	for b.Loop() {
		f()
	}
	b.ReportMetric(float64(cpu()-before)/1e6/float64(b.N), "CPU-ms/op")
}

func benchmarkFailover(b *testing.B, m *members) {
	apply := func(name string, c Command) {
		image, encoded := m.Image(), c.AppendCommand(nil)
		b.Run(name, func(b *testing.B) {
			measure(b, func() {
				m.machine.image.Store(image)
				if _, err := m.machine.Apply(encoded); err != nil {
					b.Fatal(err)
				}
			})
			b.ReportMetric(float64(len(encoded)), "command-B")
		})
	}
	apply("Fence", FenceBrokers{Brokers: m.sessions(1)})
	apply("Register", m.registration(1))
	apply("Unfence", UnfenceBrokers{m.sessions(1)})
	var changes []ISRChange
	for topic := range m.Image().Topics {
		for i, p := range topic.Partitions {
			if slices.Contains(p.Replicas, 1) {
				changes = append(changes,
					ISRChange{model.ShardID{Topic: topic.ID, Partition: int32(i)}, p.PartitionEpoch, m.sessions(1), nil, p.Leader})
			}
		}
	}
	apply("AlterOneISR", AlterISR{changes[:1]})
	apply("AlterItsISRs", AlterISR{changes[1:]})
}

func benchmarkSnapshot(b *testing.B, m *members) {
	snapshot := appendImage(nil, m.Image())
	b.Run("Snapshot", func(b *testing.B) {
		measure(b, func() { appendImage(nil, m.Image()) })
		b.ReportMetric(float64(len(snapshot))/1e6, "snapshot-MB")
		b.ReportMetric(float64(metadataBytes(m.Image()))/1e6, "Metadata-MB")
	})
	b.Run("Restore", func(b *testing.B) {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		restored := NewMachine()
		measure(b, func() {
			if err := restored.Restore(snapshot); err != nil {
				b.Fatal(err)
			}
		})
		runtime.GC()
		runtime.ReadMemStats(&after)
		b.ReportMetric(float64(after.HeapAlloc-before.HeapAlloc)/1e6, "heap-MB")
		runtime.KeepAlive(restored)
	})
}

// metadataBytes returns the size of the answer to Metadata v12 for all topics.
func metadataBytes(image *Image) int {
	response := kmsg.MetadataResponse{Version: 12}
	for _, b := range image.Brokers() {
		response.Brokers = append(response.Brokers, kmsg.MetadataResponseBroker{Host: "broker-000.example.com", Rack: &b.Rack})
	}
	for topic := range image.Topics {
		partitions := make([]kmsg.MetadataResponseTopicPartition, len(topic.Partitions))
		for i, p := range topic.Partitions {
			partitions[i].Replicas, partitions[i].ISR = p.Replicas, p.ISR
		}
		response.Topics = append(response.Topics, kmsg.MetadataResponseTopic{Topic: &topic.Name, Partitions: partitions})
	}
	return len(response.AppendTo(nil))
}
