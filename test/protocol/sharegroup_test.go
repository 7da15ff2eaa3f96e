package protocol

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

func TestW01ShareGroupsAreAnnounced(t *testing.T) {
	_, c := start(t)
	v := c.Versions()
	bt.Want(t, "versions", fmt.Sprint(v[76], v[77], v[78], v[79], v[90], v[91], v[92]), "[1 1] [1 1] [1 2] [1 2] [0 1] [0 0] [0 0]")
	resp := c.Request(&kmsg.ApiVersionsRequest{ClientSoftwareName: "a", ClientSoftwareVersion: "1"}, 4).(*kmsg.ApiVersionsResponse)
	bt.Want(t, "share.version 2", slices.ContainsFunc(resp.FinalizedFeatures, func(f kmsg.ApiVersionsResponseFinalizedFeature) bool {
		return f.Name == "share.version" && f.MaxVersionLevel == 2
	}), true)
}

func TestW02ShareHeartbeatsAreChecked(t *testing.T) {
	type request = kmsg.ShareGroupHeartbeatRequest
	b, _ := start(t)
	topic, group := b.NewTopic(t, 1, nil), bt.FreshName("w02")
	a, stranger := b.NewShareMember(t, group, topic.Name), b.NewShareMember(t, group, topic.Name)
	for what, change := range map[string]func(*request){
		"no group": func(r *request) { r.GroupID = "" }, "no member": func(r *request) { r.MemberID = "" },
		"empty rack": func(r *request) { r.RackID = new("") }, "no topics": func(r *request) { r.SubscribedTopicNames = nil },
		"epoch -2": func(r *request) { r.MemberEpoch = -2 }, "long id": func(r *request) { r.MemberID = strings.Repeat("m", 5000) },
	} {
		bt.Want(t, what, a.BeatAt(0, change).ErrorCode, bt.ErrInvalidRequest)
	}
	bt.Want(t, "unknown group", a.BeatAt(1).ErrorCode, bt.ErrGroupNotFound)
	first := a.Join().Epoch
	bt.Want(t, "unknown member", stranger.BeatAt(1).ErrorCode, bt.ErrUnknownMember)
	bt.Want(t, "its leave", stranger.Leave(), bt.ErrUnknownMember)
	bt.Want(t, "epoch ahead", a.BeatAt(first+5).ErrorCode, bt.ErrFencedEpoch)
	for range 2 { // the member misses the replies of two rebalances
		b.NewShareMember(t, group, topic.Name).Join()
		resp := a.BeatAt(first)
		bt.Want(t, "previous epoch", fmt.Sprint(resp.ErrorCode, resp.MemberEpoch > first, resp.Assignment != nil), "0 true true")
	}
	bt.Want(t, "an epoch that it never had", a.BeatAt(first+1).ErrorCode, bt.ErrFencedEpoch)
	bt.Want(t, "epoch 0 again has the assignment", a.BeatAt(0).Assignment != nil, true)
}

func TestW03FirstReplyHasThePartitions(t *testing.T) {
	b, c := start(t)
	b.SkipOnKafka(t, "it assigns at a later heartbeat")
	topic, group, later := b.NewTopic(t, 3, nil), bt.FreshName("w03"), bt.FreshName("later")
	described := func() string {
		d := c.DescribeShareGroup(group)
		return fmt.Sprint(d.ErrorCode, " ", d.GroupState, " ", d.Assignor, " ", len(d.Members))
	}
	m := b.NewShareMember(t, group, topic.Name, later)
	bt.Want(t, "interval", m.BeatAt(0).HeartbeatIntervalMillis, 5000)
	bt.Want(t, "assigned", fmt.Sprint(m.Assigned[topic.ID], len(m.Assigned)), "[0 1 2] 1")
	bt.Want(t, "the assignment is repeated", m.Beat().Assignment != nil, false)
	bt.Want(t, "described", described(), "0 Stable simple 1")
	listed := c.Request(&kmsg.ListGroupsRequest{TypesFilter: []string{"Share"}}, 5).(*kmsg.ListGroupsResponse).Groups
	bt.Want(t, "listed", slices.ContainsFunc(listed, func(g kmsg.ListGroupsResponseGroup) bool {
		return g.Group == group && g.GroupType == "share" && g.ProtocolType == "share" && g.GroupState == "Stable"
	}), true)
	created := b.CreateTopic(t, later, 2, nil)
	bt.Eventually(t, "the new topic is assigned", func() bool { return m.Beat().ErrorCode == 0 && len(m.Assigned[created.ID]) == 2 })
	bt.Want(t, "leave", m.Leave(), bt.ErrNone)
	bt.Want(t, "described", described(), "0 Empty simple 0")
}

func TestW04MembersSharePartitions(t *testing.T) {
	b, _ := start(t)
	topic, group := b.NewTopic(t, 3, nil), bt.FreshName("w04")
	var members []*bt.ShareMember
	for range 5 {
		members = append(members, b.NewShareMember(t, group, topic.Name).Join())
	}
	bt.Eventually(t, "each partition has two readers", func() bool {
		var readers [3]int
		for _, m := range members {
			m.Beat()
			for _, p := range m.Assigned[topic.ID] {
				readers[p]++
			}
		}
		return readers == [3]int{2, 2, 2}
	})
}

