package storage

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// TestCompactionSettingsChangeWhileItRuns makes a broker check for compaction work at once instead of in an hour, stalls a
// compaction with a low rate limit and releases it, and expects the same after a restart.
func TestCompactionSettingsChangeWhileItRuns(t *testing.T) {
	b := bt.Start(t, map[string]string{"log.cleaner.backoff.ms": "3600000"})
	c := bt.Dial(t, b.Addr)
	topic := b.NewTopic(t, 1, map[string]string{"cleanup.policy": "compact", "segment.bytes": "1048576", "min.cleanable.dirty.ratio": "0"})
	fill := func() {
		for range 4 {
			c.MustProduce(topic, 0, bt.NewBatch(bt.Record{Key: []byte("k"), Value: make([]byte, 600_000)}))
		}
	}
	metric := func(name string) float64 { return b.Metric(t, "millrace_engine_clean"+name+"_total") }
	set := func(broker, name, value string) {
		t.Helper()
		bt.Want(t, name, c.AlterBroker(broker, name, &value), bt.ErrNone)
	}
	shown := func(name, value string, source kmsg.ConfigSource) {
		t.Helper()
		answer := c.DescribeConfigs(kmsg.ConfigResourceTypeBroker, "1", []string{name}).Configs
		if len(answer) != 1 || answer[0].Value == nil || *answer[0].Value != value || answer[0].Source != source || answer[0].ReadOnly {
			t.Errorf("%s is %+v, want %s from %v", name, answer, value, source)
		}
	}
	const rate = "log.cleaner.io.max.bytes.per.second"
	fill()
	set("", rate, "1024")
	set("1", "log.cleaner.backoff.ms", "20")
	bt.Eventually(t, "a compaction has begun", func() bool { return metric("_read_bytes") > 0 })
	shown(rate, "1024", kmsg.ConfigSourceDynamicDefaultBrokerConfig)
	shown("log.cleaner.backoff.ms", "20", kmsg.ConfigSourceDynamicBrokerConfig)
	bt.Want(t, "compactions at 1 KiB/s", metric("ings"), 0)
	bt.Want(t, "no rate", c.AlterBroker("", rate, nil), bt.ErrNone)
	compacted := func() bool { return c.Records(topic, 0, 0)[0].Offset > 0 && metric("ings") > 0 }
	bt.Eventually(t, "it is finished", compacted)

	f := func(name, value string, code int16) {
		t.Helper()
		bt.Want(t, name+"="+value, c.AlterBroker("1", name, &value), code)
	}
	f("log.cleaner.dedupe.buffer.size", "1048576", bt.ErrNone)
	f("log.cleaner.dedupe.buffer.size", "1048575", bt.ErrInvalidConfig)
	f(rate, "10", bt.ErrInvalidConfig)
	f("log.cleaner.backoff.ms", "often", bt.ErrInvalidConfig)
	f("log.cleaner.threads", "2", bt.ErrNone)
	f("producer.id.expiration.ms", "60000", bt.ErrNone)
	f("log.cleaner.enable", "false", bt.ErrInvalidRequest)
	shown("log.cleaner.threads", "2", kmsg.ConfigSourceDynamicBrokerConfig)
	b.Stop(t)
	b.Restart(t)
	c = bt.Dial(t, b.Addr)
	shown("log.cleaner.backoff.ms", "20", kmsg.ConfigSourceDynamicBrokerConfig)
	fill()
	bt.Eventually(t, "compacted after a restart", compacted)
}
