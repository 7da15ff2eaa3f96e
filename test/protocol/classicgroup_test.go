package protocol

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// rebalancing waits until the group's members are told to join again.
func rebalancing(t *testing.T, m *bt.Member) {
	t.Helper()
	bt.Eventually(t, "a heartbeat tells of the rebalance", func() bool { return m.Heartbeat() == bt.ErrRebalance })
}

func TestG01MemberIDRequired(t *testing.T) {
	b := bt.StartForGroups(t)
	m := b.NewMember(t, "g01", "t")
	r := m.Join()
	bt.Want(t, "first join", r.ErrorCode, bt.ErrMemberIDRequired)
	if !strings.HasPrefix(r.MemberID, "t-") {
		t.Errorf("member id %q does not begin with the client id", r.MemberID)
	}
	id := r.MemberID
	r = m.Join()
	bt.Want(t, "second join", r.ErrorCode, bt.ErrNone)
	bt.Want(t, "member id", r.MemberID, id)
	bt.Want(t, "generation", r.Generation, 1)
	old := b.NewMember(t, "g01-old", "t")
	old.JoinVersion = 3
	bt.Want(t, "v3", old.Join().ErrorCode, bt.ErrNone)
}

func TestG02PendingMemberDoesNotHoldUpTheGroup(t *testing.T) {
	b := bt.StartForGroups(t)
	first, late, never := b.NewMember(t, "g02", "t"), b.NewMember(t, "g02", "t"), b.NewMember(t, "g02", "t")
	first.JoinAlone(t)
	never.Session = 300
	bt.Want(t, "pending", never.Join().ErrorCode, bt.ErrMemberIDRequired)
	wait := late.Enter()
	rebalancing(t, first)
	again := first.Enter()
	bt.Want(t, "the rest", wait().ErrorCode, bt.ErrNone)
	bt.Want(t, "the first", again().ErrorCode, bt.ErrNone)
	bt.Want(t, "the pending one, later", never.Join().ErrorCode, bt.ErrUnknownMember)
	other := b.NewMember(t, "g02", "t")
	bt.Want(t, "pending", other.Join().ErrorCode, bt.ErrMemberIDRequired)
	bt.Want(t, "leave of a pending one", other.Leave(), bt.ErrNone)
}

func TestG03InvalidGroupAndSession(t *testing.T) {
	b := bt.Start(t, map[string]string{"group.min.session.timeout.ms": "6000"})
	m := b.NewMember(t, "", "t")
	bt.Want(t, "empty group", m.Join().ErrorCode, bt.ErrInvalidGroup)
	m.Group = "g03"
	for _, session := range []int32{5999, 1_800_001} {
		m.Session = session
		bt.Want(t, "session timeout", m.Join().ErrorCode, bt.ErrInvalidSession)
	}
}

func TestG04InconsistentProtocol(t *testing.T) {
	b := bt.StartForGroups(t)
	m := b.NewMember(t, "g04", "t")
	m.JoinAlone(t)
	f := func(kind string, protocols ...string) {
		t.Helper()
		o := b.NewMember(t, "g04", "t")
		o.Kind, o.Protocols = kind, protocols
		bt.Want(t, kind, o.Join().ErrorCode, bt.ErrInconsistentProtocol)
	}
	f("connect", "range")
	f("consumer", "sticky")
	f("consumer")
	f("")
	bt.Want(t, "the member that was there", m.Heartbeat(), bt.ErrNone)
	fresh := b.NewMember(t, "g04-new", "t")
	fresh.Protocols = nil
	bt.Want(t, "no protocols in a new group", fresh.Join().ErrorCode, bt.ErrInconsistentProtocol)
}