func TestW06ShareGroupsKeepToThemselves(t *testing.T) {
	b, c := start(t)
	topic, group := b.NewTopic(t, 1, nil), bt.FreshName("w06")
	m := b.NewShareMember(t, group, topic.Name).Join()
	commit := func(group string) int16 {
		simple := b.NewMember(t, group)
		simple.Generation = -1
		return simple.Commit(9, topic, 0, nil)
	}
	for range 2 { // with a member and without
		bt.Want(t, "consumer heartbeat", b.NewConsumer(t, group, topic.Name).Join().ErrorCode, bt.ErrGroupNotFound)
		bt.Want(t, "JoinGroup", b.NewMember(t, group, topic.Name).Join().ErrorCode, bt.ErrInconsistentProtocol)
		bt.Want(t, "DescribeGroups", c.DescribeGroup(6, group).ErrorCode, bt.ErrGroupNotFound)
		bt.Want(t, "ConsumerGroupDescribe", c.DescribeConsumerGroup(group).ErrorCode, bt.ErrGroupNotFound)
		bt.Want(t, "OffsetCommit", commit(group), bt.ErrGroupNotFound)
		m.Leave()
	}
	other := bt.FreshName("offsets")
	bt.Want(t, "commit", commit(other), bt.ErrNone)
	bt.Want(t, "share heartbeat", b.NewShareMember(t, other, topic.Name).BeatAt(0).ErrorCode, bt.ErrGroupNotFound)
	bt.Want(t, "share describe", c.DescribeShareGroup(other).ErrorCode, bt.ErrGroupNotFound)
	bt.Want(t, "alter", c.AlterShareOffset(other, topic.Name, 0, 0), bt.ErrGroupNotFound)
}

func TestW37W38OperatorsChangeEmptyShareGroups(t *testing.T) {
	b, c := start(t)
	topic, group := b.NewTopic(t, 1, nil), bt.FreshName("w37")
	bt.Want(t, "unknown group", fmt.Sprint(c.DeleteShareOffsets(group, topic.Name), c.DeleteGroup(group)), "69 69")
	bt.Want(t, "alter makes it",
		fmt.Sprint(c.AlterShareOffset(group, topic.Name, 0, 8), " ", c.DescribeShareGroup(group).GroupState), "0 Empty")
	m := b.NewShareMember(t, group, topic.Name).Join()
	bt.Want(t, "with a member", fmt.Sprint(c.AlterShareOffset(group, topic.Name, 0, 3),
		c.DeleteShareOffsets(group, topic.Name), c.DeleteGroup(group)), "68 68 68")
	m.Leave()
	bt.Want(t, "unknown partition and topic",
		fmt.Sprint(c.AlterShareOffset(group, topic.Name, 7, 0), c.AlterShareOffset(group, "nowhere", 0, 0)), "3 3")
	bt.Want(t, "negative offset", c.AlterShareOffset(group, topic.Name, 0, -1), bt.ErrInvalidRequest)
	bt.Want(t, "delete offsets twice", fmt.Sprint(c.DeleteShareOffsets(group, topic.Name), c.DeleteShareOffsets(group, topic.Name)), "0 3")
	bt.Want(t, "delete the group", fmt.Sprint(c.DeleteGroup(group), c.DescribeShareGroup(group).ErrorCode), "0 69")
}

func TestW40ConfigsOfShareGroups(t *testing.T) {
	b, c := start(t)
	group := bt.FreshName("w40")
	shown := map[string]string{}
	for _, e := range c.DescribeConfigs(kmsg.ConfigResourceTypeGroupConfig, group, nil).Configs {
		shown[e.Name] = *e.Value
	}
	for name, want := range map[string]string{"share.auto.offset.reset": "latest",
		"share.delivery.count.limit": "5", "share.partition.max.record.locks": "2000",
		"share.record.lock.duration.ms": "30000", "share.isolation.level": "read_uncommitted", "share.renew.acknowledge.enable": "true"} {
		bt.Want(t, name, shown[name], want)
	}
	for _, config := range []string{"share.delivery.count.limit=1", "share.delivery.count.limit=11", "share.partition.max.record.locks=99",
		"share.partition.max.record.locks=4001", "share.record.lock.duration.ms=60001", "share.auto.offset.reset=none",
		"share.auto.offset.reset=by_duration:-PT1H", "share.isolation.level=x", "errors.deadletterqueue.topic.name=__x"} {
		name, value, _ := strings.Cut(config, "=")
		bt.Want(t, config, c.SetGroupConfig(group, name, value), bt.ErrInvalidConfig)
	}
	m := b.NewShareMember(t, group, "any").Join()
	bt.Want(t, "set", c.SetGroupConfig(group, "share.heartbeat.interval.ms", "7000"), bt.ErrNone)
	bt.Eventually(t, "the member is told the interval", func() bool { return m.Beat().HeartbeatIntervalMillis == 7000 })
}
