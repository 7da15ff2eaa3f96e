package brokertest

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Consumer is a member of a consumer protocol (KIP-848) group that sends only the requests that the test asks for, on its own
// connection.
type Consumer struct {
	*Conn
	Group, ID string
	Instance  *string
	Epoch     int32
	Rebalance int32 // milliseconds
	Topics    []string
	Regex     *string
	Assigned  map[[16]byte][]int32 // the last assignment received
	Owned     map[[16]byte][]int32 // the last ownership reported
	Version   int16
}

// NewConsumer returns a consumer that has not joined yet, with a client-generated member id.
func (b *Broker) NewConsumer(t testing.TB, group string, topics ...string) *Consumer {
	t.Helper()
	b.awaitCoordinator(t, group)
	return &Consumer{Conn: Dial(t, b.Addr), Group: group, ID: FreshName("member"), Rebalance: 30_000, Topics: topics, Version: 1}
}

// JoinRequest builds the first heartbeat.
func (m *Consumer) JoinRequest() *kmsg.ConsumerGroupHeartbeatRequest {
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Group, r.MemberID, r.InstanceID, r.RebalanceTimeoutMillis = m.Group, m.ID, m.Instance, m.Rebalance
	r.SubscribedTopicNames, r.SubscribedTopicRegex = m.Topics, m.Regex
	if m.Topics == nil && m.Regex == nil {
		r.SubscribedTopicNames = []string{}
	}
	r.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	return r
}

// heartbeat sends a heartbeat and updates the member from the response.
func (m *Consumer) heartbeat(r *kmsg.ConsumerGroupHeartbeatRequest) *kmsg.ConsumerGroupHeartbeatResponse {
	m.t.Helper()
	resp := m.Request(r, m.Version).(*kmsg.ConsumerGroupHeartbeatResponse)
	if resp.ErrorCode != 0 {
		return resp
	}
	m.ID, m.Epoch = *resp.MemberID, resp.MemberEpoch
	if resp.Assignment != nil {
		m.Assigned = map[[16]byte][]int32{}
		for _, t := range resp.Assignment.Topics {
			m.Assigned[t.TopicID] = t.Partitions
		}
	}
	return resp
}

// Join enters the group.
func (m *Consumer) Join() *kmsg.ConsumerGroupHeartbeatResponse {
	m.t.Helper()
	m.Assigned, m.Owned = nil, nil
	return m.heartbeat(m.JoinRequest())
}

// BeatRequest builds a heartbeat that carries only the epoch.
func (m *Consumer) BeatRequest(epoch int32) *kmsg.ConsumerGroupHeartbeatRequest {
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Group, r.MemberID, r.InstanceID, r.MemberEpoch = m.Group, m.ID, m.Instance, epoch
	return r
}

// Beat sends a heartbeat that carries only the epoch.
func (m *Consumer) Beat() *kmsg.ConsumerGroupHeartbeatResponse {
	m.t.Helper()
	return m.heartbeat(m.BeatRequest(m.Epoch))
}

// Own sends a heartbeat which reports that the member owns exactly its assigned partitions.
func (m *Consumer) Own() *kmsg.ConsumerGroupHeartbeatResponse {
	m.t.Helper()
	m.Owned = m.Assigned
	return m.heartbeat(m.OwnRequest(m.Epoch, m.Assigned))
}

// OwnRequest builds a heartbeat that reports the given partitions as owned.
func (m *Consumer) OwnRequest(epoch int32, owned map[[16]byte][]int32) *kmsg.ConsumerGroupHeartbeatRequest {
	r := m.BeatRequest(epoch)
	r.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	for id, partitions := range owned {
		t := kmsg.NewConsumerGroupHeartbeatRequestTopic()
		t.TopicID, t.Partitions = id, partitions
		r.Topics = append(r.Topics, t)
	}
	return r
}

// Leave sends epoch -1, or -2 for a static member that will be back, and returns the code.
func (m *Consumer) Leave(epoch int32) int16 {
	m.t.Helper()
	return m.Request(m.BeatRequest(epoch), m.Version).(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode
}

// Partitions returns how many partitions the member is assigned.
func (m *Consumer) Partitions() int {
	n := 0
	for _, list := range m.Assigned {
		n += len(list)
	}
	return n
}

// Has reports whether the member is assigned a partition.
func (m *Consumer) Has(topic Topic, partition int32) bool {
	return slices.Contains(m.Assigned[topic.ID], partition)
}

// DescribeConsumerGroup returns the answer for one group.
func (c *Conn) DescribeConsumerGroup(group string) kmsg.ConsumerGroupDescribeResponseGroup {
	c.t.Helper()
	r := kmsg.NewPtrConsumerGroupDescribeRequest()
	r.Groups = []string{group}
	return c.Request(r, 1).(*kmsg.ConsumerGroupDescribeResponse).Groups[0]
}

// StartForConsumers returns a broker whose assignments are computed at once and whose sessions may be short.
func StartForConsumers(t *testing.T, more ...string) *Broker {
	t.Helper()
	return Start(t, ConsumerSettings(more...))
}

// ConsumerSettings returns the settings that StartForConsumers uses. more holds additional pairs of name and value.
func ConsumerSettings(more ...string) map[string]string {
	settings := map[string]string{
		"group.initial.rebalance.delay.ms": "0", "group.min.session.timeout.ms": "100",
		"group.consumer.assignment.interval.ms":    "0",
		"group.consumer.min.session.timeout.ms":    "1000",
		"group.consumer.min.heartbeat.interval.ms": "100",
	}
	for i := 0; i < len(more); i += 2 {
		settings[more[i]] = more[i+1]
	}
	return settings
}

// Settle sends heartbeats that acknowledge the assignments until all members have the same epoch and hold n partitions in
// total.
func Settle(t *testing.T, n int, members ...*Consumer) {
	t.Helper()
	Eventually(t, "the group has settled", func() bool {
		total, epoch := 0, members[0].Epoch
		for _, m := range members {
			Want(t, "heartbeat of "+m.ID, m.Own().ErrorCode, ErrNone)
			total += m.Partitions()
		}
		for _, m := range members {
			if m.Epoch != epoch {
				return false
			}
		}
		return total == n
	})
}
