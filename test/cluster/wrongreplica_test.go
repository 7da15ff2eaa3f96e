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
	lab.Sees(t, "N16", "0", leader.Produce(-1, lab.OneRecord()).ErrorCode)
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
	f := func(cordoned *string, want string) {
		t.Helper()
		altered := conn.AlterBroker("3", "cordoned.log.dirs", cordoned)
		lab.Sees(t, "N123", want, altered, conn.Request(more, 3).(*kmsg.CreatePartitionsResponse).Topics[0].ErrorCode)
	}
	f(new("*"), "0 39")
	f(nil, "0 0")
}

func checkEligibleLeadersAreAnnounced(t *testing.T, n *bt.Node) {
	const feature = "eligible.leader.replicas.version"
	conn := bt.Dial(t, n.Addr)
	versions := conn.Request(bt.Minimal(18, 4, bt.Topic{}), 4).(*kmsg.ApiVersionsResponse)
	lab.Sees(t, "N124 announced", "true", strings.Contains(fmt.Sprint(versions.FinalizedFeatures), "{"+feature+" 1 1 "))
	update := func(level int16, kind int8) int16 {
		updates := []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: feature, MaxVersionLevel: level, UpgradeType: kind}}
		return conn.Request(&kmsg.UpdateFeaturesRequest{FeatureUpdates: updates}, 2).(*kmsg.UpdateFeaturesResponse).ErrorCode
	}
	lab.Sees(t, "N124 on and off", "0 95", update(1, 1), update(0, 2))
}

func checkRefusalsOfFollower(t *testing.T, leader, follower lab.WireClient) {
	resp := follower.Begin(follower.ProduceRequest(-1, lab.OneRecord()))().(*kmsg.ProduceResponse)
	p := lab.ProducedPart(resp)
	lab.Sees(t, "N11", "6 1 0 1", p.ErrorCode, p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch, len(resp.Brokers))
	lab.Sees(t, "N11 address", leader.Node.Addr, fmt.Sprint(resp.Brokers[0].Host, ":", resp.Brokers[0].Port))

	conn, topic := follower.Dial(), follower.Topic
	deleted := conn.Request(bt.DeleteRecordsRequest(topic, 0, 1), 2).(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0]
	lab.Sees(t, "N27", "6 6 6", conn.ListOffset(topic, 0, -1).ErrorCode, follower.EndOfEpoch(0)[0], deleted.ErrorCode)
	ahead := bt.ListOffsetsRequest(topic, 0, -1)
	ahead.Topics[0].Partitions[0].CurrentLeaderEpoch = 1
	endOfEpoch := func(current int32) int16 {
		return conn.Request(bt.EpochRequest(topic, 0, current, 0), 4).(*kmsg.OffsetForLeaderEpochResponse).Topics[0].Partitions[0].ErrorCode
	}
	lab.Sees(t, "F10", "75 75 6", conn.Request(ahead, 5).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].ErrorCode,
		endOfEpoch(1), endOfEpoch(0))
	lab.Sees(t, "replica id -2", "1", follower.LogEnd())
	lab.Sees(t, "N23 v10", "6", conn.FetchParts(bt.FetchRequest(10, 0, topic, bt.FetchFrom{}))[0].ErrorCode)

	newer := leader.LongPoll(0, "")
	newer.Topics[0].Partitions[0].CurrentLeaderEpoch = 1
	lab.Sees(t, "N28", "75", lab.FetchedPart(leader.Begin(newer)()).ErrorCode)
}

