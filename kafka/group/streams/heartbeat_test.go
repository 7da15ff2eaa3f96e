package streams

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestR02BadHeartbeats(t *testing.T) {
	w := newWorld(t, topicSet{"in": 2}, stateless("in"))
	a := w.client("a")
	f := func(change func(*beat)) {
		t.Helper()
		w.equal(a.beat(change), "INVALID_REQUEST")
	}
	task := func(id string, p int32) []kmsg.TaskIDs {
		return []kmsg.TaskIDs{{SubtopologyID: id, Partitions: []int32{p}}}
	}
	f(func(r *beat) { r.Group = "" })
	f(func(r *beat) { r.MemberID = " " })
	f(func(r *beat) { r.InstanceID = new("") })
	f(func(r *beat) { r.Topology = nil })
	f(func(r *beat) { r.RebalanceTimeoutMillis = -1 })
	f(func(r *beat) { r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = nil, nil, nil })
	f(func(r *beat) { r.ActiveTasks = task("0", 0) })
	f(func(r *beat) { r.ProcessID = new(strings.Repeat("p", stringBytesMax+1)) })
	f(func(r *beat) { r.ClientTags = make([]kmsg.StreamsGroupHeartbeatRequestClientTag, tagsMax+1) })
	f(func(r *beat) { r.TaskOffsets = make([]kmsg.TaskOffset, tasksMax+1) })
	w.equal(w.stored.Exists(), false)
	w.settle(a)
	f(at(-2))
	f(at(-3))
	f(func(r *beat) { r.Topology = &w.topology })
	f(func(r *beat) { r.StandbyTasks = nil })
	f(func(r *beat) { r.ActiveTasks = task("7", 0) })
	f(func(r *beat) { r.StandbyTasks = task("0", 2) })
	f(func(r *beat) { r.WarmupTasks = task("0", -1) })
}

func TestR03TasksOfTheWidestSource(t *testing.T) {
	w := newWorld(t, topicSet{"narrow": 2, "wide": 4}, stateless("narrow", "wide"))
	a := w.client("a")
	w.equal(a.beat(), "0_0 0_1 0_2 0_3")
	w.equal(w.g.InputsOf(a.active), []Input{{"narrow", []int32{0, 1}}, {"wide", []int32{0, 1, 2, 3}}})
	a.beat()
	w.equal([]any{a.last.ActiveTasks == nil, a.last.Status == nil, a.last.HeartbeatIntervalMillis}, []any{true, false, int32(5000)})
	a.active = nil // as if it had missed the reply
	w.equal(a.beat(), "0_0 0_1 0_2 0_3")
}

func TestR04SourceComesAndGoes(t *testing.T) {
	w := newWorld(t, topicSet{}, stateless("in"))
	w.configure(func(c *Config) { c.AssignmentInterval = time.Second })
	a := w.client("a")
	w.equal(a.beat()+" "+w.g.Phase(), "status 1 NotReady")
	w.setTopic("in", 2)
	w.equal(a.beat(), "0_0 0_1")
	w.setTopic("in", 0)
	w.equal(a.beat(), "status 1")
	w.setTopic("in", 3)
	w.equal(a.beat(), "0_0 0_1 0_2")
	w.pass(time.Second)
	w.setTopic("in", 1) // deleted and created between two heartbeats
	w.equal(a.beat(), "0_0")
}

func TestR05InternalTopicsThatCannotBeCreated(t *testing.T) {
	w := newWorld(t, topicSet{"in": 2}, stateful("in", "log"))
	w.failure = "No."
	a := w.client("a")
	w.equal(a.beat(), "status 3")
	w.equal(a.last.Status[0].StatusDetail, "Internal topics log are missing. No.")
	w.failure = ""
	w.equal(a.beat(), "0_0 0_1")
}

