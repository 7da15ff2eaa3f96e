package checker

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

func (v *visit) classicMember(instance *string, owned ...int32) *bt.Member {
	subscription := kmsg.ConsumerMemberMetadata{Version: 1, Topics: []string{v.Topic.Name},
		OwnedPartitions: []kmsg.ConsumerMemberMetadataOwnedPartition{{Topic: v.Topic.Name, Partitions: owned}}}
	return &bt.Member{Group: v.name, Instance: instance, Session: 30_000, Rebalance: 30_000, Kind: "consumer",
		Protocols: []string{"range"}, Metadata: subscription.AppendTo(nil)}
}

// join returns once the rebalance is complete.
func (v *visit) join(m *bt.Member) *kmsg.JoinGroupResponse {
	resp, err := v.try(m.JoinRequest(), 5)
	if err == kerr.MemberIDRequired {
		m.ID = resp.(*kmsg.JoinGroupResponse).MemberID
		resp, err = v.try(m.JoinRequest(), 5)
		v.abandonIf(err == kerr.UnknownMemberID) // Only the coordinator that has granted the id knows it.
	}
	v.wantError(nil, err, m.JoinRequest(), resp)
	joined := resp.(*kmsg.JoinGroupResponse)
	m.ID, m.Generation = joined.MemberID, joined.Generation
	return joined
}

func (v *visit) sync(m *bt.Member, assignments map[string]string) []byte {
	req := m.SyncRequest(assignments)
	req.ProtocolType, req.Protocol = &m.Kind, &m.Protocols[0]
	resp, err := v.try(req, 3)
	// As in Kafka, a group is stored with its first assignment. A coordinator that reloads its state before that forgets the member.
	v.abandonIf(err == kerr.UnknownMemberID && assignments != nil)
	v.wantError(nil, err, req, resp)
	return resp.(*kmsg.SyncGroupResponse).MemberAssignment
}

func heartbeatOf(m *bt.Member) kmsg.Request {
	return &kmsg.HeartbeatRequest{Group: m.Group, MemberID: m.ID, InstanceID: m.Instance, Generation: m.Generation}
}

func leaveOf(m *bt.Member) kmsg.Request {
	return &kmsg.LeaveGroupRequest{Group: m.Group, MemberID: m.ID,
		Members: []kmsg.LeaveGroupRequestMember{{MemberID: m.ID, InstanceID: m.Instance}}}
}

// committed describes all offsets of a group.
func (v *visit) committed(group string) (offsets []string) {
	req := &kmsg.OffsetFetchRequest{Group: group, Groups: []kmsg.OffsetFetchRequestGroup{{Group: group, MemberEpoch: -1}}}
	resp := ask[*kmsg.OffsetFetchResponse](v, req, 2)
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			offsets = append(offsets, fmt.Sprint(p.Offset, text(p.Metadata)))
		}
	}
	for _, g := range resp.Groups {
		for _, topic := range g.Topics {
			for _, p := range topic.Partitions {
				offsets = append(offsets, fmt.Sprint(p.Offset, text(p.Metadata)))
			}
		}
	}
	return offsets
}

// listed returns the type and the state of a group, or "".
func (v *visit) listed(group string) string {
	for _, g := range ask[*kmsg.ListGroupsResponse](v, &kmsg.ListGroupsRequest{}, 5).Groups {
		if g.Group == group {
			return g.GroupType + " " + g.GroupState
		}
	}
	return ""
}

// listedExisting is listed for a group that must be there. A node that has just ceased to coordinate lists none, without an error.
func (v *visit) listedExisting(group string) string {
	state := v.listed(group)
	if state == "" {
		v.committed(group) // NOT_COORDINATOR abandons the visit.
	}
	return state
}

// retire deletes the visit's group, which is empty, or else leaves it with its offsets.
func (v *visit) retire(offsets string) {
	group, gone := v.name, oneIn(2)
	if gone {
		v.do(&kmsg.DeleteGroupsRequest{Groups: []string{group}})
		offsets = "[]"
	}
	check := func(v *visit) {
		v.want("the offsets of "+group, offsets, v.committed(group))
		list := v.listedExisting
		if gone {
			list = v.listed
		}
		v.want(group+" is deleted", gone, list(group) == "")
	}
	check(v)
	v.lasting = append(v.lasting, func(v *visit) { v.toCoordinator(); check(v) })
}