func TestG05GroupThatDoesNotExist(t *testing.T) {
	b := bt.StartForGroups(t)
	m := b.NewMember(t, "g05", "t")
	m.ID, m.Generation = "t-looks-known", 1
	bt.Want(t, "join", m.Join().ErrorCode, bt.ErrUnknownMember)
	bt.Want(t, "sync", m.Sync(nil).ErrorCode, bt.ErrUnknownMember)
	bt.Want(t, "heartbeat", m.Heartbeat(), bt.ErrUnknownMember)
	bt.Want(t, "leave", m.Leave(), bt.ErrUnknownMember)
	r := kmsg.NewPtrLeaveGroupRequest()
	r.Group, r.MemberID = m.Group, m.ID
	bt.Want(t, "leave v2", m.Request(r, 2).(*kmsg.LeaveGroupResponse).ErrorCode, bt.ErrUnknownMember)
}

func TestG06SecondMember(t *testing.T) {
	b := bt.StartForGroups(t)
	first, second := b.NewMember(t, "g06", "t"), b.NewMember(t, "g06", "t")
	first.Rebalance, second.Rebalance = 700, 700
	first.JoinAlone(t)
	wait := second.Enter()
	rebalancing(t, first)
	// The first never joins again.
	r := wait()
	bt.Want(t, "second", r.ErrorCode, bt.ErrNone)
	bt.Want(t, "generation", r.Generation, first.Generation+1)
	bt.Want(t, "members", len(r.Members), 1)
	bt.Want(t, "first", first.Heartbeat(), bt.ErrUnknownMember)
	bt.Want(t, "sync", second.Sync(nil).ErrorCode, bt.ErrNone)
	first.ID = ""
	wait = first.Enter()
	rebalancing(t, second)
	again := second.Enter()
	bt.Want(t, "generation of both", wait().Generation, second.Generation+1)
	bt.Want(t, "second again", again().ErrorCode, bt.ErrNone)
}

func TestG07JoinAgainInAStableGroup(t *testing.T) {
	b := bt.StartForGroups(t)
	x, y := b.NewMember(t, "g07", "t"), b.NewMember(t, "g07", "t")
	x.JoinAlone(t)
	wait := y.Enter()
	rebalancing(t, x)
	again := x.Enter()
	bt.Want(t, "y", wait().ErrorCode, bt.ErrNone)
	r := again()
	leader, follower := x, y
	if r.LeaderID == y.ID {
		leader, follower = y, x
	}
	bt.Want(t, "sync", leader.Sync(nil).ErrorCode, bt.ErrNone)
	bt.Want(t, "sync", follower.Sync(nil).ErrorCode, bt.ErrNone)
	generation := leader.Generation
	bt.Want(t, "follower with the same metadata", follower.Join().Generation, generation)
	bt.Want(t, "leader's heartbeat", leader.Heartbeat(), bt.ErrNone)
	wait = leader.Enter()
	rebalancing(t, follower)
	again = follower.Enter()
	bt.Want(t, "leader again", wait().Generation, generation+1)
	bt.Want(t, "follower", again().Generation, generation+1)
	bt.Want(t, "sync", leader.Sync(nil).ErrorCode, bt.ErrNone)
	bt.Want(t, "sync", follower.Sync(nil).ErrorCode, bt.ErrNone)
	follower.Metadata = append(slices.Clone(follower.Metadata), 1)
	wait = follower.Enter()
	rebalancing(t, leader)
	again = leader.Enter()
	bt.Want(t, "follower with new metadata", wait().Generation, generation+2)
	bt.Want(t, "leader", again().Generation, generation+2)
}

func TestG08BetweenJoinAndSync(t *testing.T) {
	b := bt.StartForGroups(t)
	topic := b.NewTopic(t, 1, nil)
	m := b.NewMember(t, "g08", topic.Name)
	bt.Want(t, "join", m.Enter()().ErrorCode, bt.ErrNone)
	bt.Want(t, "heartbeat", m.Heartbeat(), bt.ErrNone)
	bt.Want(t, "commit", m.Commit(8, topic, 1, nil), bt.ErrRebalance)
	generation := m.Generation
	m.Generation++
	bt.Want(t, "sync of another generation", m.Sync(nil).ErrorCode, bt.ErrIllegalGeneration)
	m.Generation--
	bt.Want(t, "join again", m.Join().Generation, generation)
}

