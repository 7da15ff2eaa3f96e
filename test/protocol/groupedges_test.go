package protocol

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// instanceOf returns a static member that has not joined.
func instanceOf(t *testing.T, b *bt.Broker, group, instance string, topics ...string) *bt.Member {
	t.Helper()
	m := b.NewMember(t, group, topics...)
	m.Instance = &instance
	return m
}

func TestM12StaticMemberComesBackWithOtherMetadata(t *testing.T) {
	b := bt.StartForGroups(t)
	group := bt.FreshName("m12")
	first := instanceOf(t, b, group, "i", "t")
	first.JoinAlone(t)
	again := instanceOf(t, b, group, "i", "t", "other")
	r := again.Join()
	bt.Want(t, "join", r.ErrorCode, bt.ErrNone)
	bt.Want(t, "generation", r.Generation, first.Generation)
	bt.Want(t, "heartbeat", again.Heartbeat(), bt.ErrNone)
}

func TestM13StaticLeaderStartsAgain(t *testing.T) {
	b := bt.StartForGroups(t)
	group := bt.FreshName("m13")
	first := instanceOf(t, b, group, "i", "t")
	first.JoinAlone(t)
	older := instanceOf(t, b, group, "i", "t")
	older.JoinVersion = 5
	r := older.Join()
	bt.Want(t, "v5", r.ErrorCode, bt.ErrNone)
	bt.Want(t, "v5: leader", r.LeaderID, first.ID)
	bt.Want(t, "v5: members", len(r.Members), 0)
	newer := instanceOf(t, b, group, "i", "t")
	r = newer.Join()
	bt.Want(t, "v9", r.ErrorCode, bt.ErrNone)
	bt.Want(t, "v9: leader", r.LeaderID, newer.ID)
	bt.Want(t, "v9: members", len(r.Members), 1)
	bt.Want(t, "v9: skip_assignment", r.SkipAssignment, true)
}

func TestM14SubscriptionChangesAndLostAnswers(t *testing.T) {
	b := bt.StartForConsumers(t)
	first, second := b.NewTopic(t, 1, nil), b.NewTopic(t, 1, nil)
	m := b.NewConsumer(t, bt.FreshName("m14"), first.Name)
	bt.Want(t, "join", m.Join().ErrorCode, bt.ErrNone)
	bt.Want(t, "own", m.Own().ErrorCode, bt.ErrNone)
	previous := m.Epoch
	change := m.BeatRequest(m.Epoch)
	change.SubscribedTopicNames = []string{first.Name, second.Name}
	r := m.Request(change, 1).(*kmsg.ConsumerGroupHeartbeatResponse)
	bt.Want(t, "other subscription", r.ErrorCode, bt.ErrNone)
	m.Epoch = r.MemberEpoch
	bt.Eventually(t, "both topics are assigned", func() bool { return m.Beat().ErrorCode == bt.ErrNone && m.Epoch > previous })
	full := m.OwnRequest(m.Epoch, nil)
	full.RebalanceTimeoutMillis, full.SubscribedTopicNames = m.Rebalance, change.SubscribedTopicNames
	resp := m.Request(full, 1).(*kmsg.ConsumerGroupHeartbeatResponse)
	bt.Want(t, "full request", resp.ErrorCode, bt.ErrNone)
	if resp.Assignment == nil || len(resp.Assignment.Topics) != 2 {
		t.Errorf("assigned: %+v", resp.Assignment)
	}
	bt.Want(t, "previous epoch that does not say what it owns",
		m.Request(m.BeatRequest(previous), 1).(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode, bt.ErrFencedEpoch)
	bt.Want(t, "previous epoch that owns nothing",
		m.Request(m.OwnRequest(previous, nil), 1).(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode, bt.ErrNone)
}

func TestM16OffsetsAtTheirEdges(t *testing.T) {
	b := bt.StartForGroups(t)
	topic := b.NewTopic(t, 1, nil)
	m := b.NewMember(t, bt.FreshName("m16"))
	m.Generation = -1
	unknown := bt.Topic{Name: topic.Name, ID: [16]byte{1, 2, 3}}
	bt.Want(t, "commit v10 of an unknown id", m.Commit(10, unknown, 1, nil), bt.ErrUnknownTopicID)
	fetch := kmsg.NewPtrOffsetFetchRequest()
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group, g.MemberEpoch = m.Group, -1
	rt := kmsg.NewOffsetFetchRequestGroupTopic()
	rt.TopicID, rt.Partitions = unknown.ID, []int32{0}
	g.Topics = append(g.Topics, rt)
	fetch.Groups = append(fetch.Groups, g)
	fetched := m.Request(fetch, 10).(*kmsg.OffsetFetchResponse).Groups[0]
	bt.Want(t, "fetch v10", fetched.ErrorCode, bt.ErrNone)
	bt.Want(t, "fetch v10 of an unknown id", fetched.Topics[0].Partitions[0].ErrorCode, bt.ErrUnknownTopicID)
	bt.Want(t, "offset -5", m.Commit(8, topic, -5, nil), bt.ErrNone)
	bt.Want(t, "offset -5 is returned", m.Committed(m.Group, topic).Offset, -5)
	long := strings.Repeat("é", 2100)
	bt.Want(t, "metadata of 2,100 characters of two bytes", m.Commit(8, topic, 1, &long), bt.ErrNone)
	if got := m.Committed(m.Group, topic).Metadata; got == nil || *got != long {
		t.Error("the metadata came back changed")
	}
	m.Group = ""
	bt.Want(t, "group of no name", m.Commit(8, topic, 1, nil), bt.ErrNone)
}

func TestM17MissingGroupAndTheOtherProtocol(t *testing.T) {
	b := bt.StartForConsumers(t)
	topic := b.NewTopic(t, 1, nil)
	m := b.NewMember(t, bt.FreshName("m17"))
	m.ID, m.Generation = "member", -1
	bt.Want(t, "commit to a missing group", m.Commit(8, topic, 1, nil), bt.ErrNone)
	modern := b.NewConsumer(t, bt.FreshName("m17"), topic.Name)
	bt.Want(t, "join", modern.Join().ErrorCode, bt.ErrNone)
	for version, code := range map[int16]int16{5: bt.ErrNone, 6: bt.ErrGroupNotFound} {
		d := m.DescribeGroup(version, modern.Group)
		bt.Want(t, "state", d.State, "Dead")
		bt.Want(t, "code", d.ErrorCode, code)
	}
}
