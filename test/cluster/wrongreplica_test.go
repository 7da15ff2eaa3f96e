package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

const rackSelector = "replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector"

func startInRacks(t *testing.T, c *bt.Cluster) {
	for _, n := range c.Nodes {
		n.Settings["broker.rack"] = fmt.Sprint("r", n.ID)
	}
	c.Start(t)
}

func TestF10N11N12N14N16N23N24N25N27N28N123N124LeaderAndFollower(t *testing.T) {
	t.Parallel()
	c := newPatientCluster(t, rackSelector, "queued.max.request.bytes=8388608", "socket.request.max.bytes=2097152",
		"millrace.produce.decoded.bytes.max=2097152")
	startInRacks(t, c)
	topic := c.NewTopic(t, lab.WithMinISR(3), []int32{1, 2})
	leader, follower := lab.WireClient{T: t, Node: c.Node(1), Topic: topic}, lab.WireClient{T: t, Node: c.Node(2), Topic: topic}
	bt.RequireCode(t, "N16 Produce with a minimum ISR above the replica count", leader.Produce(-1, lab.OneRecord()).ErrorCode, bt.ErrNone)
	checkRefusalsOfFollower(t, leader, follower)
	checkReadsFromFollower(t, leader, follower, lab.WireClient{T: t, Node: c.Node(3), Topic: topic})
	checkNewTopicsAreUsableAtOnce(t, c)
	checkCordonHoldsAtOnce(t, c, topic)
	checkEligibleLeadersAreAnnounced(t, c.Node(1))
	checkPausedFollower(t, c)
}

func checkCordonHoldsAtOnce(t *testing.T, c *bt.Cluster, topic bt.Topic) {
	conn := bt.Dial(t, c.Node(3).Addr)
	more := &kmsg.CreatePartitionsRequest{TimeoutMillis: 10_000, ValidateOnly: true, Topics: []kmsg.CreatePartitionsRequestTopic{
		{Topic: topic.Name, Count: 2, Assignment: []kmsg.CreatePartitionsRequestTopicAssignment{{Replicas: []int32{3, 1}}}},
	}}
	f := func(what string, cordoned *string, want int16) {
		t.Helper()
		bt.RequireCode(t, "N123 AlterConfigs "+what, conn.AlterBroker("3", "cordoned.log.dirs", cordoned), bt.ErrNone)
		bt.RequireCode(t, "N123 CreatePartitions after AlterConfigs "+what,
			conn.Request(more, 3).(*kmsg.CreatePartitionsResponse).Topics[0].ErrorCode, want)
	}
	f("that cordons all directories", new("*"), bt.ErrInvalidAssignment)
	f("that ends the cordon", nil, bt.ErrNone)
}

func checkEligibleLeadersAreAnnounced(t *testing.T, n *bt.Node) {
	const feature = "eligible.leader.replicas.version"
	conn := bt.Dial(t, n.Addr)
	versions := conn.Request(bt.Minimal(18, 4, bt.Topic{}), 4).(*kmsg.ApiVersionsResponse)
	bt.Require(t, "N124 whether the feature is announced at level 1",
		strings.Contains(fmt.Sprint(versions.FinalizedFeatures), "{"+feature+" 1 1 "), true)
	update := func(level int16, kind int8) int16 {
		updates := []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: feature, MaxVersionLevel: level, UpgradeType: kind}}
		return conn.Request(&kmsg.UpdateFeaturesRequest{FeatureUpdates: updates}, 2).(*kmsg.UpdateFeaturesResponse).ErrorCode
	}
	bt.RequireCode(t, "N124 raising the feature to 1", update(1, 1), bt.ErrNone)
	bt.RequireCode(t, "N124 lowering the feature to 0", update(0, 2), bt.ErrInvalidUpdateVersion)
}