func (v *visit) runClassicGroup() {
	v.toCoordinator()
	m := v.classicMember(new("static"))
	v.want("members", 1, len(v.join(m).Members))
	assignment := string((&kmsg.ConsumerMemberAssignment{UserData: []byte(v.name)}).AppendTo(nil))
	v.want("the assignment", assignment, string(v.sync(m, map[string]string{m.ID: assignment})))
	v.expect(nil, m.CommitRequest(v.Topic, 7, new("note")), 7)
	v.rest()
	v.expect(nil, heartbeatOf(m), 3)
	stale := *m
	stale.Generation--
	v.expect(kerr.IllegalGeneration, stale.CommitRequest(v.Topic, 8, nil), 7)

	successor := v.classicMember(m.Instance)
	v.want("the generation of a static member that restarts", m.Generation, v.join(successor).Generation)
	v.want("its assignment", assignment, string(v.sync(successor, nil)))
	v.expect(kerr.FencedInstanceID, heartbeatOf(m), 3)
	describe := &kmsg.DescribeGroupsRequest{Groups: []string{v.name}, IncludeAuthorizedOperations: true}
	g := ask[*kmsg.DescribeGroupsResponse](v, describe, 0).Groups[0]
	v.want("the group", "Stable range ["+successor.ID+"]", g.State, g.Protocol,
		each(g.Members, func(m kmsg.DescribeGroupsResponseGroupMember) string { return m.MemberID }))
	v.want("the list", "classic Stable", v.listedExisting(v.name))

	forget := &kmsg.OffsetDeleteRequest{Group: v.name, Topics: []kmsg.OffsetDeleteRequestTopic{
		{Topic: v.Topic.Name, Partitions: make([]kmsg.OffsetDeleteRequestTopicPartition, 1)},
	}}
	v.expect(kerr.GroupSubscribedToTopic, forget, 0)
	v.expect(kerr.NonEmptyGroup, &kmsg.DeleteGroupsRequest{Groups: []string{v.name}}, 0)
	v.want("offsets", "[7note]", v.committed(v.name))
	v.expect(nil, leaveOf(successor), 3)
	v.do(forget)
	v.want("deleted offsets", "[]", v.committed(v.name))
	v.do((&bt.Member{Group: v.name, Generation: -1}).CommitRequest(v.Topic, 9, new("")))
	v.retire("[9]")
}

// owners checks that no partition or task has two owners, and that all are owned in the end.
type owners map[string][]string // what each member was last given

func (v *visit) give(o owners, member string, things []string) {
	o[member] = things
	all := slices.Concat(slices.Collect(maps.Values(o))...)
	v.want(fmt.Sprint("nothing has two owners in ", o), len(all), len(slices.Compact(sorted(all))))
}

// share reports whether the members have a number of things between them, and none has two more than another.
func (o owners) share(things int) bool {
	counts := each(slices.Collect(maps.Values(o)), func(list []string) int { things -= len(list); return len(list) })
	return things == 0 && slices.Max(counts)-slices.Min(counts) <= 1
}

// beat sends the heartbeat of a consumer, which gives up at once what it is asked to.
func (v *visit) beat(o owners, m *bt.Consumer, req *kmsg.ConsumerGroupHeartbeatRequest) {
	resp := ask[*kmsg.ConsumerGroupHeartbeatResponse](v, req, 1)
	m.Epoch = resp.MemberEpoch
	if resp.Assignment != nil {
		m.Assigned = map[[16]byte][]int32{}
		for _, t := range resp.Assignment.Topics {
			v.want("the assigned topic", v.Topic.ID, t.TopicID)
			m.Assigned[t.TopicID] = t.Partitions
		}
	}
	v.give(o, m.ID, each(m.Assigned[v.Topic.ID], func(p int32) string { return fmt.Sprint(p) }))
}

func (v *visit) settle(o owners, members ...*bt.Consumer) {
	v.until(func() bool {
		for _, i := range rand.Perm(len(members)) {
			v.beat(o, members[i], members[i].OwnRequest(members[i].Epoch, members[i].Assigned))
		}
		return o.share(len(v.Replicas)) && v.listed(v.name) == "consumer Stable"
	})
}

func (v *visit) joinConsumer(o owners, instance *string, assignor string) *bt.Consumer {
	m := &bt.Consumer{Group: v.name, ID: bt.FreshName("member"), Instance: instance, Rebalance: 30_000, Topics: []string{v.Topic.Name}}
	if oneIn(3) {
		m.Topics, m.Regex = nil, new(v.Topic.Name+"|none")
	}
	req := m.JoinRequest()
	req.ServerAssignor = &assignor
	v.beat(o, m, req)
	return m
}

