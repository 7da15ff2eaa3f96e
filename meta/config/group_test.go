package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestGroupsHaveTheConfigsOfKafka(t *testing.T) {
	rows := kafkaRows(t, "kafka-4.4-group.txt")
	rows["streams.assignor.name"][1] = `"sticky"` // Kafka's table has no default, but it describes the first assignor.
	for _, d := range GroupDefinitions() {
		if strings.HasPrefix(d.Name, "millrace.") {
			continue
		}
		if got := fmt.Sprint([]string{d.Type.String(), shown(d.Default, d.Null)}); got != fmt.Sprint(rows[d.Name]) {
			t.Errorf("%s: %v, Kafka has %v", d.Name, got, rows[d.Name])
		}
		delete(rows, d.Name)
	}
	for name := range rows {
		t.Errorf("%s of Kafka is missing", name)
	}
}

// A row that the resolver forgets would be accepted, documented as effective, and ignored.
func TestEveryEffectiveGroupConfigReachesAStruct(t *testing.T) {
	r := NewResolver(mustBroker(t, nil), nil, nil)
	all := func(overrides map[string]string) string {
		return fmt.Sprint(r.Group(overrides), r.Share(overrides), r.Streams(overrides))
	}
	for _, d := range GroupDefinitions() {
		changes := false
		for _, value := range []string{"2", "50000", "true", "false", "earliest", "read_committed"} {
			changes = changes || all(map[string]string{d.Name: value}) != all(nil)
		}
		if changes != (d.Standing == Effective) {
			t.Errorf("%s (%s) changes a value: %v", d.Name, d.Standing, changes)
		}
	}
}

func TestBrokerDefaultsOfGroups(t *testing.T) {
	r := NewResolver(mustBroker(t, map[string]string{
		"group.streams.rack.aware.assignment.tags": "zone,,host", "group.streams.task.offset.interval.ms": "1000",
		"group.streams.min.task.offset.interval.ms": "500", "group.streams.acceptable.recovery.lag": "5000000000",
		"group.consumer.regex.refresh.interval.ms": "10000"}), nil, nil)
	s := r.Streams(nil)
	if got := fmt.Sprint(s.RackTags, s.TaskOffsetInterval, s.RecoveryLag, r.Group(nil).RegexRefresh); got != "[zone host] 1s 5000000000 10s" {
		t.Error(got)
	}
	if tags := r.Streams(map[string]string{rackTags: ""}).RackTags; tags != nil {
		t.Errorf("a group that sets no tags has %v", tags)
	}
	if err := r.CheckGroup(map[string]string{"streams.task.offset.interval.ms": "1"}); !strings.Contains(fmt.Sprint(err), "at least 500,") {
		t.Error(err)
	}
}

func TestInternalConfigsOfStreamsGroupsAreUnlisted(t *testing.T) {
	for _, name := range []string{"streams.task.offset.interval.ms", "streams.acceptable.recovery.lag", "streams.num.warmup.replicas"} {
		if !GroupDefinition(name).Unlisted {
			t.Errorf("%s is listed, although Kafka describes it only if it is set", name)
		}
	}
}