func TestR05R06PartitionCounts(t *testing.T) {
	f := func(want string, topics topicSet, subtopologies ...subtopology) {
		t.Helper()
		w := newWorld(t, topics, subtopologies...)
		got := w.client("a").beat()
		if !strings.HasPrefix(got, "status") {
			got = fmt.Sprint(topics)
		}
		w.equal(got, want)
	}
	writer := func(id, source string, sinks ...string) subtopology {
		return subtopology{SubtopologyID: id, SourceTopics: []string{source}, RepartitionSinkTopics: sinks}
	}
	reader := func(id, topic string, count int32, sinks ...string) subtopology {
		return subtopology{SubtopologyID: id, RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: topic, NumPartitions: count}},
			RepartitionSinkTopics: sinks}
	}
	joined := func(s subtopology, source string) subtopology {
		s.SourceTopics, s.StateChangelogTopics = []string{source}, []kmsg.TopicInfo{{Topic: "log"}}
		s.CopartitionGroups = []copartition{{SourceTopics: []int16{0}, RepartitionSourceTopics: []int16{0}}}
		return s
	}
	f("map[a:2 b:5 r:5 s:5]", topicSet{"a": 2, "b": 5}, reader("0", "s", 0), reader("1", "r", 0, "s"),
		writer("2", "a", "r"), writer("3", "b", "r"))
	f("map[a:2 r:7 s:7]", topicSet{"a": 2}, writer("0", "a", "r"), reader("1", "r", 7, "s"), reader("2", "s", 0))
	f("map[a:3 r:3 s:3]", topicSet{"a": 3}, writer("0", "a", "r"), reader("1", "r", 0, "s"), reader("2", "s", 0, "r"))
	f("map[a:5 b:2 log:2 r:2]", topicSet{"a": 5, "b": 2}, writer("0", "a", "r"), joined(reader("1", "r", 0), "b"))
	f("status 2", topicSet{"a": 5, "b": 2}, writer("0", "a", "r"), joined(reader("1", "r", 3), "b"))
	f("status 2", topicSet{"a": 2, "b": 3}, subtopology{SubtopologyID: "0", SourceTopics: []string{"a", "b"},
		CopartitionGroups: []copartition{{SourceTopics: []int16{0, 1}}}})
	f("status 2", topicSet{"a": 2, "log": 5}, stateful("a", "log"))
	f("status 2", topicSet{"a": 2}, writer("0", "a", "r"), reader("1", "r", tasksMax))
	f("map[a:2]", topicSet{"a": 2}, stateful("a", "a"))
}

func TestR07InvalidTopologies(t *testing.T) {
	f := func(want string, change func(*subtopology), more ...subtopology) {
		t.Helper()
		s := stateless("in")
		change(&s)
		w := newWorld(t, topicSet{"in": 2}, append(more, s)...)
		w.equal(w.client("a").beat(), want)
		w.equal(w.stored.Exists(), false)
	}
	f("INVALID_REQUEST", func(s *subtopology) { s.SourceTopicRegex = []string{"a.*"} })
	f("STREAMS_INVALID_TOPOLOGY", func(s *subtopology) { s.StateChangelogTopics = []kmsg.TopicInfo{{Topic: "log", NumPartitions: 2}} })
	f("STREAMS_INVALID_TOPOLOGY", func(s *subtopology) { s.RepartitionSourceTopics = []kmsg.TopicInfo{{Topic: "unwritten"}} })
	f("STREAMS_INVALID_TOPOLOGY", func(s *subtopology) { s.RepartitionSourceTopics = []kmsg.TopicInfo{{Topic: "r", NumPartitions: -1}} })
	f("STREAMS_INVALID_TOPOLOGY", func(s *subtopology) { s.SourceTopics = nil })
	f("STREAMS_INVALID_TOPOLOGY", func(s *subtopology) { s.CopartitionGroups = []copartition{{SourceTopics: []int16{0, 4}}} })
	f("STREAMS_INVALID_TOPOLOGY", func(s *subtopology) { s.SubtopologyID = strings.Repeat("0", subtopologyIDBytesMax+1) })
	f("STREAMS_INVALID_TOPOLOGY", func(*subtopology) {}, stateless("other"))
	f("STREAMS_INVALID_TOPOLOGY", func(s *subtopology) { s.SubtopologyID = "1" }, stateless("in"))
	f("STREAMS_INVALID_TOPOLOGY", func(s *subtopology) {
		s.StateChangelogTopics =
			[]kmsg.TopicInfo{{Topic: "log", Configs: []kmsg.TopicInfoConfig{{Value: strings.Repeat("x", topologyBytesMax)}}}}
	})
}

func TestR08TasksMoveAfterTheirRevocation(t *testing.T) {
	w := newWorld(t, topicSet{"in": 4}, stateless("in"))
	a, b := w.client("a"), w.client("b")
	w.settle(a)
	before := a.epoch
	w.equal(b.beat()+w.g.Phase(), "Reconciling")
	w.equal(b.last.HeartbeatIntervalMillis, int32(500))
	w.equal([]any{a.beat(), a.epoch, b.beat()}, []any{"0_0 0_1", before, ""})
	w.equal([]any{a.beat(), a.epoch, b.beat(), w.g.Phase()}, []any{"0_0 0_1", before + 1, "0_2 0_3", "Stable"})
	b.beat(at(-1))
	w.equal(a.beat(), "0_0 0_1 0_2 0_3")
	a.beat(at(-1))
	w.equal([]any{w.g.Phase(), w.stored.TargetEpoch()}, []any{"Empty", w.stored.Epoch()})
}

