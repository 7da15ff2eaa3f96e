package brokertest

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ShareMember is a member of a share group that sends only the heartbeats that the test asks for, on its own connection.
type ShareMember struct {
	*Conn
	Group, ID string
	Epoch     int32
	Topics    []string
	Assigned  map[[16]byte][]int32 // the last assignment received
}

// NewShareMember returns a member that has not joined yet.
func (b *Broker) NewShareMember(t testing.TB, group string, topics ...string) *ShareMember {
	t.Helper()
	b.awaitCoordinator(t, group)
	return &ShareMember{Conn: Dial(t, b.Addr), Group: group, ID: FreshName("m"), Topics: topics}
}

// BeatAt sends a heartbeat with the given epoch, and updates the member from the response. At epoch 0 it includes the
// subscription.
func (m *ShareMember) BeatAt(epoch int32, changes ...func(*kmsg.ShareGroupHeartbeatRequest)) *kmsg.ShareGroupHeartbeatResponse {
	m.t.Helper()
	req := &kmsg.ShareGroupHeartbeatRequest{GroupID: m.Group, MemberID: m.ID, MemberEpoch: epoch}
	if epoch == 0 {
		req.SubscribedTopicNames = m.Topics
	}
	for _, change := range changes {
		change(req)
	}
	resp := m.Request(req, 1).(*kmsg.ShareGroupHeartbeatResponse)
	if resp.ErrorCode == ErrNone {
		m.Epoch = resp.MemberEpoch
	}
	if resp.Assignment != nil {
		m.Assigned = map[[16]byte][]int32{}
		for _, t := range resp.Assignment.TopicPartitions {
			m.Assigned[t.TopicID] = t.Partitions
		}
	}
	return resp
}

// Join enters the group, or fails the test.
func (m *ShareMember) Join() *ShareMember {
	m.t.Helper()
	if code := m.BeatAt(0).ErrorCode; code != ErrNone {
		m.t.Fatalf("join share group %s: error %d", m.Group, code)
	}
	return m
}

// Beat sends a heartbeat that carries only the epoch.
func (m *ShareMember) Beat() *kmsg.ShareGroupHeartbeatResponse { return m.BeatAt(m.Epoch) }

// Leave leaves the group and returns the code.
func (m *ShareMember) Leave() int16 { return m.BeatAt(-1).ErrorCode }

// DescribeShareGroup returns the answer for one group.
func (c *Conn) DescribeShareGroup(group string) kmsg.ShareGroupDescribeResponseGroup {
	c.t.Helper()
	return c.Request(&kmsg.ShareGroupDescribeRequest{GroupIDs: []string{group}}, 1).(*kmsg.ShareGroupDescribeResponse).Groups[0]
}

// SetGroupConfig sets one config of a group and returns the code.
func (c *Conn) SetGroupConfig(group, name, value string) int16 {
	c.t.Helper()
	req := AlterTopicRequest(group, Change(name, 0, &value))
	req.Resources[0].ResourceType = kmsg.ConfigResourceTypeGroupConfig
	return c.Request(req, 1).(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode
}

func alterShareRequest(group, topic string, partition int32, start int64) kmsg.Request {
	return &kmsg.AlterShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: topic,
		Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{Partition: partition, StartOffset: start}}}}}
}

// AlterShareOffset sets a start offset, and returns the code of the request or else that of the partition.
func (c *Conn) AlterShareOffset(group, topic string, partition int32, start int64) int16 {
	c.t.Helper()
	resp := c.Request(alterShareRequest(group, topic, partition, start), 0).(*kmsg.AlterShareGroupOffsetsResponse)
	if resp.ErrorCode != ErrNone {
		return resp.ErrorCode
	}
	return resp.Topics[0].Partitions[0].ErrorCode
}

func deleteShareRequest(group, topic string) kmsg.Request {
	return &kmsg.DeleteShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: topic}}}
}

// DeleteShareOffsets deletes a share group's offsets for a topic, and returns the code of the request or else that of the
// topic.
func (c *Conn) DeleteShareOffsets(group, topic string) int16 {
	c.t.Helper()
	resp := c.Request(deleteShareRequest(group, topic), 0).(*kmsg.DeleteShareGroupOffsetsResponse)
	if resp.ErrorCode != ErrNone {
		return resp.ErrorCode
	}
	return resp.Topics[0].ErrorCode
}

// minimalShareGroups asks about a share group without members, which AlterShareGroupOffsets creates.
func minimalShareGroups(key int16, topic Topic) kmsg.Request {
	switch group := topic.Name + "-share"; key {
	case 76:
		return &kmsg.ShareGroupHeartbeatRequest{
			GroupID: group, MemberID: "missing", MemberEpoch: 1, SubscribedTopicNames: []string{topic.Name},
		}
	case 77:
		return &kmsg.ShareGroupDescribeRequest{GroupIDs: []string{group}}
	case 78:
		return &kmsg.ShareFetchRequest{GroupID: &group, MemberID: new("m"), MaxRecords: 1,
			Topics: []kmsg.ShareFetchRequestTopic{{TopicID: topic.ID, Partitions: []kmsg.ShareFetchRequestTopicPartition{{}}}}}
	case 79:
		return &kmsg.ShareAcknowledgeRequest{GroupID: &group, MemberID: new("missing"), ShareSessionEpoch: 1}
	case 90:
		return describeShareOffsetsRequest(group, topic.Name, 0)
	case 91:
		return alterShareRequest(group, topic.Name, 0, 0)
	default:
		return deleteShareRequest(group, topic.Name)
	}
}