func checkRefusalsOfFollower(t *testing.T, leader, follower lab.WireClient) {
	resp := follower.Begin(follower.ProduceRequest(-1, lab.OneRecord()))().(*kmsg.ProduceResponse)
	p := lab.ProducedPart(resp)
	bt.RequireCode(t, "N11 Produce at a follower", p.ErrorCode, bt.ErrNotLeader)
	bt.Require(t, "N11 the leader that the refusal names", p.CurrentLeader.LeaderID, 1)
	bt.Require(t, "N11 the leader epoch that the refusal names", p.CurrentLeader.LeaderEpoch, 0)
	bt.Require(t, "N11 the brokers that the refusal lists", len(resp.Brokers), 1)
	bt.Require(t, "N11 the leader's address", fmt.Sprint(resp.Brokers[0].Host, ":", resp.Brokers[0].Port), leader.Node.Addr)

	conn, topic := follower.Dial(), follower.Topic
	deleted := conn.Request(bt.DeleteRecordsRequest(topic, 0, 1), 2).(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0]
	bt.RequireCode(t, "N27 ListOffsets at a follower", conn.ListOffset(topic, 0, -1).ErrorCode, bt.ErrNotLeader)
	bt.RequireCode(t, "N27 OffsetForLeaderEpoch at a follower", follower.EndOfEpoch(0).ErrorCode, bt.ErrNotLeader)
	bt.RequireCode(t, "N27 DeleteRecords at a follower", deleted.ErrorCode, bt.ErrNotLeader)
	ahead := bt.ListOffsetsRequest(topic, 0, -1)
	ahead.Topics[0].Partitions[0].CurrentLeaderEpoch = 1
	endOfEpoch := func(current int32) int16 {
		return conn.Request(bt.EpochRequest(topic, 0, current, 0), 4).(*kmsg.OffsetForLeaderEpochResponse).Topics[0].Partitions[0].ErrorCode
	}
	bt.RequireCode(t, "F10 ListOffsets with a newer leader epoch",
		conn.Request(ahead, 5).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].ErrorCode, bt.ErrUnknownLeaderEpoch)
	bt.RequireCode(t, "F10 OffsetForLeaderEpoch with a newer leader epoch", endOfEpoch(1), bt.ErrUnknownLeaderEpoch)
	bt.RequireCode(t, "F10 OffsetForLeaderEpoch with the follower's leader epoch", endOfEpoch(0), bt.ErrNotLeader)
	bt.Require(t, "the follower's log end for replica id -2", follower.LogEnd(), 1)
	bt.RequireCode(t, "N23 Fetch v10 at a follower",
		conn.FetchParts(bt.FetchRequest(10, 0, topic, bt.FetchFrom{}))[0].ErrorCode, bt.ErrNotLeader)

	newer := leader.LongPoll(0, "")
	newer.Topics[0].Partitions[0].CurrentLeaderEpoch = 1
	bt.RequireCode(t, "N28 Fetch with a newer leader epoch", lab.FetchedPart(leader.Begin(newer)()).ErrorCode, bt.ErrUnknownLeaderEpoch)
}

func checkReadsFromFollower(t *testing.T, leader, follower, other lab.WireClient) {
	f := func(what string, at lab.WireClient, rack string, want lab.FetchOutcome) {
		t.Helper()
		p := lab.FetchedPart(at.Begin(at.LongPoll(0, rack))())
		lab.RequireOutcome(t, what, lab.OutcomeOf(p), want)
	}
	served := lab.FetchOutcome{PreferredReplica: -1, HasRecords: true}
	f("N23 Fetch at a follower", follower, "", served)
	f("N24 Fetch at the leader from the follower's rack", leader, "r2", lab.FetchOutcome{PreferredReplica: 2})
	f("N24 Fetch at the follower from its rack", follower, "r2", served)
	f("N24 Fetch at the leader from its rack", leader, "r1", served)
	f("N24 Fetch from a rack without a replica", leader, "r3", served)
	f("N24 Fetch from an unknown rack", leader, "elsewhere", served)
	f("Fetch at a node without a replica", other, "", lab.FetchOutcome{ErrorCode: bt.ErrNotLeader, PreferredReplica: -1})
	f("Fetch with a rack at a node without a replica", other, "r3", lab.FetchOutcome{PreferredReplica: 1})

	ahead := follower.Begin(follower.LongPoll(2, ""))
	bt.RequireCode(t, "N25 Fetch above the follower's log end, after the wait",
		follower.Dial().Fetch(follower.Topic, 0, 2).ErrorCode, bt.ErrNotLeader)
	leader.Commit()
	leader.Commit()
	p := lab.FetchedPart(ahead())
	bt.RequireCode(t, "N25 the Fetch that waited for records", p.ErrorCode, bt.ErrNone)
	bt.Require(t, "N25 the high watermark of that Fetch", p.HighWatermark, 3)
}

