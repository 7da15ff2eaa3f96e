package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/bench/wire"
)

const requestTimeoutMs = 60_000

var errIncomplete = errors.New("the response is incomplete")

// ask is wire.Call on a connection of its own.
func ask[R kmsg.Response](ctx context.Context, address string, request kmsg.Request) (response R, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeoutMs*time.Millisecond)
	defer cancel()
	conn, err := wire.Dial(ctx, address)
	if err != nil {
		return response, err
	}
	return wire.Call[R](conn, request)
}

func (c *cluster) metadata(ctx context.Context, at int32, topics ...string) (*kmsg.MetadataResponse, error) {
	request := &kmsg.MetadataRequest{Version: 8, Topics: []kmsg.MetadataRequestTopic{}}
	for _, topic := range topics {
		request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: &topic})
	}
	return ask[*kmsg.MetadataResponse](ctx, c.node(at).Address, request)
}

// describe returns a topic's partitions, at least one.
func (c *cluster) describe(ctx context.Context, at int32, topic string) ([]kmsg.MetadataResponseTopicPartition, error) {
	m, err := c.metadata(ctx, at, topic)
	if err != nil {
		return nil, err
	}
	if len(m.Topics) == 0 || len(m.Topics[0].Partitions) == 0 {
		return nil, fmt.Errorf("node %d does not know topic %s", at, topic)
	}
	return m.Topics[0].Partitions, nil
}

func (c *cluster) raftLeader(ctx context.Context) (leader int32, err error) {
	err = c.await(ctx, func() error {
		m, err := c.metadata(ctx, 1)
		if err != nil {
			return err
		}
		leader = m.ControllerID
		if c.system == kafka { // Kafka's Metadata names a random broker as the controller.
			q, err := ask[*kmsg.DescribeQuorumResponse](ctx, c.node(1).Address, &kmsg.DescribeQuorumRequest{
				Topics: []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata",
					Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)}}})
			if err != nil || len(q.Topics) == 0 || len(q.Topics[0].Partitions) == 0 {
				return errors.Join(err, errIncomplete)
			}
			leader = q.Topics[0].Partitions[0].LeaderID
		}
		if leader < 1 {
			return errors.New("there is no Raft leader")
		}
		return nil
	})
	return leader, err
}

func (c *cluster) coordinator(ctx context.Context, at int32, group string) (int32, error) {
	found, err := ask[*kmsg.FindCoordinatorResponse](ctx, c.node(at).Address,
		&kmsg.FindCoordinatorRequest{Version: 2, CoordinatorKey: group})
	if err != nil {
		return 0, err
	}
	return found.NodeID, kerr.ErrorForCode(found.ErrorCode)
}

// createTopic makes a partition for each list of replicas and waits until all are served.
func (c *cluster) createTopic(ctx context.Context, replicas ...[]int32) (string, error) {
	return c.createTopicWith(ctx, nil, replicas)
}

// createTopicWith is createTopic with configs.
func (c *cluster) createTopicWith(ctx context.Context, configs map[string]string, replicas [][]int32) (string, error) {
	c.topics++
	topic := kmsg.CreateTopicsRequestTopic{Topic: fmt.Sprint("bench-", c.topics), NumPartitions: -1, ReplicationFactor: -1}
	for key, value := range configs {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	for i, nodes := range replicas {
		topic.ReplicaAssignment = append(topic.ReplicaAssignment,
			kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(i), Replicas: nodes})
	}
	created, err := ask[*kmsg.CreateTopicsResponse](ctx, c.node(1).Address,
		&kmsg.CreateTopicsRequest{Version: 4, TimeoutMillis: requestTimeoutMs, Topics: []kmsg.CreateTopicsRequestTopic{topic}})
	if err == nil && len(created.Topics) > 0 {
		err = kerr.ErrorForCode(created.Topics[0].ErrorCode)
	}
	if err != nil {
		return "", fmt.Errorf("create topic: %w", err)
	}
	if err := c.awaitISR(ctx, topic.Topic, len(replicas[0])); err != nil {
		return "", err
	}
	return topic.Topic, c.await(ctx, func() error { return c.served(ctx, 1, topic.Topic) })
}

// ledBy returns three replicas with the given leader.
func ledBy(id int32) []int32 { return []int32{id, next(id), next(next(id))} }

