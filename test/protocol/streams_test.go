package protocol

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// startForStreams returns a broker, a connection, and a topic of two partitions whose name is free for a group.
func startForStreams(t *testing.T) (*bt.Broker, *bt.Conn, bt.Topic) {
	t.Parallel()
	settings := bt.StreamsSettings()
	settings["group.initial.rebalance.delay.ms"] = "0"
	b := bt.Start(t, settings)
	return b, bt.Dial(t, b.Addr), b.NewTopic(t, 2, nil)
}

func TestR01R09StreamsVersionsAndConfigs(t *testing.T) {
	_, c, topic := startForStreams(t)
	versions := c.Versions()
	bt.Want(t, "versions", fmt.Sprint(versions[88], versions[89], versions[93]), "[0 1] [0 1] [0 0]")
	features := c.Request(bt.Minimal(18, 4, topic), 4).(*kmsg.ApiVersionsResponse).FinalizedFeatures
	bt.Want(t, "streams.version 1", slices.ContainsFunc(features, func(f kmsg.ApiVersionsResponseFinalizedFeature) bool {
		return f.Name == "streams.version" && f.MaxVersionLevel == 1
	}), true)
	set := func(name, value string) int16 { return c.SetGroupConfig(topic.Name, name, value) }
	changelog := kmsg.TopicInfo{Topic: topic.Name + "-changelog"}
	a, b := c.NewThread(topic.Name, topic.Name, changelog), c.NewThread(topic.Name, topic.Name, changelog)
	bt.SettleThreads("1 active, 1 standby", a, b)
	bt.Want(t, "out of bounds", fmt.Sprint(set("streams.num.standby.replicas", "3"), set("streams.session.timeout.ms", "1000")), "40 40")
	bt.Want(t, "within", fmt.Sprint(set("streams.heartbeat.interval.ms", "7000"), set("streams.num.standby.replicas", "0")), "0 0")
	bt.SettleThreads("1 active, 0 standby", a, b)
	a.Beat()
	bt.Want(t, "interval", a.Last.HeartbeatIntervalMillis, 7000)
}

func TestR24ConfigsThatMembersAreTold(t *testing.T) {
	_, c, topic := startForStreams(t)
	m := c.NewThread(topic.Name, topic.Name)
	told := func() string {
		return fmt.Sprint(m.Beat(), "; ", m.Last.TaskOffsetIntervalMillis, m.Last.AcceptableRecoveryLag)
	}
	bt.Eventually(t, "the defaults", func() bool { return told() == "2 active, 0 standby; 60000 10000" })
	f := func(name, good, bad string) {
		t.Helper()
		bt.Want(t, name, fmt.Sprint(c.SetGroupConfig(m.Group, name, good), c.SetGroupConfig(m.Group, name, bad)), "0 40")
	}
	f("streams.task.offset.interval.ms", "45000", "14999")
	f("streams.acceptable.recovery.lag", "5000000000", "-1")
	f("streams.rack.aware.assignment.tags", "zone, cluster", "zone,,cluster")
	f("streams.rack.aware.assignment.tags", "zone", "zone,zone")
	f("streams.assignor.name", "sticky", "com.example.Assignor")
	f("streams.num.warmup.replicas", "5", "-1")
	f("streams.assignor.offload.enable", "false", "maybe")
	bt.Eventually(t, "the group's values", func() bool { return told() == "2 active, 0 standby, status 6; 45000 5000000000" })
}

func TestR05R07InternalTopics(t *testing.T) {
	b, c, topic := startForStreams(t)
	b.SkipOnKafka(t, "it creates internal topics after its reply")
	changelog := kmsg.TopicInfo{
		Topic:   topic.Name + "-changelog",
		Configs: []kmsg.TopicInfoConfig{{Key: "cleanup.policy", Value: "compact"}},
	}
	bt.Want(t, "first reply", c.NewThread("g", topic.Name, changelog).Beat(), "2 active, 0 standby")
	bt.Want(t, "config", *c.TopicConfig(t, changelog.Topic, "cleanup.policy").Value, "compact")

	m := c.NewThread("h", topic.Name, kmsg.TopicInfo{Topic: "replicated", ReplicationFactor: 3})
	bt.Want(t, "too many replicas", m.Beat(), "0 active, 0 standby, status 3")
	bt.Want(t, m.Last.Status[0].StatusDetail, strings.Contains(m.Last.Status[0].StatusDetail, "INVALID_REPLICATION_FACTOR"), true)

	bt.Want(t, "bad name", c.NewThread("i", topic.Name, kmsg.TopicInfo{Topic: "a b"}).Beat(), "error 130")
	bt.Want(t, "the broker's topic", c.NewThread("i", "__consumer_offsets").Beat(), "error 130")
	m = c.NewThread("i", "later")
	bt.Want(t, "missing source", fmt.Sprint(m.Beat(), ", ", c.TopicExists("later")), "0 active, 0 standby, status 1, false")
	b.CreateTopic(t, "later", 3, nil)
	bt.SettleThreads("3 active, 0 standby", m)
}

