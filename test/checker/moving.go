package checker

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/test/brokertest"
	"millrace/test/lab"
)

// Moving is a topic of three replicas that the cluster places and may move, under a producer with acks=all. Unlike a Workload, it
// assumes nothing about where the replicas are.
type Moving struct {
	*lab.Lab
	Topic string

	client  *kgo.Client
	racks   sync.Map // by node id
	stop    context.CancelFunc
	running sync.WaitGroup
	acked   atomic.Int64
}

// StartMoving creates the topic and writes to it until Verify. Meanwhile no partition may lose a replica or a rack.
func StartMoving(l *lab.Lab, partitions int32, recordBytes int) *Moving {
	m := &Moving{Lab: l, Topic: brokertest.FreshName("moving")}
	spec := brokertest.NewTopicSpec(m.Topic, partitions, lab.WithMinISR(2))
	spec.ReplicationFactor = 3
	created := l.Nodes[0].Request(l.T, brokertest.CreateTopicsRequest(false, spec), 7).(*kmsg.CreateTopicsResponse)
	l.Check(kerr.ErrorForCode(created.Topics[0].ErrorCode))

	m.client = m.newClient(kgo.DefaultProduceTopic(m.Topic), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	ctx, stop := context.WithCancel(l.T.Context())
	m.stop = stop
	l.T.Cleanup(func() {
		m.running.Wait()
		m.client.Close()
	})

	lab.RepeatUntilDone(ctx, &m.running, l.Paced(10*time.Millisecond), func() {
		record := kgo.KeySliceRecord(strconv.AppendInt(nil, m.acked.Load(), 10), make([]byte, recordBytes))
		if err := m.client.ProduceSync(l.T.Context(), record).FirstErr(); err == nil {
			m.acked.Add(1)
		} else if l.T.Context().Err() == nil {
			l.T.Errorf("a write has failed for good: %v", err)
		}
	})
	first := m.Partitions()
	lab.RepeatUntilDone(ctx, &m.running, 200*time.Millisecond, func() { m.checkNoWorse(first) })
	return m
}

func (m *Moving) newClient(options ...kgo.Opt) *kgo.Client {
	common := []kgo.Opt{kgo.SeedBrokers(m.Addrs()...), kgo.AlwaysRetryEOF(), kgo.MetadataMinAge(200 * time.Millisecond)}
	client, err := kgo.NewClient(slices.Concat(brokertest.ClientOptions(), common, options)...)
	m.Check(err)
	return client
}

// describe returns nil if no node answers in time.
func (m *Moving) describe() []brokertest.Partition {
	ctx, cancel := context.WithTimeout(m.T.Context(), 2*time.Second)
	defer cancel()
	resp, err := brokertest.MetadataRequest(m.Topic).RequestWith(ctx, m.client)
	if err != nil {
		return nil
	}

	for _, b := range resp.Brokers {
		if b.Rack != nil {
			m.racks.Store(b.NodeID, *b.Rack)
		}
	}
	return resp.Topics[0].Partitions
}

// Partitions returns the topic's partitions as some node has them.
func (m *Moving) Partitions() (partitions []brokertest.Partition) {
	m.Await("a node describes the topic", func() bool {
		partitions = m.describe()
		return len(partitions) > 0
	})
	return partitions
}

// Racks counts the racks of a partition. A node that has not been seen with a rack is one of its own.
func (m *Moving) Racks(p brokertest.Partition) int {
	racks := map[any]bool{}
	for _, id := range p.Replicas {
		rack, known := m.racks.Load(id)
		if !known {
			rack = id
		}
		racks[rack] = true
	}
	return len(racks)
}

func (m *Moving) checkNoWorse(first []brokertest.Partition) {
	for i, p := range m.describe() {
		if len(p.Replicas) < 3 || m.Racks(p) < m.Racks(first[i]) {
			m.T.Errorf("partition %d has gone from %v to %v", i, first[i].Replicas, p.Replicas)
		}
	}
}

// Placement returns the replicas of all partitions.
func (m *Moving) Placement() (text string) {
	for _, p := range m.Partitions() {
		text += fmt.Sprint(p.Replicas)
	}
	return text
}

// Count returns the number of partitions that match.
func (m *Moving) Count(match func(brokertest.Partition) bool) (count int) {
	for _, p := range m.Partitions() {
		if match(p) {
			count++
		}
	}
	return count
}

// On counts a node's replicas.
func (m *Moving) On(n *brokertest.Node) int {
	return m.Count(func(p brokertest.Partition) bool { return slices.Contains(p.Replicas, n.ID) })
}

// AwaitRedundancy waits until every partition has three replicas in sync, in three racks, and none on the given nodes.
func (m *Moving) AwaitRedundancy(without ...*brokertest.Node) {
	m.T.Helper()
	m.Await("all partitions have three replicas in three racks", func() bool {
		time.Sleep(200 * time.Millisecond)
		return m.Count(func(p brokertest.Partition) bool {
			stays := slices.ContainsFunc(without, func(n *brokertest.Node) bool { return slices.Contains(p.Replicas, n.ID) })
			return stays || len(p.Replicas) != 3 || len(p.ISR) != 3 || m.Racks(p) != 3
		}) == 0
	})
}

// AwaitWrites waits until some more records are acknowledged.
func (m *Moving) AwaitWrites(records int64) {
	m.T.Helper()
	wanted := m.acked.Load() + records
	m.Await("writes go on", func() bool { return m.acked.Load() >= wanted })
}

// StopWriting returns once the last write is acknowledged.
func (m *Moving) StopWriting() {
	m.stop()
	m.running.Wait()
}

// Verify expects each acknowledged record exactly once.
func (m *Moving) Verify() {
	m.T.Helper()
	m.StopWriting()

	consumer := m.newClient(kgo.ConsumeTopics(m.Topic))
	defer consumer.Close()
	ctx, cancel := context.WithTimeout(m.T.Context(), brokertest.Patience)
	defer cancel()
	seen := map[string]bool{}
	for int64(len(seen)) < m.acked.Load() {
		if ctx.Err() != nil {
			m.T.Fatalf("only %d of %d acknowledged records were read", len(seen), m.acked.Load())
		}
		for r := range consumer.PollFetches(ctx).RecordsAll() {
			if seen[string(r.Key)] {
				m.T.Errorf("record %s was read twice", r.Key)
			}
			seen[string(r.Key)] = true
		}
	}
	m.T.Logf("all %d acknowledged records were read", len(seen))
}
