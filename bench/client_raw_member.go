package bench

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/bench/wire"
)

// This file has the members of the classic consumer group that workload G1 measures; workload_group.go drives them. They send the
// group requests over raw connections and never fetch.

// These versions of the group requests have no tagged fields, and every broker since Apache Kafka 2.3 accepts them.
const (
	versionJoin      = 5
	versionSync      = 3
	versionCommit    = 7
	versionLeave     = 2
	versionHeartbeat = 3
)

const (
	groupProtocol      = "range"
	rebalanceTimeoutMs = 60_000 // Rebalance timeout in milliseconds.
	joinTries          = 3      // One attempt to get a member ID, one to join with it, and one spare.
)

// member is one connection that is a member of a group. It is used by one goroutine at a time.
type member struct {
	conn *wire.Conn

	group, topic string
	sessionMs    int32
	id           string
	generation   int32
	memberIDs    []string // The IDs of all members, if this one is the group's leader.
}

func newMember(conn *wire.Conn, group, topic string) *member {
	return &member{conn: conn, group: group, topic: topic}
}

// join sends JoinGroup and returns when the coordinator has completed the join phase. round counts the rebalances that the caller has
// asked for. It is part of the subscription, so that a rejoin with a new round is a change and triggers a rebalance.
func (m *member) join(round int) error {
	subscription := kmsg.NewConsumerMemberMetadata()
	subscription.Topics = []string{m.topic}
	subscription.UserData = binary.BigEndian.AppendUint32(nil, uint32(round))

	for range joinTries {
		req := kmsg.NewPtrJoinGroupRequest()
		req.SetVersion(versionJoin)
		req.Group = m.group
		req.MemberID = m.id
		req.ProtocolType = "consumer"
		req.SessionTimeoutMillis = m.sessionMs
		req.RebalanceTimeoutMillis = rebalanceTimeoutMs
		protocol := kmsg.NewJoinGroupRequestProtocol()
		protocol.Name = groupProtocol
		protocol.Metadata = subscription.AppendTo(nil)
		req.Protocols = append(req.Protocols, protocol)

		res, err := wire.Call[*kmsg.JoinGroupResponse](m.conn, req)
		if err != nil {
			return err
		}
		m.id = res.MemberID
		err = kerr.ErrorForCode(res.ErrorCode)
		if errors.Is(err, kerr.MemberIDRequired) {
			continue
		}
		if err != nil {
			return fmt.Errorf("join group %s: %w", m.group, err)
		}

		m.generation = res.Generation
		m.memberIDs = nil
		if res.LeaderID == m.id {
			for _, other := range res.Members {
				m.memberIDs = append(m.memberIDs, other.MemberID)
			}
		}
		return nil
	}
	return fmt.Errorf("join group %s: the broker keeps answering MEMBER_ID_REQUIRED", m.group)
}

// sync sends SyncGroup and returns when the member has its assignment. The leader assigns partition i to the i-th member. G1 has at least
// as many partitions as members, so each must get exactly one.
func (m *member) sync() error {
	req := kmsg.NewPtrSyncGroupRequest()
	req.SetVersion(versionSync)
	req.Group = m.group
	req.MemberID = m.id
	req.Generation = m.generation
	for i, id := range m.memberIDs {
		assigned := kmsg.NewConsumerMemberAssignment()
		topic := kmsg.NewConsumerMemberAssignmentTopic()
		topic.Topic = m.topic
		topic.Partitions = []int32{int32(i)}
		assigned.Topics = append(assigned.Topics, topic)
		one := kmsg.NewSyncGroupRequestGroupAssignment()
		one.MemberID = id
		one.MemberAssignment = assigned.AppendTo(nil)
		req.GroupAssignment = append(req.GroupAssignment, one)
	}

	res, err := wire.Call[*kmsg.SyncGroupResponse](m.conn, req)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(res.ErrorCode); err != nil {
		return fmt.Errorf("sync group %s: %w", m.group, err)
	}

	own := kmsg.NewConsumerMemberAssignment()
	err = own.ReadFrom(res.MemberAssignment)
	if err != nil || len(own.Topics) != 1 || own.Topics[0].Topic != m.topic || len(own.Topics[0].Partitions) != 1 {
		return fmt.Errorf("sync group %s: the assignment is not one that the leader made: %x, %w", m.group, res.MemberAssignment, err)
	}
	return nil
}

// heartbeat sends a heartbeat. It returns nil if the group has not changed since the member joined.
func (m *member) heartbeat() error {
	req := kmsg.NewPtrHeartbeatRequest()
	req.SetVersion(versionHeartbeat)
	req.Group = m.group
	req.MemberID = m.id
	req.Generation = m.generation

	res, err := wire.Call[*kmsg.HeartbeatResponse](m.conn, req)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(res.ErrorCode); err != nil {
		return fmt.Errorf("heartbeat to group %s: %w", m.group, err)
	}
	return nil
}

// commit commits an offset of a partition.
func (m *member) commit(partition int32, offset int64) error {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.SetVersion(versionCommit)
	req.Group = m.group
	req.MemberID = m.id
	req.Generation = m.generation

	topic := kmsg.NewOffsetCommitRequestTopic()
	topic.Topic = m.topic
	one := kmsg.NewOffsetCommitRequestTopicPartition()
	one.Partition = partition
	one.Offset = offset
	one.LeaderEpoch = -1
	topic.Partitions = append(topic.Partitions, one)
	req.Topics = append(req.Topics, topic)

	res, err := wire.Call[*kmsg.OffsetCommitResponse](m.conn, req)
	if err != nil {
		return err
	}
	if len(res.Topics) != 1 || len(res.Topics[0].Partitions) != 1 {
		return fmt.Errorf("commit to group %s: the response does not have exactly one partition", m.group)
	}
	if err := kerr.ErrorForCode(res.Topics[0].Partitions[0].ErrorCode); err != nil {
		return fmt.Errorf("commit offset %d of partition %d to group %s: %w", offset, partition, m.group, err)
	}
	return nil
}

// leave leaves the group. Errors are ignored, since the member's session expires anyway.
func (m *member) leave() {
	req := kmsg.NewPtrLeaveGroupRequest()
	req.SetVersion(versionLeave)
	req.Group = m.group
	req.MemberID = m.id
	_, _ = wire.Call[*kmsg.LeaveGroupResponse](m.conn, req)
}

// committer is a member that commits consecutive offsets, one at a time.
type committer struct {
	tally
	*member
	clock     clock
	gate      *gate
	partition int32
	offset    int64 // The last committed offset.
}

// run commits until the gate closes, which it does when the measurement's time is up. It counts each commit as a request.
func (c *committer) run(ctx context.Context) error {
	for c.gate.take(1) {
		at := c.clock.now()
		if err := c.commit(c.partition, c.offset+1); err != nil {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			return err
		}
		c.offset++

		now := c.clock.now()
		c.requests.Add(1)
		c.lastAt.Store(now)
		if c.gate.measures(at) {
			c.latency.record(now-at, 1)
		}
	}
	return nil
}