func TestR14StreamsOffsetsInTransactions(t *testing.T) {
	_, c, topic := startForStreams(t)
	a, b := c.NewThread(topic.Name, topic.Name), c.NewThread(topic.Name, topic.Name)
	a.Beat()
	before := a.Epoch
	bt.SettleThreads("1 active, 0 standby", a, b)
	x := c.NewTransactor(topic)
	stage := func(m *bt.Thread, epoch int32) int16 {
		req := x.StageRequest(topic.Name, 7)
		req.MemberID, req.Generation = m.ID, epoch
		return c.Request(req, 5).(*kmsg.TxnOffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
	}
	bt.Want(t, "partition 0 at an old epoch", fmt.Sprint(stage(b, before), stage(a, before), x.End(5, true)), "22 0 0")
	bt.Eventually(t, "the offset is committed", func() bool { return c.Committed(topic.Name, topic).Offset == 7 })
}

func TestR16DescribeListAndDeleteStreamsGroups(t *testing.T) {
	_, c, topic := startForStreams(t)
	id := topic.Name
	bt.Want(t, "unknown", c.DescribeStreamsGroup(id).ErrorCode, 69)
	m := c.NewThread(id, topic.Name, kmsg.TopicInfo{Topic: id + "-changelog"})
	bt.SettleThreads("2 active, 0 standby", m)
	d := c.DescribeStreamsGroup(id)
	bt.Want(t, "described",
		fmt.Sprintln(*d.AssignorName, d.Topology.Subtopologies[0].StateChangelogTopics[0].NumPartitions, d.TopologyDescriptionStatus,
			d.Members[0].ProcessID == m.ID, d.Members[0].TargetAssignment.ActiveTasks[0].Partitions), "sticky 2 1 true [0 1]\n")
	listed := c.Request(&kmsg.ListGroupsRequest{TypesFilter: []string{"Streams"}}, 5).(*kmsg.ListGroupsResponse).Groups
	bt.Want(t, "listed", slices.ContainsFunc(listed, func(g kmsg.ListGroupsResponseGroup) bool {
		return g.Group == id && g.ProtocolType == "streams" && g.GroupState == "Stable"
	}), true)
	bt.Want(t, "description", c.Request(bt.Minimal(93, 0, topic), 0).(*kmsg.StreamsGroupTopologyDescriptionUpdateResponse).ErrorCode, 35)
	bt.Want(t, "delete with a member", c.DeleteGroup(id), 68)
	m.Leave()
	bt.Want(t, "empty", fmt.Sprintln(c.DescribeStreamsGroup(id).State,
		c.DeleteGroup(id), c.DescribeStreamsGroup(id).ErrorCode), "Empty 0 69\n")
}

func TestR17StreamsAndClassicGroupsReplaceEachOther(t *testing.T) {
	b, c, topic := startForStreams(t)
	id := topic.Name
	classic, m := b.NewMember(t, id, topic.Name), c.NewThread(id, topic.Name)
	classic.JoinAlone(t)
	bt.Want(t, "beside a classic member", fmt.Sprintln(m.Beat(), classic.Commit(8, topic, 7, nil), classic.Leave()), "error 69 0 0\n")
	bt.Want(t, "after it", fmt.Sprintln(m.Beat(), c.Committed(id, topic).Offset, m.Commit(topic, 8)), "2 active, 0 standby 7 0\n")
	bt.Want(t, "other kinds", fmt.Sprint(b.NewMember(t, id).Join().ErrorCode, b.NewConsumer(t, id, topic.Name).Join().ErrorCode), "23 69")
	m.Leave()
	b.NewMember(t, id, topic.Name).JoinAlone(t)
	bt.Want(t, "classic again", fmt.Sprint(c.Committed(id, topic).Offset, c.DescribeStreamsGroup(id).ErrorCode), "8 69")
}

func TestR21StreamsGroupSurvivesRestarts(t *testing.T) {
	b, c, topic := startForStreams(t)
	b.SkipOnKafka(t, "the test restarts the broker")
	m := c.NewThread("g", topic.Name)
	bt.SettleThreads("2 active, 0 standby", m)
	epoch := m.Epoch
	for _, end := range []func(testing.TB){b.Kill, b.Stop} {
		end(t)
		b.Restart(t)
		m.Conn = bt.Dial(t, b.Addr)
		bt.Want(t, "after the restart", fmt.Sprintln(m.Beat(), m.Epoch == epoch, m.Commit(topic, 1)), "2 active, 0 standby true 0\n")
	}
}

func TestTopologyOfAnEmptyGroupCountsTowardTheBudget(t *testing.T) {
	b, c, topic := startForStreams(t)
	b.SkipOnKafka(t, "the test reads metrics")
	m := c.NewThread("g", topic.Name, kmsg.TopicInfo{
		Topic:   "changelog",
		Configs: []kmsg.TopicInfoConfig{{Key: "unknown", Value: strings.Repeat("x", 10_000)}},
	})
	m.Beat()
	m.Leave()
	const used = `millrace_budget_bytes{budget="groups"}`
	bt.Eventually(t, "the topology counts", func() bool { return b.Metric(t, used) > 10_000 })
	bt.Want(t, "delete", c.DeleteGroup("g"), 0)
	bt.Eventually(t, "nothing counts", func() bool { return b.Metric(t, used) == 0 })
}
