package sizing

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/bench"
	"millrace/bench/peer"
	"millrace/bench/sample"
	"millrace/bench/tune/needs"
	"millrace/bench/wire"
	"millrace/internal/sleep"
)

const (
	ageConfig = "millrace.compress.after.ms"
	racks     = "abcde" // one for each of replicasMax

	pollEvery = 50 * time.Millisecond
	// readyWithin bounds the start of the nodes, and that of a topic's replicas.
	readyWithin = 30 * time.Second
)

var errNotReady = fmt.Errorf("it was not ready within %v", readyWithin)

// cluster is the nodes of a trial.
type cluster struct {
	*peer.Nodes
	endpoints []bench.Endpoint
	client    *kgo.Client
	admin     *kadm.Client
}

// start starts nodes that encrypt their links, as those on different hosts do.
func (t *trial) start(ctx context.Context, settings ...string) (*cluster, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, readyWithin, errNotReady)
	defer cancel()
	spec := peer.Millrace("millrace", t.Binary, "", settings)
	spec.Racks = racks
	spec.HasSecret = true
	nodes, err := spec.StartNodes(ctx, t.Dir, t.Nodes)
	if err != nil {
		return nil, err
	}

	c := &cluster{Nodes: nodes}
	for _, n := range nodes.All {
		c.endpoints = append(c.endpoints, bench.LocalEndpoint(n.Admin))
	}
	if c.client, err = kgo.NewClient(kgo.SeedBrokers(nodes.All[0].Address)); err != nil {
		return nil, nodes.Stop(err)
	}
	c.admin = kadm.NewClient(c.client)
	return c, nil
}

func (c *cluster) stop(err error) error {
	c.client.Close()
	return c.Stop(err)
}

// leaderOf returns the node that create makes the leader of a partition.
func (c *cluster) leaderOf(partition int32) *peer.Process { return c.All[int(partition)%len(c.All)] }

// create makes a topic that keeps all its records, and returns the history of an idempotent producer with acks=all.
func (c *cluster) create(ctx context.Context, s *sample.Stream, name string, partitions, replicas int,
	configs map[string]string) (*sample.History, error) {
	topic := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: -1}
	for p := range partitions {
		assigned := kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(p)}
		for i := range replicas {
			assigned.Replicas = append(assigned.Replicas, int32((p+i)%len(c.All)+1))
		}
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, assigned)
	}
	all := map[string]string{"retention.ms": "-1"}
	maps.Copy(all, configs)
	for key, value := range all {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}

	ctx, cancel := context.WithTimeoutCause(ctx, readyWithin, errNotReady)
	defer cancel()
	request := &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{topic}, TimeoutMillis: int32(readyWithin.Milliseconds())}
	created, err := request.RequestWith(ctx, c.client)
	if err != nil {
		return nil, fmt.Errorf("create a topic: %w", err)
	}
	for _, result := range created.Topics {
		if refusal := kerr.ErrorForCode(result.ErrorCode); errors.Is(refusal, kerr.InvalidConfig) && result.ErrorMessage != nil {
			return nil, &bench.UsageError{Err: fmt.Errorf("--topic-config: %s", *result.ErrorMessage)}
		} else if refusal != nil {
			return nil, fmt.Errorf("create a topic: %w", refusal)
		}
	}

	h := &sample.History{Stream: s, Topic: name, Acks: -1, Ends: make([]int64, partitions)}
	for err = c.open(ctx, h); err != nil; err = c.open(ctx, h) {
		if !sleep.For(ctx, pollEvery) {
			return nil, fmt.Errorf("create a topic: %w: %w", context.Cause(ctx), err)
		}
	}
	return h, nil
}

// open gets a producer id, and fails unless each leader serves its partitions.
func (c *cluster) open(ctx context.Context, h *sample.History) error {
	ctx, hangUp := context.WithCancel(ctx)
	defer hangUp()
	for first := range int32(min(len(c.All), len(h.Ends))) {
		conn, err := wire.Dial(ctx, c.leaderOf(first).Address)
		if err != nil {
			return err
		}
		fetches := 0
		if _, err := conn.Follow(h.Topic, c.ledWith(first, h), func([]wire.Position) bool { fetches++; return fetches > 1 }); err != nil {
			return err
		}
	}

	id, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(ctx, c.client)
	if err != nil {
		return err
	}
	h.Producer = id.ProducerID
	return kerr.ErrorForCode(id.ErrorCode)
}

// ledWith returns the log ends of the partitions that have the same leader as one of the first.
func (c *cluster) ledWith(first int32, h *sample.History) (ends []wire.Position) {
	for p := int(first); p < len(h.Ends); p += len(c.All) {
		ends = append(ends, wire.Position{Partition: int32(p), Offset: h.Ends[p]})
	}
	return ends
}

// storedBytes returns the size of a topic on the first node, without preallocated space.
func (c *cluster) storedBytes(ctx context.Context, h *sample.History) (bytes float64, _ error) {
	dirs, err := c.admin.DescribeBrokerLogDirs(ctx, 1, nil)
	dirs.EachPartition(func(p kadm.DescribedLogDirPartition) {
		if p.Topic == h.Topic {
			bytes += float64(p.Size)
		}
	})
	if err == nil && bytes == 0 {
		err = fmt.Errorf("the first node reports no size of %s", h.Topic)
	}
	return bytes, err
}

// logOf returns the configs of a topic that bear on its size.
func (c *cluster) logOf(ctx context.Context, topic string) (log needs.Log, _ error) {
	described, err := c.admin.DescribeTopicConfigs(ctx, topic)
	if err != nil {
		return log, err
	}
	values := map[string]string{}
	for _, resource := range described {
		for _, config := range resource.Configs {
			values[config.Key] = config.MaybeValue()
		}
	}

	number := func(key string) float64 {
		n, failed := strconv.ParseFloat(values[key], 64)
		if failed != nil {
			err = fmt.Errorf("the broker reports no %s of %s", key, topic)
		}
		return n
	}
	log.SegmentBytes = number("segment.bytes")
	log.SegmentSeconds = number("segment.ms") / 1000
	log.CompressAfterSeconds = number(ageConfig) / 1000
	log.DeleteDelaySeconds = number("file.delete.delay.ms") / 1000
	return log, err
}

// timed returns the CPU seconds that all nodes use during some work, and the seconds that it takes.
func (c *cluster) timed(work func() error) (cpu, elapsed float64, _ error) {
	before, _ := c.CPUTime() // The second reading fails too.
	began := time.Now()
	if err := work(); err != nil {
		return 0, 0, err
	}
	after, err := c.CPUTime()
	return (after - before).Seconds(), time.Since(began).Seconds(), err
}
