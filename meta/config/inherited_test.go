package config

import (
	"fmt"
	"testing"
	"time"
)

func defaultResolver(t *testing.T, dynamic map[string]string) *Resolver {
	t.Helper()
	return NewResolver(mustBroker(t, nil), dynamic, nil)
}

func TestInheritedValuesRankBetweenTopicAndBrokers(t *testing.T) {
	r := defaultResolver(t, map[string]string{"log.retention.ms": "3"})
	f := func(overrides map[string]string, age time.Duration, source Source) {
		t.Helper()
		for _, e := range r.DescribeTopic(overrides) {
			if got := r.Topic(overrides).RetentionAge; e.Name == "retention.ms" && (got != age || e.Source != source) {
				t.Errorf("%v: got %v from %v, want %v from %v", overrides, got, e.Source, age, source)
			}
		}
	}
	f(nil, 3*time.Millisecond, SourceDynamicDefaultBroker)
	f(map[string]string{Inherited("retention.ms"): "2"}, 2*time.Millisecond, SourceInherited)
	f(map[string]string{Inherited("retention.ms"): "2", "retention.ms": "1"}, time.Millisecond, SourceTopic)
	if !Compacts(map[string]string{Inherited("cleanup.policy"): "compact"}) {
		t.Error("an inherited cleanup.policy does not count")
	}
}

func TestClientsCannotSetInheritedValues(t *testing.T) {
	name := Inherited("retention.ms")
	_, set := Alter(ScopeTopic, nil, []Op{{Kind: Set, Name: name, Value: "1"}})
	_, replaced := Replace(ScopeTopic, nil, map[string]string{name: "1"})
	if set == nil || replaced == nil {
		t.Errorf("set: %v; replaced: %v", set, replaced)
	}
}

func TestRetentionBytesMinRaisesOnlyALimit(t *testing.T) {
	r := defaultResolver(t, nil)
	for limit, want := range map[string]int64{"5": 7, "9": 9, "-1": -1} {
		if got := r.Topic(map[string]string{RetentionBytes: limit, RetentionBytesMin: "7"}).RetentionBytes; got != want {
			t.Errorf("retention.bytes=%s gives %d, want %d", limit, got, want)
		}
	}
}

func TestKeepsMore(t *testing.T) {
	r := defaultResolver(t, nil)
	f := func(name, more string, others ...string) {
		t.Helper()
		for _, value := range append(others, more) {
			if got := r.KeepsMore(name, value); got != (value == more) {
				t.Errorf("%s=%s: got %t", name, value, got)
			}
		}
	}
	f("retention.ms", "-1", "604800000", "1", "soon")
	f("retention.ms", "604800001")
	f("cleanup.policy", "compact", "delete", "compact,delete")
	f("cleanup.policy", "")
	f("message.timestamp.type", "LogAppendTime", "CreateTime")
	f("max.message.bytes", "9000000", "1000")
}

func TestTopicDefault(t *testing.T) {
	f := func(settings map[string]string, want string) {
		t.Helper()
		if got := fmt.Sprintln(TopicDefault("retention.ms", settings)); got != want+"\n" {
			t.Errorf("%v: got %q, want %q", settings, got, want)
		}
	}
	f(nil, " false")
	f(map[string]string{"log.retention.hours": "720"}, "2592000000 true")
	f(map[string]string{"log.retention.hours": "-1"}, "-1 true")
	f(map[string]string{"log.retention.hours": "720", "log.retention.ms": "5"}, "5 true")
}