func TestG09LeaderThatNeverSyncs(t *testing.T) {
	b := bt.StartForGroups(t)
	x, y := b.NewMember(t, "g09", "t"), b.NewMember(t, "g09", "t")
	x.Rebalance, y.Rebalance = 500, 500
	x.JoinAlone(t)
	wait := y.Enter()
	rebalancing(t, x)
	again := x.Enter()
	follower := y
	if wait().LeaderID == y.ID {
		follower = x
	}
	again()
	bt.Want(t, "follower's sync", follower.Sync(nil).ErrorCode, bt.ErrRebalance)
	r := follower.Join()
	bt.Want(t, "follower's join", r.ErrorCode, bt.ErrNone)
	bt.Want(t, "leader", r.LeaderID, follower.ID)
	bt.Want(t, "members", len(r.Members), 1)
}

func TestG10AssignmentsAreTheLeaders(t *testing.T) {
	b := bt.StartForGroups(t)
	x, y := b.NewMember(t, "g10", "t"), b.NewMember(t, "g10", "t")
	x.JoinAlone(t)
	wait := y.Enter()
	rebalancing(t, x)
	again := x.Enter()
	leader, follower := x, y
	if wait().LeaderID == y.ID {
		leader, follower = y, x
	}
	again()
	r := leader.Sync(map[string]string{leader.ID: "a\x00b", "nobody": "x"})
	bt.Want(t, "leader", r.ErrorCode, bt.ErrNone)
	bt.Want(t, "leader's part", string(r.MemberAssignment), "a\x00b")
	r = follower.Sync(nil)
	bt.Want(t, "follower", r.ErrorCode, bt.ErrNone)
	bt.Want(t, "follower's part", len(r.MemberAssignment), 0)
}

func TestG11ChosenProtocol(t *testing.T) {
	b := bt.Start(t, map[string]string{"group.initial.rebalance.delay.ms": "500"})
	var waits []func() *kmsg.JoinGroupResponse
	for _, protocols := range [][]string{{"range", "sticky"}, {"sticky", "range"}, {"sticky"}} {
		m := b.NewMember(t, "g11", "t")
		m.Protocols = protocols
		waits = append(waits, m.Enter())
	}
	for _, wait := range waits {
		r := wait()
		bt.Want(t, "join", r.ErrorCode, bt.ErrNone)
		bt.Want(t, "protocol", *r.Protocol, "sticky")
		bt.Want(t, "generation", r.Generation, 1)
	}
}

func TestG12StaticMemberStartsAgain(t *testing.T) {
	b := bt.StartForGroups(t)
	topic := b.NewTopic(t, 1, nil)
	old := b.NewMember(t, "g12", topic.Name)
	old.Instance = kmsg.StringPtr("i")
	old.JoinAlone(t)
	fresh := b.NewMember(t, "g12", topic.Name)
	fresh.Instance = old.Instance
	r := fresh.Join()
	bt.Want(t, "join", r.ErrorCode, bt.ErrNone)
	bt.Want(t, "generation", r.Generation, old.Generation)
	bt.Want(t, "skip_assignment", r.SkipAssignment, true)
	bt.Want(t, "same id", r.MemberID == old.ID, false)
	bt.Want(t, "heartbeat of the old", old.Heartbeat(), bt.ErrFencedInstance)
	bt.Want(t, "commit of the old", old.Commit(8, topic, 1, nil), bt.ErrFencedInstance)
	bt.Want(t, "sync of the old", old.Sync(nil).ErrorCode, bt.ErrFencedInstance)
	s := fresh.Sync(nil)
	bt.Want(t, "sync", s.ErrorCode, bt.ErrNone)
	bt.Want(t, "assignment", string(s.MemberAssignment), "all")
	bt.Want(t, "join of the old", old.Join().ErrorCode, bt.ErrFencedInstance)
	// M13: before v9 the leader is shown under the id that it had, without members.
	third := b.NewMember(t, "g12", topic.Name)
	third.Instance, third.JoinVersion = old.Instance, 5
	r = third.Join()
	bt.Want(t, "v5: generation", r.Generation, old.Generation)
	bt.Want(t, "v5: leader", r.LeaderID, fresh.ID)
	bt.Want(t, "v5: members", len(r.Members), 0)
	// M12: other metadata under the same protocol change nothing.
	fourth := b.NewMember(t, "g12", topic.Name, "other")
	fourth.Instance = old.Instance
	bt.Want(t, "other metadata: generation", fourth.Join().Generation, old.Generation)
	b.Kill(t)
	b.Restart(t)
	fifth := b.NewMember(t, "g12", topic.Name)
	fifth.Instance = old.Instance
	bt.Want(t, "after a restart: generation", fifth.Join().Generation, old.Generation)
}