// checkNewTopicsAreUsableAtOnce accepts an error only if the broker timed out waiting for the cluster state.
func checkNewTopicsAreUsableAtOnce(t *testing.T, c *bt.Cluster) {
	controller := c.Controller(t, c.Node(1))
	other := c.Others(controller)[0]
	admin, conn := bt.Dial(t, controller.Addr), bt.Dial(t, other.Addr)
	for i := range 30 {
		spec := bt.NewTopicSpec(bt.FreshName("new"), -1, nil)
		spec.ReplicationFactor, spec.ReplicaAssignment = -1, []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{other.ID}}}
		admin.Request(bt.CreateTopicsRequest(false, spec), 7)
		topic, began, code := bt.Topic{Name: spec.Topic}, time.Now(), int16(bt.ErrNone)
		switch i % 3 {
		case 0:
			code = conn.Produce(topic, 0, lab.OneRecord().Encode()).ErrorCode
		case 1:
			code = conn.Fetch(topic, 0, 0).ErrorCode
		default:
			code = conn.Request(bt.MetadataRequest(topic.Name), 12).(*kmsg.MetadataResponse).Topics[0].ErrorCode
		}
		if code != bt.ErrNone && time.Since(began) < 100*time.Millisecond {
			t.Fatalf("new topic %d: %s without waiting", i, bt.CodeName(code))
		}
	}
}

func checkPausedFollower(t *testing.T, c *bt.Cluster) {
	nodes := c.Others(c.Controller(t, c.Node(1)))
	topic := c.NewTopic(t, lab.WithMinISR(2), []int32{nodes[0].ID, nodes[1].ID})
	leader := lab.WireClient{T: t, Node: nodes[0], Topic: topic}
	leader.Commit()
	nodes[1].Pause(t)

	later := time.Now().Add(time.Minute).UnixMilli()
	req := leader.ProduceRequest(-1, bt.NewBatch(bt.Values(later, "v")...))
	req.TimeoutMillis = 150
	began := time.Now()
	p := lab.ProducedPart(leader.Begin(req)())
	bt.RequireCode(t, "N12 Produce with acks=all while a follower is paused", p.ErrorCode, bt.ErrRequestTimedOut)
	bt.Require(t, "N12 the base offset", p.BaseOffset, 1)
	bt.Require(t, "N12 whether the Produce waited for its timeout", time.Since(began) >= 150*time.Millisecond, true)

	p = leader.Produce(1, lab.OneRecord())
	conn := leader.Dial()
	bt.RequireCode(t, "N14 Produce with acks=1 while a follower is paused", p.ErrorCode, bt.ErrNone)
	bt.Require(t, "N14 the base offset", p.BaseOffset, 2)
	bt.Require(t, "N14 the latest offset", conn.LogEnd(topic, 0), 1)
	bt.Require(t, "N14 the offset for the time of an uncommitted record", conn.ListOffset(topic, 0, later).Offset, -1)
	bt.Require(t, "N14 the offset of the largest timestamp", conn.ListOffset(topic, 0, -3).Offset, 0)
	read := conn.Fetch(topic, 0, 2)
	bt.RequireCode(t, "N14 Fetch above the high watermark", read.ErrorCode, bt.ErrNone)
	bt.Require(t, "N14 the high watermark", read.HighWatermark, 1)
	bt.Require(t, "N14 the bytes fetched above the high watermark", len(read.RecordBatches), 0)

	var waiting []func() kmsg.Response
	for range 20 { // more than queued.max.request.bytes
		waiting = append(waiting, leader.Begin(leader.ProduceRequest(-1, bt.NewBatch(bt.Values(later, strings.Repeat("v", 512<<10))...))))
	}
	leader.AwaitLogEnd(23)
	nodes[1].Kill(t)
	for _, response := range waiting {
		bt.RequireCode(t, "a waiting Produce after the ISR has shrunk",
			lab.ProducedPart(response()).ErrorCode, bt.ErrNotEnoughAfterAppend)
	}

	numbered := func(sequence int32) int16 {
		return conn.Produce(topic, 0, lab.OneRecord().Idempotent(7, 0, sequence).Encode()).ErrorCode
	}
	bt.RequireCode(t, "the first batch while the ISR is too small", numbered(0), bt.ErrNotEnoughReplicas)
	nodes[1].Restart(t)
	leader.Node.AwaitPartition(t, topic, 0, bt.InSync)
	bt.RequireCode(t, "the second batch, ahead of the refused first", numbered(1), bt.ErrNotEnoughReplicas)
	bt.RequireCode(t, "the retry of the first batch", numbered(0), bt.ErrNone)
	bt.RequireCode(t, "the retry of the second batch", numbered(1), bt.ErrNone)
}

