package brokertest

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Thread is a member of a streams group (KIP-1071) with its own process id. Active and Standby are the tasks last assigned to
// it.
type Thread struct {
	*Conn
	Group, ID       string
	Topology        kmsg.StreamsGroupHeartbeatRequestTopology
	Epoch           int32
	Active, Standby []kmsg.TaskIDs
	Last            *kmsg.StreamsGroupHeartbeatResponse
}

// NewThread returns a thread that has not joined yet. Its topology reads source, and keeps state in the changelogs.
func (c *Conn) NewThread(group, source string, changelogs ...kmsg.TopicInfo) *Thread {
	m := &Thread{Conn: c, Group: group, ID: FreshName("thread")}
	m.Topology.Subtopologies = []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
		{SubtopologyID: "0", SourceTopics: []string{source}, StateChangelogTopics: changelogs},
	}
	return m
}

// Beat sends a heartbeat and returns a summary of the member's state, such as "2 active, 0 standby, status 3" or "error 25".
func (m *Thread) Beat() string {
	m.t.Helper()
	r := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	r.Group, r.MemberID, r.MemberEpoch = m.Group, m.ID, m.Epoch
	r.ActiveTasks, r.StandbyTasks = append([]kmsg.TaskIDs{}, m.Active...), append([]kmsg.TaskIDs{}, m.Standby...)
	r.WarmupTasks = []kmsg.TaskIDs{}
	if m.Epoch == 0 {
		r.Topology, r.ProcessID, r.RebalanceTimeoutMillis = &m.Topology, &m.ID, 60_000
	}
	m.Last = m.Request(r, 1).(*kmsg.StreamsGroupHeartbeatResponse)
	if m.Last.ErrorCode != 0 {
		return fmt.Sprint("error ", m.Last.ErrorCode)
	}
	m.Epoch = m.Last.MemberEpoch
	if m.Last.ActiveTasks != nil {
		m.Active, m.Standby = m.Last.ActiveTasks, m.Last.StandbyTasks
	}
	count := func(list []kmsg.TaskIDs) (n int) {
		for _, tasks := range list {
			n += len(tasks.Partitions)
		}
		return n
	}
	words := []string{fmt.Sprint(count(m.Active), " active"), fmt.Sprint(count(m.Standby), " standby")}
	for _, s := range m.Last.Status {
		words = append(words, fmt.Sprint("status ", s.StatusCode))
	}
	return strings.Join(words, ", ")
}

// Leave sends the last heartbeat.
func (m *Thread) Leave() {
	m.t.Helper()
	m.Epoch = -1
	if strings.HasPrefix(m.Beat(), "error") {
		m.t.Fatalf("leave: error %d", m.Last.ErrorCode)
	}
}

// Commit commits an offset for partition 0 and returns the partition's error code.
func (m *Thread) Commit(topic Topic, offset int64) int16 {
	m.t.Helper()
	return (&Member{Conn: m.Conn, Group: m.Group, ID: m.ID, Generation: m.Epoch}).Commit(9, topic, offset, nil)
}

// SettleThreads sends heartbeats until every thread's Beat returns want and the group is stable.
func SettleThreads(want string, threads ...*Thread) {
	threads[0].t.Helper()
	Eventually(threads[0].t, "every thread has "+want, func() bool {
		settled := true
		for _, m := range threads {
			settled = m.Beat() == want && settled
		}
		return settled && threads[0].DescribeStreamsGroup(threads[0].Group).State == "Stable"
	})
}

// DescribeStreamsGroup describes one group.
func (c *Conn) DescribeStreamsGroup(group string) kmsg.StreamsGroupDescribeResponseGroup {
	c.t.Helper()
	req := &kmsg.StreamsGroupDescribeRequest{Groups: []string{group}, IncludeTopologyDescription: true}
	return c.Request(req, 1).(*kmsg.StreamsGroupDescribeResponse).Groups[0]
}

// StreamsSettings returns settings under which streams groups assign tasks at once, with one standby, and keep silent members
// for longer than a test runs.
func StreamsSettings() map[string]string {
	return map[string]string{
		"group.streams.initial.rebalance.delay.ms": "0",
		"group.streams.assignment.interval.ms":     "0",
		"group.streams.num.standby.replicas":       "1",
		"group.streams.session.timeout.ms":         "3600000",
		"group.streams.max.session.timeout.ms":     "3600000",
	}
}

func minimalStreams(key int16, topic Topic) kmsg.Request {
	group := topic.Name + "-missing"
	switch key {
	case 88:
		return &kmsg.StreamsGroupHeartbeatRequest{Group: group, MemberID: "missing", MemberEpoch: 1}
	case 89:
		return &kmsg.StreamsGroupDescribeRequest{Groups: []string{group}}
	}
	return &kmsg.StreamsGroupTopologyDescriptionUpdateRequest{Group: group, MemberID: "missing"}
}