func TestR09Standbys(t *testing.T) {
	w := newWorld(t, topicSet{"in": 4}, stateful("in", "log"))
	w.configure(func(c *Config) { c.Standbys = 1 })
	a1, a2, b := w.client("a1"), w.client("a2"), w.client("b")
	w.settle(a1, a2)
	w.equal(a1.beat()+", "+a2.beat(), "0_0 0_1, 0_2 0_3")
	w.settle(a1, a2, b)
	w.equal(a1.beat()+", "+a2.beat()+", "+b.beat(), "0_0 0_1, 0_2 (0_3), 0_3 (0_0) (0_1) (0_2)")
	a1.beat(at(-1))
	a2.beat(at(-1))
	w.equal(b.beat(), "0_0 0_1 0_2 0_3") // in one step, so that it keeps their stores
	c := w.client("c")
	w.settle(b, c)
	w.configure(func(c *Config) { c.Standbys = 0 })
	w.equal(c.beat(), "0_2 0_3")
}

func TestR10OnlyAnEmptyGroupTakesAnotherTopology(t *testing.T) {
	w := newWorld(t, topicSet{"in": 1, "more": 1, "other": 3}, stateless("in", "more"))
	a, b, c := w.client("a"), w.client("b"), w.client("c")
	b.topology, c.topology = topology{Subtopologies: []subtopology{stateless("other")}},
		topology{Subtopologies: []subtopology{stateless("more", "in")}}
	w.settle(a, c)
	w.equal(b.beat(), "INVALID_REQUEST")
	b.topology.Epoch = 1
	w.equal(b.beat(), "INVALID_REQUEST")
	a.beat(at(-1))
	c.beat(at(-1))
	w.equal(b.beat(), "0_0 0_1 0_2")
}

func TestR11StaticMembers(t *testing.T) {
	w := newWorld(t, topicSet{"in": 2}, stateless("in"))
	a, successor, b := w.client("a1"), w.client("a2"), w.client("b")
	a.instance, successor.instance = new("i"), new("i")
	w.settle(a, b)
	w.equal(successor.beat(), "UNRELEASED_INSTANCE_ID")
	epoch := w.stored.Epoch()
	a.beat(at(-2))
	w.equal([]any{b.beat(), successor.beat(), w.stored.Epoch()}, []any{"0_1", "0_0", epoch})
	w.equal(a.beat(at(epoch)), "FENCED_INSTANCE_ID")
}

func TestR12Endpoints(t *testing.T) {
	w := newWorld(t, topicSet{"in": 3}, stateless("in"))
	a1, a2, b := w.client("a1"), w.client("a2"), w.client("b")
	for _, c := range []*client{a1, a2, b} {
		c.beat(func(r *beat) {
			r.UserEndpoint = &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: c.process, Port: 80}
		})
	}
	known := a1.last.EndpointInformationEpoch
	told := func() (words []string) {
		a1.beat(func(r *beat) { r.EndpointInformationEpoch = known })
		known = a1.last.EndpointInformationEpoch
		for _, e := range a1.last.PartitionsByUserEndpoint {
			words = append(words, fmt.Sprint(e.UserEndpoint.Host, len(e.ActivePartitions[0].Partitions)))
		}
		return words
	}
	w.settle(a1, a2, b)
	w.equal(told(), []string{"a2", "b1"})
	w.failOver()
	w.equal(len(told()), 0)
	b.beat(at(-1))
	w.settle(a1, a2)
	w.equal(told(), []string{"a3"})
}

func TestR13Epochs(t *testing.T) {
	w := newWorld(t, topicSet{"in": 2}, stateless("in"))
	a, b := w.client("a"), w.client("b")
	w.settle(a)
	w.equal([]string{b.beat(at(1)), b.beat(at(-1)), a.beat(at(a.epoch + 1))},
		[]string{"UNKNOWN_MEMBER_ID", "UNKNOWN_MEMBER_ID", "FENCED_MEMBER_EPOCH"})
	before := a.epoch
	w.settle(a, b)
	w.equal([]string{a.beat(at(before)), a.beat(at(before - 1))}, []string{"0_0", "FENCED_MEMBER_EPOCH"})
	a.epoch, a.active = 0, nil
	w.equal(a.beat(), "0_0")
	w.configure(func(c *Config) { c.MembersMax = 2 })
	w.equal(w.client("c").beat(), "GROUP_MAX_SIZE_REACHED")
}