func TestG13LeaveByInstance(t *testing.T) {
	b := bt.StartForGroups(t)
	m := b.NewMember(t, "g13", "t")
	m.Instance, m.Session, m.Rebalance = kmsg.StringPtr("i"), 2000, 300
	m.JoinAlone(t)
	leave := func(instance string) int16 {
		r := kmsg.NewPtrLeaveGroupRequest()
		r.Group, r.Members = m.Group, []kmsg.LeaveGroupRequestMember{{InstanceID: &instance}}
		return m.Request(r, 3).(*kmsg.LeaveGroupResponse).Members[0].ErrorCode
	}
	bt.Want(t, "unknown instance", leave("other"), bt.ErrUnknownMember)
	// A static member that misses a rebalance stays until its session ends.
	second := b.NewMember(t, "g13", "t")
	second.Rebalance = 300
	r := second.Enter()()
	bt.Want(t, "second", r.ErrorCode, bt.ErrNone)
	bt.Want(t, "members", len(r.Members), 2)
	bt.Want(t, "known instance", leave("i"), bt.ErrNone)
	bt.Want(t, "gone", leave("i"), bt.ErrUnknownMember)
}

func TestG14CommitsOfMembersAndOthers(t *testing.T) {
	b := bt.StartForGroups(t)
	topic := b.NewTopic(t, 1, nil)
	m := b.NewMember(t, "g14", topic.Name)
	m.JoinAlone(t)
	bt.Want(t, "member", m.Commit(8, topic, 5, nil), bt.ErrNone)
	bt.Want(t, "committed", m.Committed("g14", topic).Offset, 5)
	m.Generation--
	bt.Want(t, "old generation", m.Commit(8, topic, 6, nil), bt.ErrIllegalGeneration)
	other := b.NewMember(t, "g14", topic.Name)
	other.ID, other.Generation = "x", m.Generation+1
	bt.Want(t, "unknown member", other.Commit(8, topic, 6, nil), bt.ErrUnknownMember)
	other.ID, other.Generation = "", -1
	bt.Want(t, "nobody, in a group with members", other.Commit(8, topic, 6, nil), bt.ErrUnknownMember)
	other.Group = "g14-simple"
	bt.Want(t, "nobody, in a new group", other.Commit(8, topic, 6, nil), bt.ErrNone)
	bt.Want(t, "state", other.DescribeGroup(5, "g14-simple").State, "Empty")
	other.Group, other.Generation = "g14-missing", 5
	bt.Want(t, "no group v8", other.Commit(8, topic, 6, nil), bt.ErrIllegalGeneration)
	bt.Want(t, "no group v9", other.Commit(9, topic, 6, nil), bt.ErrGroupNotFound)
	// M17, M16
	other.ID, other.Generation, other.Group = "x", -1, "g14-m17"
	bt.Want(t, "generation -1 with an id", other.Commit(8, topic, 6, nil), bt.ErrNone)
	other.ID, other.Group = "", ""
	bt.Want(t, "empty group, offset -5", other.Commit(8, topic, -5, nil), bt.ErrNone)
	bt.Want(t, "committed -5", other.Committed("", topic).Offset, -5)
}

