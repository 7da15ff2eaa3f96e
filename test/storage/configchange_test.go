package storage

import (
	"math/rand/v2"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
	"millrace/test/checker"
)

// TestConfigsChangeUnderLoad randomly sets and deletes configs of a topic, of the broker and of all brokers while the topic is
// written and read. No record may be lost, duplicated or damaged, and in the end the defaults apply.
func TestConfigsChangeUnderLoad(t *testing.T) {
	const changes, partitions = 150, 2
	b := bt.Start(t, bt.ConsumerSettings("log.retention.check.interval.ms", "20", "log.segment.delete.delay.ms", "50"))
	l := &load{Workload: checker.NewAlone(t, b, partitions, nil), expires: true}
	defer l.Close()
	l.StartBulkyProducer(true, 0)
	l.StartBulkyProducer(true, 0)
	l.startGroups(partitions, 1, 0)
	topic, c := l.Topic, bt.Dial(t, b.Addr)
	configs := [][]string{ // topic config, broker config, values
		{"segment.bytes", "log.segment.bytes", "1048576", "2000000"},
		{"segment.ms", "log.roll.ms", "1", "50", "86400000"},
		{"segment.jitter.ms", "log.roll.jitter.ms", "0", "40"},
		{"retention.bytes", "log.retention.bytes", "0", "1048576", "-1"},
		{"retention.ms", "log.retention.ms", "200", "3600000", "-1"},
		{"compression.type", "compression.type", "zstd", "gzip", "lz4", "snappy", "producer"},
		{"flush.messages", "log.flush.interval.messages", "1", "10"},
		{"flush.ms", "log.flush.interval.ms", "5", "1000"},
		{"message.timestamp.type", "log.message.timestamp.type", "LogAppendTime", "CreateTime"},
		{"cleanup.policy", "log.cleanup.policy", "", "delete"},
		{"file.delete.delay.ms", "log.segment.delete.delay.ms", "0", "100"},
		{"max.message.bytes", "message.max.bytes", "900000", "2000000"},
	}
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 1))
	for range changes {
		config := configs[random.IntN(len(configs))]
		value := &config[2+random.IntN(len(config)-2)]
		if random.IntN(3) == 0 {
			value = nil
		}
		code := int16(bt.ErrNone)
		switch random.IntN(3) {
		case 0:
			code = c.AlterBroker("1", config[1], value)
		case 1:
			code = c.AlterBroker("", config[1], value)
		default:
			one := bt.Change(config[0], 0, value)
			if value == nil {
				one = bt.Change(config[0], 1, nil)
			}
			code = c.AlterTopic(topic.Name, one)
		}
		bt.Want(t, config[0], code, bt.ErrNone)
	}
	for _, config := range configs {
		for _, code := range []int16{c.AlterBroker("1", config[1], nil),
			c.AlterBroker("", config[1], nil), c.AlterTopic(topic.Name, bt.Change(config[0], 1, nil))} {
			bt.Want(t, config[0]+" deleted", code, bt.ErrNone)
		}
		if got := c.TopicConfig(t, topic.Name, config[0]); got.Source != kmsg.ConfigSourceDefaultConfig &&
			got.Source != kmsg.ConfigSourceStaticBrokerConfig {
			t.Errorf("%s is %s from %v in the end", config[0], *got.Value, got.Source)
		}
	}
	for p := range int32(partitions) { // These records are retained, so the groups find them.
		least := l.Mark().Ends[p] + 50
		l.Await("the producers go on", func() bool { return l.Mark().Ends[p] >= least })
	}
	l.finishReading()
	l.VerifyRetained()
	b.Kill(t)
	b.Restart(t)
	l.VerifyRetained()
}