func TestR14Commits(t *testing.T) {
	w := newWorld(t, topicSet{"in": 2}, stateless("in"))
	a, b := w.client("a"), w.client("b")
	f := func(c Committer, partition int32, want error) {
		t.Helper()
		w.equal(w.stored.CheckCommit(c, "in", partition), want)
	}
	w.settle(a)
	before := a.epoch
	w.settle(a, b)
	f(Committer{"a", a.epoch, false, 9}, 0, nil)
	f(Committer{"a", a.epoch, false, 8}, 0, kerr.UnsupportedVersion)
	f(Committer{"a", a.epoch + 1, false, 9}, 0, kerr.StaleMemberEpoch)
	f(Committer{"", -1, false, 9}, 0, kerr.UnknownMemberID)
	f(Committer{"", -1, true, 0}, 0, nil)
	f(Committer{"a", before, false, 9}, 0, nil)
	f(Committer{"a", before, false, 9}, 1, kerr.StaleMemberEpoch)
	f(Committer{"a", before, true, 0}, 1, kerr.StaleMemberEpoch)
	f(Committer{"b", before, false, 9}, 1, kerr.StaleMemberEpoch)
	w.equal([]bool{w.stored.CheckFetch(&a.id, a.epoch) == nil, w.stored.CheckFetch(&a.id, before) == nil,
		w.stored.CheckFetch(nil, -1) == nil}, []bool{true, false, true})
}

func TestR15Shutdown(t *testing.T) {
	w := newWorld(t, topicSet{"in": 2}, stateless("in"))
	a, b := w.client("a"), w.client("b")
	b.instance = new("i")
	w.settle(a, b)
	a.beat(at(-1), func(r *beat) { r.ShutdownApplication = true })
	w.failOver()
	w.equal(b.beat(), "0_0 0_1 status 4")
	b.beat(at(-2))
	w.equal(b.beat(), "0_0 0_1")
}

func TestR18InitialDelay(t *testing.T) {
	w := newWorld(t, topicSet{"in": 4}, stateless("in"))
	w.configure(func(c *Config) { c.InitialDelay = 2 * time.Second })
	a, b := w.client("a"), w.client("b")
	w.equal([]any{a.beat(), b.beat(), a.epoch}, []any{"status 5", "status 5", int32(1)})
	w.pass(2 * time.Second)
	w.equal(a.beat()+", "+b.beat(), "0_0 0_2, 0_1 0_3")
}

func TestR19SilentAndSlowMembersAreRemoved(t *testing.T) {
	w := newWorld(t, topicSet{"in": 2}, stateless("in"))
	a, b := w.client("a"), w.client("b")
	w.settle(a)
	b.beat()
	for range 2 {
		w.send(a.request()) // it never revokes
		w.pass(15 * time.Second)
	}
	w.equal(a.beat()+", "+b.beat(), "UNKNOWN_MEMBER_ID, 0_0 0_1")
	w.pass(45 * time.Second)
	w.equal(w.g.Phase(), "Empty")
}

func TestRestartedProcessGetsTheTasksWhoseStateItHas(t *testing.T) {
	w := newWorld(t, topicSet{"in": 4}, stateful("in", "log"))
	a, b := w.client("a"), w.client("b")
	w.settle(a)
	b.beat(func(r *beat) {
		r.TaskOffsets = []kmsg.TaskOffset{{SubtopologyID: "0", Offset: 9}, {SubtopologyID: "0", Partition: 2, Offset: 9}}
	})
	w.settle(a, b)
	w.equal(b.beat(), "0_0 0_2")
}

func TestR23StandbysFollowClientTags(t *testing.T) {
	w := newWorld(t, topicSet{"in": 3}, stateful("in", "log"))
	w.configure(func(c *Config) { c.Standbys = 1 })
	in := func(zone string) func(*beat) {
		return func(r *beat) { r.ClientTags = []kmsg.StreamsGroupHeartbeatRequestClientTag{{Key: "zone", Value: zone}} }
	}
	a, b, c := w.client("a"), w.client("b"), w.client("c")
	standbys := func() []int {
		w.settle(a, b, c)
		return []int{len(taskNames("%s%d", a.standby)), len(taskNames("%s%d", b.standby)), len(taskNames("%s%d", c.standby))}
	}
	a.beat(in("east"))
	b.beat(in("east"))
	c.beat(in("west"))
	w.equal(standbys(), []int{1, 1, 1})
	w.configure(func(c *Config) { c.RackTags = []string{"zone"} })
	w.equal(standbys()[2], 2)
	b.beat(in("west"))
	w.equal(standbys()[0], 2)
	epoch := w.stored.Epoch()
	w.failOver()
	w.settle(a, b, c)
	w.equal(w.stored.Epoch(), epoch)

	v1 := func(r *beat) { r.Version = 1 }
	w.equal(strings.Contains(a.beat(v1), "status"), false)
	w.configure(func(c *Config) { c.RackTags = []string{"zone", "host"} })
	w.equal([]bool{strings.Contains(a.beat(), "status"), strings.HasSuffix(a.beat(v1), "status 6")}, []bool{false, true})
}