func TestG15WhatIsCommitted(t *testing.T) {
	b := bt.StartForGroups(t)
	topic := b.NewTopic(t, 1, nil)
	m := b.NewMember(t, "g15")
	m.Generation = -1
	bt.Want(t, "unknown topic", m.Commit(8, bt.Topic{Name: "missing"}, 1, nil), bt.ErrUnknownTopicOrPartition)
	bt.Want(t, "unknown id", m.Commit(10, bt.Topic{ID: [16]byte{1}}, 1, nil), bt.ErrUnknownTopicID)
	f := func(version int16, metadata string, code int16) {
		t.Helper()
		bt.Want(t, "metadata", m.Commit(version, topic, 1, &metadata), code)
		if code == bt.ErrNone {
			bt.Want(t, "metadata", *m.Committed("g15", topic).Metadata, metadata)
		}
	}
	f(8, strings.Repeat("m", 4096), bt.ErrNone)
	f(8, strings.Repeat("m", 4097), bt.ErrMetadataTooLarge)
	f(8, strings.Repeat("\u00e4", 2100), bt.ErrNone)
	f(3, "kept by the default", bt.ErrNone)
	f(10, "by id", bt.ErrNone)
	bt.Want(t, "null", m.Commit(8, topic, 1, nil), bt.ErrNone)
	bt.Want(t, "null metadata", *m.Committed("g15", topic).Metadata, "")
	req := m.CommitRequest(topic, 7, nil)
	req.Topics[0].Partitions[0].LeaderEpoch = 3
	second := req.Topics[0].Partitions[0]
	second.Partition = 9
	req.Topics[0].Partitions = append(req.Topics[0].Partitions, second)
	got := m.Request(req, 8).(*kmsg.OffsetCommitResponse).Topics[0].Partitions
	for _, p := range got { // in any order
		code := int16(bt.ErrNone)
		if p.Partition == 9 {
			code = bt.ErrUnknownTopicOrPartition
		}
		bt.Want(t, "partition", p.ErrorCode, code)
	}
	bt.Want(t, "leader epoch", m.Committed("g15", topic).LeaderEpoch, 3)
}

func TestG16OffsetFetch(t *testing.T) {
	b := bt.StartForGroups(t)
	topic := b.NewTopic(t, 2, nil)
	m := b.NewMember(t, "g16")
	m.Generation = -1
	bt.Want(t, "commit", m.Commit(8, topic, 4, nil), bt.ErrNone)
	for version := int16(2); version <= 7; version++ {
		r := kmsg.NewPtrOffsetFetchRequest()
		r.Group = "g16"
		all := m.Request(r, version).(*kmsg.OffsetFetchResponse)
		bt.Want(t, "topics", len(all.Topics), 1)
		bt.Want(t, "partitions", len(all.Topics[0].Partitions), 1)
		bt.Want(t, "offset", all.Topics[0].Partitions[0].Offset, 4)
	}
	r := kmsg.NewPtrOffsetFetchRequest()
	for _, group := range []string{"g16", "g16-missing"} {
		g := kmsg.NewOffsetFetchRequestGroup()
		g.Group = group
		r.Groups = append(r.Groups, g)
	}
	two := m.Request(r, 8).(*kmsg.OffsetFetchResponse).Groups
	bt.Want(t, "first group", len(two[0].Topics), 1)
	bt.Want(t, "missing group", len(two[1].Topics), 0)
	bt.Want(t, "missing group's code", two[1].ErrorCode, bt.ErrNone)
	none := m.Committed("g16-missing", topic)
	bt.Want(t, "offset", none.Offset, -1)
	bt.Want(t, "epoch", none.LeaderEpoch, -1)
	bt.Want(t, "code", none.ErrorCode, bt.ErrNone)
	if none.Metadata == nil || *none.Metadata != "" {
		t.Errorf("metadata of what was not committed: %v", none.Metadata)
	}
}