func (v *visit) leaveConsumer(o owners, m *bt.Consumer, epoch int32) {
	delete(o, m.ID)
	v.expect(nil, m.BeatRequest(epoch), 1)
}

func (v *visit) runConsumerGroup() {
	v.toCoordinator()
	o, assignor := owners{}, pick("uniform", "range")
	a := v.joinConsumer(o, new("static"), assignor)
	v.settle(o, a)
	v.expect(nil, (&bt.Member{Group: v.name, ID: a.ID, Generation: a.Epoch}).CommitRequest(v.Topic, 5, new("")), 9)
	b, c := v.joinConsumer(o, nil, assignor), v.joinConsumer(o, nil, assignor)
	v.rest()
	v.settle(o, a, b, c)
	v.expect(kerr.StaleMemberEpoch, (&bt.Member{Group: v.name, ID: a.ID, Generation: a.Epoch + 1}).CommitRequest(v.Topic, 6, nil), 9)
	twin := &bt.Consumer{Group: v.name, ID: "twin", Instance: a.Instance, Rebalance: 30_000, Topics: []string{v.Topic.Name}}
	v.expect(kerr.UnreleasedInstanceID, twin.JoinRequest(), 1)

	g := ask[*kmsg.ConsumerGroupDescribeResponse](v, &kmsg.ConsumerGroupDescribeRequest{Groups: []string{v.name}}, 0).Groups[0]
	v.want("the group", "Stable "+assignor+" 3", g.State, g.AssignorName, len(g.Members))
	for _, m := range g.Members {
		v.want("the partitions of "+m.MemberID, o[m.MemberID], m.Assignment.TopicPartitions[0].Partitions)
	}
	inherited := o[a.ID]
	v.leaveConsumer(o, a, -2)
	rejoin := twin.JoinRequest()
	rejoin.ServerAssignor = &assignor
	v.beat(o, twin, rejoin)
	if a.Regex == nil {
		v.want("the partitions of a static member that restarts", inherited, o[twin.ID])
	}
	v.leaveConsumer(o, b, -1)
	v.settle(o, twin, c)
	v.leaveConsumer(o, twin, -1)
	v.leaveConsumer(o, c, -1)
	v.expect(kerr.UnknownMemberID, c.BeatRequest(c.Epoch), 1)
	v.retire("[5]")
}

// migrateGroup lets a member of the consumer protocol join a classic group, and leave it again.
func (v *visit) migrateGroup() {
	v.toCoordinator()
	o, old := owners{}, v.classicMember(nil)
	everything := kmsg.ConsumerMemberAssignmentTopic{Topic: v.Topic.Name}
	for p := range int32(len(v.Replicas)) {
		everything.Partitions = append(everything.Partitions, p)
	}
	take := func(assignments map[string]string) {
		var got kmsg.ConsumerMemberAssignment
		v.want("the assignment is readable", nil, got.ReadFrom(v.sync(old, assignments)))
		var partitions []string
		for _, t := range got.Topics {
			partitions = each(t.Partitions, func(p int32) string { return fmt.Sprint(p) })
		}
		v.give(o, old.ID, partitions)
	}
	v.join(old)
	first := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{everything}}
	take(map[string]string{old.ID: string(first.AppendTo(nil))})
	young := v.joinConsumer(o, nil, "uniform")
	v.rest()
	v.until(func() bool {
		if _, err := v.try(heartbeatOf(old), 0); err != nil {
			v.want("a classic heartbeat", kerr.RebalanceInProgress, err)
			delete(o, old.ID)
			v.join(old)
			take(nil)
		}
		v.beat(o, young, young.OwnRequest(young.Epoch, young.Assigned))
		return o.share(len(v.Replicas)) && v.listed(v.name) == "consumer Stable"
	})
	v.expect(nil, old.CommitRequest(v.Topic, 4, new("")), 0)
	if oneIn(2) {
		v.leaveConsumer(o, young, -1)
		v.expect(kerr.RebalanceInProgress, heartbeatOf(old), 0)
		v.want("the downgraded group", "classic PreparingRebalance", v.listedExisting(v.name))
		v.do(leaveOf(old))
	} else {
		v.do(leaveOf(old))
		v.leaveConsumer(o, young, -1)
	}
	v.retire("[4]")
}

// thread is a member of a streams group.
type thread struct {
	id              string
	epoch           int32
	active, standby []kmsg.TaskIDs
}

func tasksOf(list []kmsg.TaskIDs) (names []string) {
	for _, tasks := range list {
		for _, p := range tasks.Partitions {
			names = append(names, fmt.Sprint(tasks.SubtopologyID, "_", p))
		}
	}
	return sorted(names)
}

