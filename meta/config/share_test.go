package config

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestShareValuesComeFromGroupBrokerAndDefaults(t *testing.T) {
	b := mustBroker(t, map[string]string{"group.share.delivery.count.limit": "7", "group.share.max.record.lock.duration.ms": "40000"})
	got := NewResolver(b, map[string]string{DeadLetterPrefix: "dead-"}, nil).Share(map[string]string{
		"share.record.lock.duration.ms": "50000", "share.auto.offset.reset": "by_duration:P1DT1M",
		"share.isolation.level": "read_committed",
		DeadLetterTopic:         "dead-jobs", "millrace.share.retry.backoff.ms": "250", "millrace.share.dlq.copy.headers": "true"})
	want := Share{Session: 45 * time.Second, Heartbeat: 5 * time.Second, LockDuration: 40 * time.Second, DeliveryLimit: 7, LocksMax: 2000,
		Reset: ResetByDuration, ResetDuration: 24*time.Hour + time.Minute, ReadCommitted: true,
		Renew: true, RetryBackoff: 250 * time.Millisecond,
		DeadLetterTopic: "dead-jobs", DeadLetterPrefix: "dead-", CopyHeaders: true}
	if got != want {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

func TestISODurations(t *testing.T) {
	for text, want := range map[string]time.Duration{"PT1H": time.Hour, "p2d": 48 * time.Hour,
		"PT1M0.5S": 60500 * time.Millisecond, "PT0S": 0,
		"P99999999999D": 100 * 365 * 24 * time.Hour} {
		if got, ok := parseISODuration(text); !ok || got != want {
			t.Errorf("%s: %v %v, want %v", text, got, ok, want)
		}
	}
	for _, text := range []string{
		"", "P", "PT", "P1DT", "-PT1H", "PT-1H", "P1H", "PT1S1M", "PT1.5H", "PT5MS", "PTS", "P1Y", "PT1E3S", "1h",
	} {
		if got, ok := parseISODuration(text); ok {
			t.Errorf("%q is taken as %v", text, got)
		}
	}
}

func TestDefaultsOfGroupsMustBeWithinTheirBounds(t *testing.T) {
	f := func(name, value, want string) {
		t.Helper()
		b, err := ParseBroker(Settings{name: {Value: value, Origin: "test"}})
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(b.Notices)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s=%s: %v, want %q", name, value, got, want)
		}
	}
	f("group.share.record.lock.duration.ms", "2000", "must be from group.share.min.record.lock.duration.ms to")
	f("group.share.min.delivery.count.limit", "11", "is above group.share.max.delivery.count.limit")
	f("group.consumer.heartbeat.interval.ms", "45000", "must be below group.consumer.session.timeout.ms")
}
