package protocol

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

func TestH01HeartbeatsThatCannotBe(t *testing.T) {
	b := bt.StartForConsumers(t)
	topic := b.NewTopic(t, 1, nil)
	m := b.NewConsumer(t, bt.FreshName("h01"), topic.Name)
	refused := func(what string, edit func(r *kmsg.ConsumerGroupHeartbeatRequest)) {
		t.Helper()
		r := m.JoinRequest()
		edit(r)
		resp := m.Request(r, 1).(*kmsg.ConsumerGroupHeartbeatResponse)
		bt.Want(t, what, resp.ErrorCode, bt.ErrInvalidRequest)
		if resp.ErrorMessage == nil || *resp.ErrorMessage == "" {
			t.Errorf("%s: no message", what)
		}
	}
	empty := ""
	refused("no rebalance timeout", func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.RebalanceTimeoutMillis = -1 })
	refused("owns something", func(r *kmsg.ConsumerGroupHeartbeatRequest) {
		r.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{{TopicID: topic.ID, Partitions: []int32{0}}}
	})
	refused("does not say what it owns", func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.Topics = nil })
	refused("no subscription", func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.SubscribedTopicNames = nil })
	refused("empty group", func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.Group = "" })
	refused("empty member id", func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.MemberID = "" })
	refused("empty instance", func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.InstanceID = &empty })
	refused("empty rack", func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.RackID = &empty })
	refused("epoch -3", func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.MemberEpoch = -3 })
	refused("epoch -2 without instance", func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.MemberEpoch = -2 })
	r := m.BeatRequest(1)
	bt.Want(t, "group that does not exist", m.Request(r, 1).(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode, bt.ErrGroupNotFound)
	m.Version, m.ID = 0, ""
	bt.Want(t, "v0 without an id", m.Join().ErrorCode, bt.ErrNone)
	if m.ID == "" {
		t.Error("v0: no id was made")
	}
}