func TestG18DeleteDescribeList(t *testing.T) {
	b := bt.StartForGroups(t)
	topic := b.NewTopic(t, 1, nil)
	m := b.NewMember(t, "g18", topic.Name)
	m.JoinAlone(t)
	bt.Want(t, "commit", m.Commit(8, topic, 4, nil), bt.ErrNone)
	bt.Want(t, "delete with a member", m.DeleteGroup("g18"), bt.ErrNonEmptyGroup)
	bt.Want(t, "delete of none", m.DeleteGroup("g18-missing"), bt.ErrGroupNotFound)
	d := m.DescribeGroup(5, "g18")
	bt.Want(t, "state", d.State, "Stable")
	bt.Want(t, "protocol", d.Protocol, "range")
	bt.Want(t, "assignment", string(d.Members[0].MemberAssignment), "all")
	listed := func(state string) bool {
		r := kmsg.NewPtrListGroupsRequest()
		r.StatesFilter = []string{state}
		return slices.ContainsFunc(m.Request(r, 5).(*kmsg.ListGroupsResponse).Groups,
			func(g kmsg.ListGroupsResponseGroup) bool { return g.Group == "g18" })
	}
	bt.Want(t, "among stable groups", listed("sTaBle"), true)
	bt.Want(t, "among empty groups", listed("Empty"), false)
	for version := int16(0); version <= 6; version++ {
		d := m.DescribeGroup(version, "g18-missing")
		bt.Want(t, "state", d.State, "Dead")
		if version < 6 {
			bt.Want(t, "code", d.ErrorCode, bt.ErrNone)
		} else {
			bt.Want(t, "code", d.ErrorCode, bt.ErrGroupNotFound)
		}
	}
	bt.Want(t, "leave", m.Leave(), bt.ErrNone)
	bt.Want(t, "delete", m.DeleteGroup("g18"), bt.ErrNone)
	bt.Want(t, "offset", m.Committed("g18", topic).Offset, -1)
	bt.Want(t, "no group", m.DescribeGroup(6, "g18").ErrorCode, bt.ErrGroupNotFound)
}

func TestG20CommitOutlivesAKill(t *testing.T) {
	b := bt.StartForGroups(t)
	topic := b.NewTopic(t, 1, nil)
	m := b.NewMember(t, "g20", topic.Name)
	m.JoinAlone(t)
	bt.Want(t, "commit", m.Commit(8, topic, 42, nil), bt.ErrNone)
	b.Kill(t)
	b.Restart(t)
	m.Conn = bt.Dial(t, b.Addr)
	bt.Want(t, "committed", m.Committed("g20", topic).Offset, 42)
	bt.WantOneOf(t, "heartbeat", m.Heartbeat(), bt.ErrNone, bt.ErrUnknownMember, bt.ErrRebalance)
	m.JoinAlone(t)
	bt.Want(t, "commit", m.Commit(8, topic, 43, nil), bt.ErrNone)
}

func TestG22FindCoordinator(t *testing.T) {
	b := bt.StartForGroups(t)
	c := bt.Dial(t, b.Addr)
	r := kmsg.NewPtrFindCoordinatorRequest()
	r.CoordinatorKey = "g22"
	one := c.Request(r, 3).(*kmsg.FindCoordinatorResponse)
	bt.Want(t, "code", one.ErrorCode, bt.ErrNone)
	r = kmsg.NewPtrFindCoordinatorRequest()
	r.CoordinatorKeys = []string{"a", "b"}
	many := c.Request(r, 4).(*kmsg.FindCoordinatorResponse).Coordinators
	for i, key := range []string{"a", "b"} {
		bt.Want(t, "key", many[i].Key, key)
		bt.Want(t, "code", many[i].ErrorCode, bt.ErrNone)
		bt.Want(t, "node", many[i].NodeID, one.NodeID)
		bt.Want(t, "port", many[i].Port, one.Port)
	}
	r.CoordinatorType = 7
	bt.Want(t, "unknown type", c.Request(r, 4).(*kmsg.FindCoordinatorResponse).Coordinators[0].ErrorCode, bt.ErrInvalidRequest)
	r.CoordinatorKey = "x"
	bt.Want(t, "unknown type v3", c.Request(r, 3).(*kmsg.FindCoordinatorResponse).ErrorCode, bt.ErrInvalidRequest)
}