func checkReadsFromFollower(t *testing.T, leader, follower, other lab.WireClient) {
	f := func(what string, at lab.WireClient, rack, want string) {
		t.Helper()
		p := lab.FetchedPart(at.Begin(at.LongPoll(0, rack))())
		lab.Sees(t, what, want, p.ErrorCode, p.PreferredReadReplica, len(p.RecordBatches) > 0)
	}
	f("N23", follower, "", "0 -1 true")
	f("N24 follower's rack", leader, "r2", "0 2 false")
	f("N24 at the follower", follower, "r2", "0 -1 true")
	f("N24 own rack", leader, "r1", "0 -1 true")
	f("N24 rack without a replica", leader, "r3", "0 -1 true")
	f("N24 unknown rack", leader, "elsewhere", "0 -1 true")
	f("no replica", other, "", "6 -1 false")
	f("no replica, with a rack", other, "r3", "0 1 false")

	ahead := follower.Begin(follower.LongPoll(2, ""))
	lab.Sees(t, "N25 after the wait", "6", follower.Dial().Fetch(follower.Topic, 0, 2).ErrorCode)
	leader.Commit()
	leader.Commit()
	p := lab.FetchedPart(ahead())
	lab.Sees(t, "N25", "0 3", p.ErrorCode, p.HighWatermark)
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
		topic, began, code := bt.Topic{Name: spec.Topic}, time.Now(), int16(0)
		switch i % 3 {
		case 0:
			code = conn.Produce(topic, 0, lab.OneRecord().Encode()).ErrorCode
		case 1:
			code = conn.Fetch(topic, 0, 0).ErrorCode
		default:
			code = conn.Request(bt.MetadataRequest(topic.Name), 12).(*kmsg.MetadataResponse).Topics[0].ErrorCode
		}
		if code != 0 && time.Since(began) < 100*time.Millisecond {
			t.Fatalf("new topic %d: error %d without waiting", i, code)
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
	lab.Sees(t, "N12", "7 1 true", p.ErrorCode, p.BaseOffset, time.Since(began) >= 150*time.Millisecond)

	p = leader.Produce(1, lab.OneRecord())
	conn := leader.Dial()
	lab.Sees(t, "N14", "0 2 1", p.ErrorCode, p.BaseOffset, conn.LogEnd(topic, 0))
	lab.Sees(t, "N14 by time, largest timestamp", "-1 0", conn.ListOffset(topic, 0, later).Offset, conn.ListOffset(topic, 0, -3).Offset)
	read := conn.Fetch(topic, 0, 2)
	lab.Sees(t, "N14 above the high watermark", "0 1 0", read.ErrorCode, read.HighWatermark, len(read.RecordBatches))

	var waiting []func() kmsg.Response
	for range 20 { // more than queued.max.request.bytes
		waiting = append(waiting, leader.Begin(leader.ProduceRequest(-1, bt.NewBatch(bt.Values(later, strings.Repeat("v", 512<<10))...))))
	}
	leader.AwaitLogEnd(23)
	nodes[1].Kill(t)
	for _, response := range waiting {
		lab.Sees(t, "the ISR shrank", "20", lab.ProducedPart(response()).ErrorCode)
	}

	numbered := func(sequence int32) int16 {
		return conn.Produce(topic, 0, lab.OneRecord().Idempotent(7, 0, sequence).Encode()).ErrorCode
	}
	lab.Sees(t, "first batch", "19", numbered(0))
	nodes[1].Restart(t)
	leader.Node.AwaitPartition(t, topic, 0, bt.InSync)
	lab.Sees(t, "second batch, then both again", "19 0 0", numbered(1), numbered(0), numbered(1))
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

	lab.Sees(t, "OffsetFetch without a quorum", "16", committed(leader, "g")[0])
	lab.Sees(t, "waiting join", "16", join().ErrorCode)
	p := lab.ProducedPart(produce())
	lab.Sees(t, "waiting produce", "6 -1", p.ErrorCode, p.CurrentLeader.LeaderID)
	lab.Sees(t, "long polls", "6 6", lab.FetchedPart(atLeader()).ErrorCode, lab.FetchedPart(atFollower()).ErrorCode)
	lab.Sees(t, "reader with a rack", fmt.Sprint(others[0].ID), lab.FetchedPart(steered()).PreferredReadReplica)
	lab.Sees(t, "Metadata", "5", leader.AwaitLeader(-1).ErrorCode)
	lab.Sees(t, "FindCoordinator", "15", findGroupCoordinator(t, alone).ErrorCode)
	lab.Sees(t, "InitProducerId", "14", alone.Request(t, kmsg.NewPtrInitProducerIDRequest(), 4).(*kmsg.InitProducerIDResponse).ErrorCode)
	create := bt.MetadataRequest("missing")
	create.AllowAutoTopicCreation = true
	lab.Sees(t, "auto-creation", "5", alone.Request(t, create, 12).(*kmsg.MetadataResponse).Topics[0].ErrorCode)
}