func TestH02UnsupportedAssignor(t *testing.T) {
	b := bt.StartForConsumers(t)
	topic := b.NewTopic(t, 2, nil)
	m := b.NewConsumer(t, bt.FreshName("h02"), topic.Name)
	r := m.JoinRequest()
	for name, code := range map[string]int16{"sticky": bt.ErrUnsupportedAssignor,
		"": bt.ErrUnsupportedAssignor, "range": bt.ErrNone, "uniform": bt.ErrNone} {
		r.ServerAssignor = &name
		bt.Want(t, "assignor "+name, m.Request(r, 1).(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode, code)
	}
}

func TestH03EpochsOfAMember(t *testing.T) {
	b := bt.StartForConsumers(t)
	topic := b.NewTopic(t, 2, nil)
	group := bt.FreshName("h03")
	m := b.NewConsumer(t, group, topic.Name)
	bt.Want(t, "join", m.Join().ErrorCode, bt.ErrNone)
	bt.Want(t, "partitions", m.Partitions(), 2)
	first := m.Epoch
	ask := func(what string, r *kmsg.ConsumerGroupHeartbeatRequest, code int16) *kmsg.ConsumerGroupHeartbeatResponse {
		t.Helper()
		resp := m.Request(r, 1).(*kmsg.ConsumerGroupHeartbeatResponse)
		bt.Want(t, what, resp.ErrorCode, code)
		return resp
	}
	ask("epoch too high", m.OwnRequest(first+1, m.Assigned), bt.ErrFencedEpoch)
	ask("of an unknown member", func() *kmsg.ConsumerGroupHeartbeatRequest {
		r := m.BeatRequest(first)
		r.MemberID = "nobody"
		return r
	}(), bt.ErrUnknownMember)
	// Another one joins: the first gives up a partition and moves on, and its answer is lost.
	other := b.NewConsumer(t, group, topic.Name)
	bt.Want(t, "join of another", other.Join().ErrorCode, bt.ErrNone)
	bt.Want(t, "told to revoke", m.Beat().ErrorCode, bt.ErrNone)
	kept := m.Assigned
	bt.Want(t, "kept", m.Partitions(), 1)
	bt.Want(t, "revoked", m.Own().ErrorCode, bt.ErrNone)
	if m.Epoch <= first {
		t.Fatalf("epoch %d after %d", m.Epoch, first)
	}
	again := ask("previous epoch, owns what it has", m.OwnRequest(first, kept), bt.ErrNone)
	bt.Want(t, "epoch that it is told again", again.MemberEpoch, m.Epoch)
	var lost int32
	for p := range int32(2) {
		if !m.Has(topic, p) {
			lost = p
		}
	}
	ask("previous epoch with a partition that it gave up", m.OwnRequest(first, map[[16]byte][]int32{topic.ID: {lost}}), bt.ErrFencedEpoch)
	ask("previous epoch that does not say", m.BeatRequest(first), bt.ErrFencedEpoch)
	ask("older", m.OwnRequest(first-1, kept), bt.ErrFencedEpoch)
}

func TestH04StaticMembers(t *testing.T) {
	b := bt.StartForConsumers(t)
	topic := b.NewTopic(t, 4, nil)
	group, instance := bt.FreshName("h04"), "i1"
	m := b.NewConsumer(t, group, topic.Name)
	m.Instance = &instance
	bt.Want(t, "join", m.Join().ErrorCode, bt.ErrNone)
	bt.Want(t, "partitions", m.Partitions(), 4)
	second := b.NewConsumer(t, group, topic.Name)
	second.Instance = &instance
	bt.Want(t, "while the first is there", second.Join().ErrorCode, bt.ErrUnreleasedInstance)
	bt.Want(t, "the first goes for a while", m.Leave(-2), bt.ErrNone)
	bt.Want(t, "second", second.Join().ErrorCode, bt.ErrNone)
	bt.Want(t, "partitions of the second", second.Partitions(), 4)
	bt.Want(t, "old id", m.Request(m.BeatRequest(m.Epoch), 1).(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode, bt.ErrFencedInstance)
	bt.Want(t, "leave of the old id", m.Leave(-1), bt.ErrFencedInstance)
	bt.Want(t, "leave for good", second.Leave(-1), bt.ErrNone)
	bt.Want(t, "members", len(second.DescribeConsumerGroup(group).Members), 0)
}

// Members join, leave and acknowledge late. No partition ever has two owners, and in the end each has one.
func TestH05NoPartitionInTwoHands(t *testing.T) {
	b := bt.StartForConsumers(t)
	topic := b.NewTopic(t, 6, nil)
	group := bt.FreshName("h05")
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	members := make([]*bt.Consumer, 3)
	in := make([]bool, 3)
	// A member may work on the last assignment that it received: a response counts only once it has arrived.
	check := func() {
		t.Helper()
		owner := map[int32]int{}
		for i, m := range members {
			if !in[i] {
				continue
			}
			// Until a member reports the revocation, it may still work on the partitions that it owned.
			for _, held := range []map[[16]byte][]int32{m.Assigned, m.Owned} {
				for _, p := range held[topic.ID] {
					if o, taken := owner[p]; taken && o != i {
						t.Fatalf("partition %d is in the hands of members %d and %d", p, o, i)
					}
					owner[p] = i
				}
			}
		}
	}
	for range 200 {
		i := random.IntN(3)
		m := members[i]
		switch {
		case !in[i]:
			m = b.NewConsumer(t, group, topic.Name)
			members[i] = m
			bt.Want(t, "join", m.Join().ErrorCode, bt.ErrNone)
			in[i] = true
		case random.IntN(4) == 0:
			bt.Want(t, "leave", m.Leave(-1), bt.ErrNone)
			in[i] = false
		case random.IntN(2) == 0:
			bt.Want(t, "heartbeat", m.Beat().ErrorCode, bt.ErrNone)
		default:
			bt.Want(t, "acknowledge", m.Own().ErrorCode, bt.ErrNone)
		}
		check()
	}
	var left []*bt.Consumer
	for i, m := range members {
		if in[i] {
			left = append(left, m)
		}
	}
	if len(left) > 0 {
		bt.Settle(t, 6, left...)
		check()
	}
}

func TestH06FullAndDeltaRequests(t *testing.T) {
	b := bt.StartForConsumers(t)
	topic := b.NewTopic(t, 2, nil)
	m := b.NewConsumer(t, bt.FreshName("h06"), topic.Name)
	if r := m.Join(); r.Assignment == nil {
		t.Error("a join gets no assignment")
	}
	if r := m.Own(); r.Assignment != nil {
		t.Error("an acknowledgement gets an assignment again")
	}
	if r := m.Beat(); r.Assignment != nil {
		t.Error("a delta gets an assignment although nothing changed")
	}
	full := m.OwnRequest(m.Epoch, m.Assigned)
	full.RebalanceTimeoutMillis, full.SubscribedTopicNames = m.Rebalance, m.Topics
	resp := m.Request(full, 1).(*kmsg.ConsumerGroupHeartbeatResponse)
	bt.Want(t, "full", resp.ErrorCode, bt.ErrNone)
	if resp.Assignment == nil || len(resp.Assignment.Topics) != 1 || len(resp.Assignment.Topics[0].Partitions) != 2 {
		t.Errorf("a full request gets assignment %+v", resp.Assignment)
	}
}

// consumerCommit builds an OffsetCommit of partition 0 by a member at an epoch.
func consumerCommit(m *bt.Consumer, topic bt.Topic, partition, epoch int32) *kmsg.OffsetCommitRequest {
	r := (&bt.Member{Group: m.Group, ID: m.ID, Generation: epoch}).CommitRequest(topic, 7, nil)
	r.Topics[0].Partitions[0].Partition = partition
	return r
}

// consumerFetch returns the group's code of an OffsetFetch by a member at an epoch.
func consumerFetch(m *bt.Consumer, topic bt.Topic, id *string, epoch int32) int16 {
	r := kmsg.NewPtrOffsetFetchRequest()
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group, g.MemberID, g.MemberEpoch = m.Group, id, epoch
	rt := kmsg.NewOffsetFetchRequestGroupTopic()
	rt.Topic, rt.Partitions = topic.Name, []int32{0}
	g.Topics = append(g.Topics, rt)
	r.Groups = append(r.Groups, g)
	return m.Request(r, 9).(*kmsg.OffsetFetchResponse).Groups[0].ErrorCode
}

func TestH07CommitsAndFetchesOfMembers(t *testing.T) {
	b := bt.StartForConsumers(t)
	topic := b.NewTopic(t, 2, nil)
	group := bt.FreshName("h07")
	m := b.NewConsumer(t, group, topic.Name)
	bt.Want(t, "join", m.Join().ErrorCode, bt.ErrNone)
	first := m.Epoch
	commit := func(what string, version int16, partition, epoch int32, code int16) {
		t.Helper()
		r := m.Request(consumerCommit(m, topic, partition, epoch), version).(*kmsg.OffsetCommitResponse)
		bt.Want(t, what, r.Topics[0].Partitions[0].ErrorCode, code)
	}
	commit("its epoch", 9, 0, first, bt.ErrNone)
	commit("v8", 8, 0, first, bt.ErrUnsupportedVersion)
	commit("epoch to come", 9, 0, first+1, bt.ErrStaleEpoch)
	bt.Want(t, "fetch", consumerFetch(m, topic, &m.ID, first), bt.ErrNone)
	bt.Want(t, "fetch of an epoch to come", consumerFetch(m, topic, &m.ID, first+1), bt.ErrStaleEpoch)
	nobody := "nobody"
	bt.Want(t, "fetch of nobody", consumerFetch(m, topic, &nobody, first), bt.ErrUnknownMember)
	bt.Want(t, "fetch of an administrator", consumerFetch(m, topic, nil, -1), bt.ErrNone)
	other := b.NewConsumer(t, group, topic.Name)
	bt.Want(t, "join of another", other.Join().ErrorCode, bt.ErrNone)
	bt.Settle(t, 2, m, other)
	kept, lost := int32(0), int32(1)
	if !m.Has(topic, kept) {
		kept, lost = lost, kept
	}
	commit("older epoch, a partition held since then", 9, kept, first, bt.ErrNone)
	commit("older epoch, a partition of another", 9, lost, first, bt.ErrStaleEpoch)
	bt.Want(t, "fetch at an older epoch", consumerFetch(m, topic, &m.ID, first), bt.ErrStaleEpoch)
	bt.Want(t, "commit of nobody",
		m.Request(consumerCommit(&bt.Consumer{Group: group, ID: "nobody"}, topic, 0, first), 9).(*kmsg.OffsetCommitResponse).
			Topics[0].Partitions[0].ErrorCode, bt.ErrUnknownMember)
}

func TestH08RegularExpressions(t *testing.T) {
	bt.Long(t)
	b := bt.StartForConsumers(t)
	prefix := bt.FreshName("h08")
	b.CreateTopic(t, prefix+"-a", 2, nil)
	bad, good := "(", prefix+"-.*"
	m := b.NewConsumer(t, prefix)
	m.Regex = &bad
	r := m.Join()
	bt.Want(t, "bad expression", r.ErrorCode, bt.ErrInvalidRegex)
	m.Regex = &good
	bt.Want(t, "join", m.Join().ErrorCode, bt.ErrNone)
	bt.Eventually(t, "the matching topic is assigned", func() bool {
		return m.Own().ErrorCode == bt.ErrNone && m.Partitions() == 2
	})
	later := b.CreateTopic(t, prefix+"-b", 3, nil)
	bt.Eventually(t, "a topic that comes later is assigned", func() bool {
		return m.Own().ErrorCode == bt.ErrNone && m.Partitions() == 5
	})
	bt.Want(t, "of the later topic", len(m.Assigned[later.ID]), 3)
	members := m.DescribeConsumerGroup(prefix).Members
	if len(members) != 1 || members[0].SubscribedTopicRegex == nil || *members[0].SubscribedTopicRegex != good {
		t.Errorf("described: %+v", members)
	}
}

// adopt lets a classic member join and sync until it is settled in a group that is migrating to the consumer protocol.
func adopt(t *testing.T, m *bt.Member) {
	t.Helper()
	bt.Eventually(t, "the classic member has joined", func() bool {
		if r := m.Join(); r.ErrorCode != bt.ErrNone {
			return false
		}
		return m.Sync(nil).ErrorCode == bt.ErrNone
	})
}

func TestH09OneGroupTwoProtocols(t *testing.T) {
	b := bt.StartForConsumers(t)
	topic := b.NewTopic(t, 2, nil)
	group := bt.FreshName("h09")
	old := b.NewMember(t, group, topic.Name)
	old.JoinAlone(t)
	bt.Want(t, "describe of a classic group", old.DescribeConsumerGroup(group).ErrorCode, bt.ErrGroupNotFound)
	young := b.NewConsumer(t, group, topic.Name)
	// The assignment is not a valid consumer assignment, so the group cannot be converted.
	bt.Want(t, "junk assignment", young.Join().ErrorCode, bt.ErrGroupNotFound)

	group = bt.FreshName("h09")
	old = b.NewMember(t, group, topic.Name)
	bt.Want(t, "join", old.Enter()().ErrorCode, bt.ErrNone)
	assignment := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: topic.Name,
		Partitions: []int32{0, 1}}}}
	bt.Want(t, "sync", old.Sync(map[string]string{old.ID: string(assignment.AppendTo(nil))}).ErrorCode, bt.ErrNone)
	young.Group = group
	bt.Want(t, "upgrade", young.Join().ErrorCode, bt.ErrNone)
	bt.Want(t, "what is not given up yet", young.Partitions(), 0)
	bt.Eventually(t, "the classic member hears of it", func() bool { return old.Heartbeat() == bt.ErrRebalance })
	adopt(t, old)
	bt.Eventually(t, "the young one gets its part", func() bool {
		if old.Heartbeat() == bt.ErrRebalance {
			adopt(t, old)
		}
		return young.Own().ErrorCode == bt.ErrNone && young.Partitions() == 1
	})
	d := young.DescribeConsumerGroup(group)
	bt.Want(t, "describe", d.ErrorCode, bt.ErrNone)
	bt.Want(t, "members", len(d.Members), 2)
	bt.Want(t, "classic describe", young.DescribeGroup(6, group).ErrorCode, bt.ErrGroupNotFound)

	junk := b.NewMember(t, group, topic.Name)
	junk.Metadata = []byte{0xff}
	bt.Want(t, "junk metadata", junk.Join().ErrorCode, bt.ErrMemberIDRequired)
	bt.Want(t, "junk metadata", junk.Join().ErrorCode, bt.ErrInconsistentProtocol)
	junk.Kind = "connect"
	refused := junk.Join()
	bt.Want(t, "another protocol type", refused.ErrorCode, bt.ErrInconsistentProtocol)
	bt.Want(t, "member id in the refusal", refused.MemberID, "")

	bt.Want(t, "the young one goes", young.Leave(-1), bt.ErrNone)
	bt.Eventually(t, "the group is classic again", func() bool { return old.DescribeGroup(6, group).ErrorCode == bt.ErrNone })
	bt.Eventually(t, "the classic member has it all", func() bool {
		if r := old.Join(); r.ErrorCode != bt.ErrNone {
			return false
		}
		return old.Sync(map[string]string{old.ID: string(assignment.AppendTo(nil))}).ErrorCode == bt.ErrNone
	})
	bt.Want(t, "heartbeat", old.Heartbeat(), bt.ErrNone)
	bt.Want(t, "leave", old.Leave(), bt.ErrNone)
	young.ID = bt.FreshName("member")
	bt.Want(t, "join of a group that is empty", young.Join().ErrorCode, bt.ErrNone)
	bt.Want(t, "all partitions", young.Partitions(), 2)
}

