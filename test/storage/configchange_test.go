package storage

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// TestConfigsChangeUnderLoad randomly sets and deletes configs of a topic, of the broker and of all brokers while the topic is
// written and read. No record may be lost, duplicated or damaged, and in the end the defaults apply.
func TestConfigsChangeUnderLoad(t *testing.T) {
	const changes, partitions = 150, 2
	ctx := t.Context()
	b := bt.Start(t, bt.ConsumerSettings("log.retention.check.interval.ms", "20", "log.segment.delete.delay.ms", "50"))
	topic := b.NewTopic(t, partitions, nil)
	c := bt.Dial(t, b.Addr)
	clients, stopClients := context.WithCancel(ctx)
	defer stopClients()
	var writing, reading sync.WaitGroup
	var over atomic.Bool
	writers := make([]*numbered, partitions)
	for p := range writers {
		writers[p] = &numbered{partition: int32(p), idempotent: true}
		writing.Go(func() { writers[p].produce(t, ctx, b.Addr, topic.Name, &over) })
	}
	groups := []*readers{{name: bt.FreshName("classic")}, {name: bt.FreshName("modern"), protocol: []kgo.Opt{kgo.ServerSideBalancer()}}}
	for _, g := range groups {
		g.committed, g.seen = make([]atomic.Int64, partitions), make([]offsetSet, partitions)
		reading.Go(func() { g.member(t, clients, b, topic) })
	}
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
	for _, n := range writers { // these records are retained, so readers find them
		least := n.acked.Load() + 50
		bt.Eventually(t, "the writers go on", func() bool { return t.Failed() || n.acked.Load() >= least })
	}
	over.Store(true)
	writing.Wait()
	awaitRead(t, groups, writers)
	stopClients()
	reading.Wait()
	check := func() {
		t.Helper()
		for _, n := range writers {
			n.check(t, b, topic)
		}
	}
	check()
	b.Kill(t)
	b.Restart(t)
	check()
}
