package access

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/test/brokertest"
)

func TestR20StreamsGroupsActWithTheClientsRights(t *testing.T) {
	f := start(t, "group.streams.initial.rebalance.delay.ms=0")
	f.topic("in")
	m := f.as("alice").NewThread("g", "in", kmsg.TopicInfo{Topic: "g-changelog"})
	f.only("describe group", "all topic")
	f.equal(m.Beat(), "error 30")
	f.only("read group", "all topic in")
	f.equal(m.Beat(), "error 29")
	invalid := f.as("alice").NewThread("g", "in", kmsg.TopicInfo{Topic: "g-changelog", NumPartitions: 1})
	f.equal(invalid.Beat(), "error 29")
	f.only("read group", "describe topic")
	f.equal(m.Beat(), "0 active, 0 standby, status 3")
	f.equal(strings.Contains(m.Last.Status[0].StatusDetail, "TOPIC_AUTHORIZATION_FAILED"), true)
	f.equal(f.root.TopicExists("g-changelog"), false)
	f.only("read group", "describe topic", "create topic g-...")
	brokertest.SettleThreads("1 active, 0 standby", m)
	f.only("read group", "all topic in")
	described := m.DescribeStreamsGroup("g")
	f.equal([]any{described.ErrorCode, described.Topology == nil}, []any{29, true})
}

func TestInternalTopicsCountAgainstTheQuotaOfMutations(t *testing.T) {
	f := start(t, "group.streams.initial.rebalance.delay.ms=0")
	f.topic("in")
	f.only("all group", "all topic")
	f.quota(new("alice"), nil, "controller_mutation_rate", 0.001)
	f.codes(f.as("alice").Request(brokertest.CreateTopicsRequest(false, brokertest.NewTopicSpec("wide", 20, nil)), 7), 0)
	m := f.as("alice").NewThread("g", "in", kmsg.TopicInfo{Topic: "g-changelog"})
	f.equal(m.Beat(), "0 active, 0 standby, status 3")
	f.equal([]bool{
		strings.Contains(m.Last.Status[0].StatusDetail, "THROTTLING_QUOTA_EXCEEDED"),
		m.Last.ThrottleMillis > 0,
	}, []bool{true, true})
}