func TestH09NoMigration(t *testing.T) {
	b := bt.StartForConsumers(t, "group.consumer.migration.policy", "disabled")
	topic := b.NewTopic(t, 2, nil)
	old := b.NewMember(t, bt.FreshName("h09"), topic.Name)
	old.JoinAlone(t)
	young := b.NewConsumer(t, old.Group, topic.Name)
	bt.Want(t, "of a classic group", young.Join().ErrorCode, bt.ErrGroupNotFound)
	young.Group = bt.FreshName("h09")
	bt.Want(t, "of its own", young.Join().ErrorCode, bt.ErrNone)
	old = b.NewMember(t, young.Group, topic.Name)
	bt.Want(t, "classic join", old.Join().ErrorCode, bt.ErrInconsistentProtocol)
}

func TestH10MembersThatAreSilentOrSlow(t *testing.T) {
	b := bt.StartForConsumers(t)
	topic := b.NewTopic(t, 2, nil)
	group := bt.FreshName("h10")
	setGroupConfig(t, b, group, "consumer.session.timeout.ms", "1000", bt.ErrInvalidConfig) // no heartbeat would come in time
	setGroupConfig(t, b, group, "consumer.heartbeat.interval.ms", "100", bt.ErrNone)
	setGroupConfig(t, b, group, "consumer.session.timeout.ms", "1000", bt.ErrNone)
	silent, busy := b.NewConsumer(t, group, topic.Name), b.NewConsumer(t, group, topic.Name)
	r := silent.Join()
	bt.Want(t, "join", r.ErrorCode, bt.ErrNone)
	bt.Want(t, "heartbeat interval", r.HeartbeatIntervalMillis, 100)
	bt.Want(t, "join", busy.Join().ErrorCode, bt.ErrNone)
	bt.Eventually(t, "the silent member's partitions move", func() bool {
		return busy.Own().ErrorCode == bt.ErrNone && busy.Partitions() == 2
	})
	bt.Want(t, "the silent one",
		silent.Request(silent.BeatRequest(silent.Epoch), 1).(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode, bt.ErrUnknownMember)

	// A member that sends heartbeats but never revokes its partitions.
	slow := busy
	slow.Rebalance = 500
	full := slow.OwnRequest(slow.Epoch, slow.Assigned)
	full.RebalanceTimeoutMillis, full.SubscribedTopicNames = 500, slow.Topics
	bt.Want(t, "shorter rebalance timeout", slow.Request(full, 1).(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode, bt.ErrNone)
	next := b.NewConsumer(t, group, topic.Name)
	bt.Want(t, "join", next.Join().ErrorCode, bt.ErrNone)
	stubborn := slow.OwnRequest(slow.Epoch, slow.Assigned)
	bt.Eventually(t, "the slow member is out", func() bool {
		bt.Want(t, "next", next.Own().ErrorCode, bt.ErrNone)
		code := slow.Request(stubborn, 1).(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode
		if code != bt.ErrNone && code != bt.ErrUnknownMember && code != bt.ErrFencedEpoch {
			t.Fatalf("the slow member gets %d", code)
		}
		return code != bt.ErrNone
	})
	bt.Eventually(t, "its partitions move", func() bool { return next.Own().ErrorCode == bt.ErrNone && next.Partitions() == 2 })
}

// setGroupConfig sets one config of a group.
func setGroupConfig(t *testing.T, b *bt.Broker, group, name, value string, code int16) {
	t.Helper()
	bt.Want(t, name+"="+value, bt.Dial(t, b.Addr).SetGroupConfig(group, name, value), code)
}

func TestConfigsOfGroups(t *testing.T) {
	b := bt.StartForConsumers(t)
	group := bt.FreshName("configs")
	setGroupConfig(t, b, group, "consumer.session.timeout.ms", "999", bt.ErrInvalidConfig)
	setGroupConfig(t, b, group, "consumer.session.timeout.ms", "60001", bt.ErrInvalidConfig)
	setGroupConfig(t, b, group, "consumer.heartbeat.interval.ms", "soon", bt.ErrInvalidConfig)
	setGroupConfig(t, b, group, "consumer.assignment.interval.ms", "-1", bt.ErrInvalidConfig)
	setGroupConfig(t, b, group, "consumer.nothing", "1", bt.ErrInvalidConfig)
	setGroupConfig(t, b, "", "consumer.session.timeout.ms", "50000", bt.ErrInvalidRequest)
	setGroupConfig(t, b, group, "consumer.session.timeout.ms", "50000", bt.ErrNone)
	c := bt.Dial(t, b.Addr)
	resource := kmsg.NewDescribeConfigsRequestResource()
	resource.ResourceType, resource.ResourceName = kmsg.ConfigResourceTypeGroupConfig, group
	r := kmsg.NewPtrDescribeConfigsRequest()
	r.Resources, r.IncludeSynonyms = append(r.Resources, resource), true
	found := false
	for _, e := range c.Request(r, 4).(*kmsg.DescribeConfigsResponse).Resources[0].Configs {
		if e.Name == "consumer.session.timeout.ms" {
			found = true
			bt.Want(t, "value", *e.Value, "50000")
			bt.Want(t, "source", e.Source, kmsg.ConfigSourceGroupConfig)
			bt.Want(t, "synonyms", len(e.ConfigSynonyms), 2)
		}
	}
	if !found {
		t.Error("the config is not described")
	}
	list := kmsg.NewPtrListConfigResourcesRequest()
	list.ResourceTypes = []int8{32}
	resources := c.Request(list, 1).(*kmsg.ListConfigResourcesResponse).ConfigResources
	ours := 0
	for _, x := range resources {
		if x.Name == group && x.Type == 32 {
			ours++
		}
	}
	bt.Want(t, "resources of the group", ours, 1)
}

func TestH12AssignmentsWithUserDataPreventAnUpgrade(t *testing.T) {
	b := bt.StartForConsumers(t)
	topic := b.NewTopic(t, 2, nil)
	f := func(protocol string, userData []byte, want int16) {
		t.Helper()
		old := b.NewMember(t, bt.FreshName("h12"), topic.Name)
		old.Protocols = []string{protocol}
		bt.Want(t, "join", old.Enter()().ErrorCode, bt.ErrNone)
		assignment := string((&kmsg.ConsumerMemberAssignment{UserData: userData}).AppendTo(nil))
		bt.Want(t, "sync", old.Sync(map[string]string{old.ID: assignment}).ErrorCode, bt.ErrNone)
		young := b.NewConsumer(t, old.Group, topic.Name)
		bt.Want(t, protocol, young.Join().ErrorCode, want)
		if want == bt.ErrNone {
			return
		}
		bt.Want(t, "the classic member goes on", old.Heartbeat(), bt.ErrNone)
		bt.Want(t, "its assignment", string(old.Sync(nil).MemberAssignment), assignment)
		bt.Want(t, "leave", old.Leave(), bt.ErrNone)
		bt.Want(t, "once the group is empty", young.Join().ErrorCode, bt.ErrNone)
	}
	f("custom", []byte{1}, bt.ErrGroupNotFound)
	f("range", []byte{1}, bt.ErrGroupNotFound)
	f("custom", []byte{}, bt.ErrNone)
	hint := (&kmsg.StickyMemberMetadata{Generation: 1,
		CurrentAssignment: []kmsg.StickyMemberMetadataCurrentAssignment{{Topic: topic.Name, Partitions: []int32{0, 1}}}}).AppendTo(nil)
	f("custom", hint, bt.ErrGroupNotFound)
	f("sticky", []byte{1}, bt.ErrGroupNotFound)
	f("sticky", append(slices.Clone(hint), 1), bt.ErrGroupNotFound)
	b.SkipOnKafka(t, "it refuses the sticky assignors too")
	f("sticky", hint, bt.ErrNone)
	f("cooperative-sticky", hint, bt.ErrNone)
}

func TestH13KafkaStreamsNeverSharesAGroupWithTheConsumerProtocol(t *testing.T) {
	b := bt.StartForConsumers(t)
	b.SkipOnKafka(t, "it sends the stream thread an assignment without tasks")
	topic := b.NewTopic(t, 2, nil)
	thread := b.NewMember(t, bt.FreshName("h13"), topic.Name)
	thread.Protocols = []string{"stream"}
	stray := b.NewConsumer(t, thread.Group, topic.Name)
	bt.Want(t, "join", thread.Enter()().ErrorCode, bt.ErrNone)
	bt.Want(t, "a consumer before the first assignment", stray.Join().ErrorCode, bt.ErrGroupNotFound)
	bt.Want(t, "leave", thread.Leave(), bt.ErrNone)
	bt.Want(t, "a consumer in the empty group", stray.Join().ErrorCode, bt.ErrNone)
	thread.ID = ""
	bt.Want(t, "a thread beside the consumer", thread.Join().ErrorCode, bt.ErrInconsistentProtocol)
	bt.Want(t, "the consumer leaves", stray.Leave(-1), bt.ErrNone)
	thread.JoinAlone(t)
}
