package mirror

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/meta/cluster"
	"millrace/meta/config"
)

func TestLimitFor(t *testing.T) {
	f := func(size logSize, sourceBytes int64, limit string) {
		t.Helper()
		want(t, limitFor(1000, size, sourceBytes), limit)
	}
	f(logSize{1500, 900}, 1450, "1000") // about the same size as on the source
	f(logSize{900, 500}, 0, "1000")
	f(logSize{900, 500}, 100, "1800") // nothing is deleted at once, but it would be sooner than on the source
	f(logSize{8000, 7000}, 800, "8200")
	f(logSize{8000, 7000}, 0, "8000")
	f(logSize{1500, 1000}, 1500, "1500")           // its segments have different boundaries
	f(logSize{9_000_000, 0}, 9_000_000, "9000000") // its one segment would be trimmed
}

func TestFetchSizeFollowsTheLink(t *testing.T) {
	f := func(size fetchSize, bytes int, took time.Duration, throttled bool, next fetchSize) {
		t.Helper()
		if got := size.after(bytes, took, throttled); got != next {
			t.Errorf("got %d, want %d", got, next)
		}
	}
	f(1<<20, 1<<20, time.Millisecond, false, 2<<20)
	f(1<<20, 10, fetchWait, false, 1<<20)
	f(1<<20, 1<<20, time.Minute, false, 512<<10)
	f(1<<20, 0, time.Millisecond, true, 512<<10)
	f(fetchBytesMin, 1<<20, time.Minute, true, fetchBytesMin)
	f(fetchBytesMax, fetchBytesMax, time.Millisecond, false, fetchBytesMax)
}

func TestHazards(t *testing.T) {
	f := func(name, here, source, count string) {
		t.Helper()
		want(t, len(hazardNotes(topicHazards(), []config.Entry{{Name: name, Value: here}}, map[string]string{name: source})), count)
	}
	f("retention.ms", "5", "-1", "1")
	f("retention.ms", "-1", "5", "0")
	f("retention.ms", "5", "5", "0")
	f("retention.ms", "5", "soon", "0")
	f("min.insync.replicas", "2", "1", "1")
	f("min.insync.replicas", "1", "2", "1")
	f("cleanup.policy", "delete", "compact", "1")
	f("cleanup.policy", "delete", "compact,delete", "0")
	f("compression.type", "producer", "zstd", "1")
	f("compression.type", "producer", "uncompressed", "0")
	for _, h := range topicHazards() {
		want(t, config.TopicDefinition(h.name) != nil, "true")
	}
	for _, h := range brokerHazards() {
		want(t, config.BrokerDefinition(h.name) != nil, "true")
	}
}

func TestDefaultsOfAnOldSource(t *testing.T) {
	var r topicSync
	r.noteDefaults([]kmsg.DescribeConfigsResponseResourceConfig{
		{Name: "message.timestamp.difference.max.ms", Value: new("7"), Source: kmsg.ConfigSourceDefaultConfig},
		{Name: "segment.ms", Value: new("8"), Source: kmsg.ConfigSourceDynamicTopicConfig},
	}, &cluster.Topic{Configs: map[string]string{"message.timestamp.before.max.ms": "9"}})
	want(t, r.defaults, "map[message.timestamp.after.max.ms:7]")
}