func (c *cluster) awaitISR(ctx context.Context, topic string, size int) error {
	return c.await(ctx, func() error {
		partitions, err := c.describe(ctx, 1, topic)
		for _, p := range partitions {
			if len(p.ISR) != size {
				return fmt.Errorf("%s-%d has the ISR %v", topic, p.Partition, p.ISR)
			}
		}
		return err
	})
}

// leaders returns a topic's partitions by leader, and fails unless each has one that is running.
func (c *cluster) leaders(ctx context.Context, at int32, topic string) (map[int32][]int32, error) {
	partitions, err := c.describe(ctx, at, topic)
	led := map[int32][]int32{}
	for _, p := range partitions {
		if p.Leader < 1 || !c.node(p.Leader).Alive() {
			return nil, fmt.Errorf("%s-%d has no live leader", topic, p.Partition)
		}
		led[p.Leader] = append(led[p.Leader], p.Partition)
	}
	return led, err
}

// served fails unless the leader of each partition returns its latest offset.
func (c *cluster) served(ctx context.Context, at int32, topic string) error {
	led, err := c.leaders(ctx, at, topic)
	for leader, partitions := range led {
		asked := kmsg.ListOffsetsRequestTopic{Topic: topic}
		for _, p := range partitions {
			asked.Partitions = append(asked.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: p, Timestamp: -1})
		}
		listed, err := ask[*kmsg.ListOffsetsResponse](ctx, c.node(leader).Address,
			&kmsg.ListOffsetsRequest{Version: 3, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{asked}})
		if err != nil || len(listed.Topics) == 0 {
			return errors.Join(err, errIncomplete)
		}
		for _, p := range listed.Topics[0].Partitions {
			if p.ErrorCode != 0 {
				return fmt.Errorf("%s-%d: %w", topic, p.Partition, kerr.ErrorForCode(p.ErrorCode))
			}
		}
	}
	return err
}

// reassign gives the first partitions of a topic the same replicas.
func (c *cluster) reassign(ctx context.Context, topic string, partitions int, replicas []int32) error {
	asked := kmsg.AlterPartitionAssignmentsRequestTopic{Topic: topic}
	for p := range int32(partitions) {
		asked.Partitions = append(asked.Partitions, kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: p, Replicas: replicas})
	}
	r, err := ask[*kmsg.AlterPartitionAssignmentsResponse](ctx, c.node(1).Address,
		&kmsg.AlterPartitionAssignmentsRequest{TimeoutMillis: requestTimeoutMs, Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{asked}})
	if err != nil || len(r.Topics) == 0 || len(r.Topics[0].Partitions) < partitions {
		return errors.Join(err, errIncomplete)
	}
	for _, p := range r.Topics[0].Partitions {
		err = errors.Join(err, kerr.ErrorForCode(p.ErrorCode))
	}
	return err
}

// producer returns a function that appends one batch to partition 0 with acks=all.
func producer(topic string, records int) func(*wire.Conn) error {
	batch, _ := wire.AppendBatch(nil, slices.Repeat([][]byte{make([]byte, recordBytes)}, records), time.Now().UnixMilli(), nil)
	request := wire.NewProduce(topic, []int32{0}, batch, -1, requestTimeoutMs)
	return func(conn *wire.Conn) error { return produceFrame(conn, request.Frame) }
}

// produceFrame sends a Produce request, and fails unless all its batches are acknowledged.
func produceFrame(conn *wire.Conn, request []byte) error {
	if err := conn.Write(request); err != nil {
		return err
	}
	return conn.AwaitAcks()
}

// committer returns a function that commits a rising offset for partition 0.
func committer(group, topic string) func(*wire.Conn) error {
	var offset int64
	return func(conn *wire.Conn) error {
		offset++
		r, err := wire.Call[*kmsg.OffsetCommitResponse](conn, commitRequest(group, topic, offset))
		if err != nil || len(r.Topics) == 0 || len(r.Topics[0].Partitions) == 0 {
			return errors.Join(err, errIncomplete)
		}
		return kerr.ErrorForCode(r.Topics[0].Partitions[0].ErrorCode)
	}
}

func commitRequest(group, topic string, offset int64) *kmsg.OffsetCommitRequest {
	return &kmsg.OffsetCommitRequest{Version: 5, Group: group, Generation: -1,
		Topics: []kmsg.OffsetCommitRequestTopic{{Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset}}}}}
}