// topology repartitions the operator's topic, and aggregates it in a state store.
func (v *visit) topology() *kmsg.StreamsGroupHeartbeatRequestTopology {
	replicas := int16(min(3, len(v.Lab.Nodes)))
	return &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
		{SubtopologyID: "0", SourceTopics: []string{v.Topic.Name}, RepartitionSinkTopics: []string{v.name + "-repartition"}},
		{
			SubtopologyID:           "1",
			RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: v.name + "-repartition", ReplicationFactor: replicas}},
			StateChangelogTopics: []kmsg.TopicInfo{{Topic: v.name + "-changelog", ReplicationFactor: replicas,
				Configs: []kmsg.TopicInfoConfig{{Key: "cleanup.policy", Value: "compact"}}}},
			CopartitionGroups: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopologyCopartitionGroup{
				{RepartitionSourceTopics: []int16{0}},
			},
		},
	}}
}

func (v *visit) beatThread(o owners, m *thread) {
	req := &kmsg.StreamsGroupHeartbeatRequest{Group: v.name, MemberID: m.id, MemberEpoch: m.epoch, RebalanceTimeoutMillis: -1,
		ActiveTasks: append([]kmsg.TaskIDs{}, m.active...), StandbyTasks: append([]kmsg.TaskIDs{}, m.standby...), WarmupTasks: []kmsg.TaskIDs{}}
	if m.epoch == 0 {
		req.Topology, req.ProcessID, req.RebalanceTimeoutMillis = v.topology(), &m.id, 30_000
		req.UserEndpoint = &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: m.id, Port: 80}
		req.ClientTags = []kmsg.StreamsGroupHeartbeatRequestClientTag{{Key: "zone", Value: m.id}}
	}
	resp := ask[*kmsg.StreamsGroupHeartbeatResponse](v, req, 0)
	m.epoch = resp.MemberEpoch
	if resp.ActiveTasks != nil {
		m.active, m.standby = resp.ActiveTasks, resp.StandbyTasks
	}
	v.give(o, m.id, tasksOf(m.active))
	own := slices.Concat(tasksOf(m.active), tasksOf(m.standby))
	v.want("no task is its own standby", len(own), len(slices.Compact(sorted(own))))
}

func (v *visit) runStreamsGroup() {
	v.toCoordinator()
	v.do(alterRequest(kmsg.ConfigResourceTypeGroupConfig, v.name, bt.Change("streams.num.standby.replicas", setOp, new("1")),
		bt.Change("streams.initial.rebalance.delay.ms", setOp, new(pick("0", "500")))))
	o, threads := owners{}, []*thread{{id: "a"}}
	settle := func() {
		v.until(func() bool {
			for _, i := range rand.Perm(len(threads)) {
				v.beatThread(o, threads[i])
			}
			return o.share(2*len(v.Replicas)) && v.listed(v.name) == "streams Stable"
		})
	}
	settle()
	v.expect(nil, (&bt.Member{Group: v.name, ID: "a", Generation: threads[0].epoch}).CommitRequest(v.Topic, 3, new("")), 9)
	threads = append(threads, &thread{id: "b"}, &thread{id: "c"})
	v.beatThread(o, threads[1])
	v.rest()
	settle()
	g := ask[*kmsg.StreamsGroupDescribeResponse](v, &kmsg.StreamsGroupDescribeRequest{Groups: []string{v.name}}, 0).Groups[0]
	v.want("the group", "Stable 3 2", g.State, len(g.Members), len(g.Topology.Subtopologies))
	for _, m := range g.Members {
		v.want("the tasks of "+m.MemberID, o[m.MemberID], tasksOf(m.Assignment.ActiveTasks))
	}
	v.expect(kerr.InconsistentGroupProtocol, v.classicMember(new("static")).JoinRequest(), 5)
	for len(threads) > 0 {
		delete(o, threads[0].id)
		v.do(&kmsg.StreamsGroupHeartbeatRequest{Group: v.name, MemberID: threads[0].id, MemberEpoch: -1, RebalanceTimeoutMillis: -1})
		threads = threads[1:]
		if len(threads) == 2 {
			settle()
		}
	}
	changelog := ask[*kmsg.MetadataResponse](v, bt.MetadataRequest(v.name+"-changelog"), 4).Topics[0]
	v.want("partitions of the changelog", len(v.Replicas), len(changelog.Partitions))
	v.do(bt.DeleteTopicsRequest(v.name+"-changelog", v.name+"-repartition"))
	v.retire("[3]")
}