func TestCutOffNodeSendsClientsAway(t *testing.T) {
	t.Parallel()
	c := bt.NewCluster(t, 3, rackSelector, "group.initial.rebalance.delay.ms=600000")
	startInRacks(t, c)
	alone := awaitGroupCoordinator(t, c)
	others := c.Others(alone)
	leader := lab.WireClient{T: t, Node: alone, Topic: c.NewTopic(t, nil, []int32{alone.ID, others[0].ID})}
	follower := lab.WireClient{T: t, Node: alone, Topic: c.NewTopic(t, nil, []int32{others[0].ID, alone.ID})}
	member := alone.NewMember(t, "g")
	member.JoinVersion, member.Rebalance = 3, 600_000
	join := member.Enter()
	others[0].Pause(t)
	others[1].Pause(t)
	produce := leader.Begin(leader.ProduceRequest(-1, lab.OneRecord()))
	atLeader, atFollower := leader.Begin(leader.LongPoll(0, "")), follower.Begin(follower.LongPoll(0, ""))
	steered := follower.Begin(follower.LongPoll(0, alone.Settings["broker.rack"]))

	bt.RequireCode(t, "OffsetFetch without a quorum", committed(leader, "g").ErrorCode, bt.ErrNotCoordinator)
	bt.RequireCode(t, "the waiting JoinGroup", join().ErrorCode, bt.ErrNotCoordinator)
	p := lab.ProducedPart(produce())
	bt.RequireCode(t, "the waiting Produce", p.ErrorCode, bt.ErrNotLeader)
	bt.Require(t, "the leader that the waiting Produce names", p.CurrentLeader.LeaderID, -1)
	bt.RequireCode(t, "the long poll at the leader", lab.FetchedPart(atLeader()).ErrorCode, bt.ErrNotLeader)
	bt.RequireCode(t, "the long poll at the follower", lab.FetchedPart(atFollower()).ErrorCode, bt.ErrNotLeader)
	bt.Require(t, "the replica to which a reader with a rack is sent", lab.FetchedPart(steered()).PreferredReadReplica, others[0].ID)
	bt.RequireCode(t, "the partition in Metadata", leader.AwaitLeader(-1).ErrorCode, bt.ErrLeaderNotAvailable)
	bt.RequireCode(t, "FindCoordinator without a quorum", findGroupCoordinator(t, alone).ErrorCode, bt.ErrCoordinatorNotAvailable)
	bt.RequireCode(t, "InitProducerId without a quorum",
		alone.Request(t, kmsg.NewPtrInitProducerIDRequest(), 4).(*kmsg.InitProducerIDResponse).ErrorCode, bt.ErrCoordinatorLoadInProgress)
	create := bt.MetadataRequest("missing")
	create.AllowAutoTopicCreation = true
	bt.RequireCode(t, "auto-creation without a quorum",
		alone.Request(t, create, 12).(*kmsg.MetadataResponse).Topics[0].ErrorCode, bt.ErrLeaderNotAvailable)
}