func deleteOffset(c *bt.Conn, group string, topic bt.Topic) *kmsg.OffsetDeleteResponse {
	r := kmsg.NewPtrOffsetDeleteRequest()
	r.Group = group
	rt := kmsg.NewOffsetDeleteRequestTopic()
	rt.Topic = topic.Name
	rt.Partitions = append(rt.Partitions, kmsg.NewOffsetDeleteRequestTopicPartition())
	r.Topics = append(r.Topics, rt)
	return c.Request(r, 0).(*kmsg.OffsetDeleteResponse)
}

func TestG23OffsetDelete(t *testing.T) {
	b := bt.StartForGroups(t)
	topic, other := b.NewTopic(t, 1, nil), b.NewTopic(t, 1, nil)
	m := b.NewMember(t, "g23", topic.Name)
	m.JoinAlone(t)
	bt.Want(t, "commit", m.Commit(8, topic, 4, nil), bt.ErrNone)
	bt.Want(t, "commit", m.Commit(8, other, 4, nil), bt.ErrNone)
	r := deleteOffset(m.Conn, "g23", topic)
	bt.Want(t, "code", r.ErrorCode, bt.ErrNone)
	bt.Want(t, "subscribed", r.Topics[0].Partitions[0].ErrorCode, bt.ErrSubscribed)
	bt.Want(t, "not subscribed", deleteOffset(m.Conn, "g23", other).Topics[0].Partitions[0].ErrorCode, bt.ErrNone)
	bt.Want(t, "kept", m.Committed("g23", topic).Offset, 4)
	bt.Want(t, "gone", m.Committed("g23", other).Offset, -1)
	bt.Want(t, "no group", deleteOffset(m.Conn, "g23-missing", topic).ErrorCode, bt.ErrGroupNotFound)
	connect := b.NewMember(t, "g23-connect", topic.Name)
	connect.Kind = "connect"
	connect.JoinAlone(t)
	bt.Want(t, "another protocol type", deleteOffset(m.Conn, "g23-connect", topic).ErrorCode, bt.ErrNonEmptyGroup)
}

// kafka-go declares version 1 of its subscription, but leaves out the owned partitions.
func TestG23OffsetDeleteWithASubscriptionThatLacksItsLaterFields(t *testing.T) {
	b := bt.StartForGroups(t)
	topic, other := b.NewTopic(t, 1, nil), b.NewTopic(t, 1, nil)
	m := b.NewMember(t, "g23-short", topic.Name)
	m.Metadata[1] = 1
	m.JoinAlone(t)
	bt.Want(t, "commit", m.Commit(8, other, 4, nil), bt.ErrNone)
	bt.Want(t, "subscribed", deleteOffset(m.Conn, m.Group, topic).Topics[0].Partitions[0].ErrorCode, bt.ErrSubscribed)
	bt.Want(t, "not subscribed", deleteOffset(m.Conn, m.Group, other).Topics[0].Partitions[0].ErrorCode, bt.ErrNone)
	bt.Want(t, "gone", m.Committed(m.Group, other).Offset, -1)
}

func TestG24TopicThatIsDeleted(t *testing.T) {
	b := bt.StartForGroups(t)
	topic := b.NewTopic(t, 1, nil)
	m := b.NewMember(t, "g24")
	m.Generation = -1
	bt.Want(t, "commit", m.Commit(8, topic, 4, nil), bt.ErrNone)
	m.Request(bt.DeleteTopicsRequest(topic.Name), 5)
	again := b.CreateTopic(t, topic.Name, 1, nil)
	bt.Want(t, "offset", m.Committed("g24", again).Offset, -1)
}

func TestG32EmptyGroupIDIsDescribedAsUnknown(t *testing.T) {
	c := bt.Dial(t, bt.StartForGroups(t).Addr)
	for version, want := range map[int16]int16{0: bt.ErrNone, 5: bt.ErrNone, 6: bt.ErrGroupNotFound} {
		d := c.DescribeGroup(version, "")
		bt.Want(t, "state", d.State, "Dead")
		bt.Want(t, "code", d.ErrorCode, want)
	}
}