// shareOffset returns the start offset of partition 0.
func (v *visit) shareOffset() int64 {
	req := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: v.name,
		Topics: []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: v.Topic.Name, Partitions: []int32{0}}}}}}
	req.Groups[0].UnknownTags.Set(19794, nil) // the delivery status
	return ask[*kmsg.DescribeShareGroupOffsetsResponse](v, req, 0).Groups[0].Topics[0].Partitions[0].StartOffset
}

func (v *visit) runShareGroup() {
	first := v.produce(0, bt.BatchOf("a", "b", "c").Compressed(pick(bt.None, bt.Snappy)), nil)
	v.toCoordinator()
	reset := &kmsg.AlterShareGroupOffsetsRequest{GroupID: v.name, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: v.Topic.Name,
		Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: first + 1}}}}}
	v.do(alterRequest(kmsg.ConfigResourceTypeGroupConfig, v.name,
		bt.Change("share.isolation.level", setOp, new(pick("read_committed", "read_uncommitted")))))
	v.do(reset)
	beat := &kmsg.ShareGroupHeartbeatRequest{GroupID: v.name, MemberID: "m", SubscribedTopicNames: []string{v.Topic.Name}}
	joined := ask[*kmsg.ShareGroupHeartbeatResponse](v, beat, 1)
	v.want("assigned partitions", len(v.Replicas), len(joined.Assignment.TopicPartitions[0].Partitions))
	g := ask[*kmsg.ShareGroupDescribeResponse](v, &kmsg.ShareGroupDescribeRequest{GroupIDs: []string{v.name}}, 1).Groups[0]
	v.want("the group", "Stable 1", g.GroupState, len(g.Members))
	v.expect(kerr.NonEmptyGroup, reset, 0)

	coordinator := v.c
	v.c = v.leader
	v.consumeShare(first + 1)
	v.c = coordinator
	v.until(func() bool { return v.shareOffset() >= first+3 })
	beat.MemberEpoch = -1
	v.do(beat)
	_, err := v.try(&kmsg.DeleteShareGroupOffsetsRequest{GroupID: v.name,
		Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: v.Topic.Name}}}, 0)
	v.abandonIf(err == kerr.PolicyViolation) // A leader cannot confirm that no dead letters are pending.
	v.want("deleting offsets", (*kerr.Error)(nil), err)
	v.want("the deleted start offset", -1, v.shareOffset())
	v.retire("[]")
}

// consumeShare acquires the records "b" and "c" at an offset, renews and releases them, and accepts them at their second delivery.
func (v *visit) consumeShare(offset int64) {
	epoch := int32(0)
	fetch := func() (got string) {
		v.until(func() bool {
			resp, err := v.try(&kmsg.ShareFetchRequest{GroupID: &v.name, MemberID: new("m"), ShareSessionEpoch: epoch, MaxWaitMillis: 500,
				MinBytes: 1, MaxBytes: 1 << 20, MaxRecords: 2, BatchSize: 2, ShareAcquireMode: 1,
				Topics: []kmsg.ShareFetchRequestTopic{{TopicID: v.Topic.ID, Partitions: make([]kmsg.ShareFetchRequestTopicPartition, 1)}}}, 2)
			v.abandonIf(err != nil) // The leader may not know the group yet.
			epoch++
			for _, topic := range resp.(*kmsg.ShareFetchResponse).Topics {
				for _, a := range topic.Partitions[0].AcquiredRecords {
					got += fmt.Sprint(a.FirstOffset-offset, "-", a.LastOffset-offset, "#", a.DeliveryCount)
				}
			}
			return got != ""
		})
		return got
	}
	const accept, release, renew = 1, 2, 4
	acknowledge := func(verdict int8) {
		_, err := v.try(&kmsg.ShareAcknowledgeRequest{GroupID: &v.name, MemberID: new("m"), ShareSessionEpoch: epoch,
			IsRenewAck: verdict == renew,
			Topics: []kmsg.ShareAcknowledgeRequestTopic{{TopicID: v.Topic.ID, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{
				AcknowledgementBatches: []kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{
					{FirstOffset: offset, LastOffset: offset + 1, AcknowledgeTypes: []int8{verdict}},
				}}}}}}, 2)
		v.abandonIf(err != nil) // A new leader epoch drops the locks.
		epoch++
	}
	v.want("the first delivery", "0-1#1", fetch())
	acknowledge(renew)
	time.Sleep(rand.N(100 * time.Millisecond))
	acknowledge(release)
	v.want("the second delivery", "0-1#2", fetch())
	epoch = -1
	acknowledge(accept)
}
