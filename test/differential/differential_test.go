package differential

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// peers returns a connection to millrace and one to Apache Kafka, and on each a topic with the same records.
func peers(t *testing.T) (own, peer *bt.Conn, ownTopic, peerTopic bt.Topic) {
	t.Helper()
	return peersAt(t, kafkaAddr, nil)
}

func peersAt(t *testing.T, kafkaAddr string, configs map[string]string) (own, peer *bt.Conn, ownTopic, peerTopic bt.Topic) {
	t.Helper()
	if kafkaAddr == "" {
		t.Skip("runs in make test-differential")
	}
	b, kafka := bt.Start(t, nil), &bt.Broker{Addr: kafkaAddr}
	own, peer = bt.Dial(t, b.Addr), bt.Dial(t, kafkaAddr)
	ownTopic, peerTopic = b.CreateTopic(t, bt.FreshName("diff"), 2, configs), kafka.CreateTopic(t, bt.FreshName("diff"), 2, configs)
	for c, topic := range map[*bt.Conn]bt.Topic{own: ownTopic, peer: peerTopic} {
		bt.Eventually(t, "the leader answers", func() bool {
			return c.ListOffset(topic, 0, -1).ErrorCode == 0 && c.ListOffset(topic, 1, -1).ErrorCode == 0
		})
		if configs["cleanup.policy"] == "compact" {
			continue
		}
		c.MustProduce(topic, 0, bt.NewBatch(bt.Values(1_700_000_000_000, "a", "b", "c")...))
		c.MustProduce(topic, 0, bt.NewBatch(bt.Values(1_700_000_001_000, "d")...).Compressed(bt.Gzip))
	}
	return own, peer, ownTopic, peerTopic
}

func TestDifferentialVersionRanges(t *testing.T) {
	own, peer, _, _ := peers(t)
	theirs := peer.Versions()
	bt.Want(t, "refusing old clients", own.AlterBroker("", "millrace.old.clients.enable", new("false")), 0)
	bt.Eventually(t, "they are refused", func() bool { return own.Versions()[1][0] > 0 })
	for key, span := range own.Versions() {
		// Kafka 4 has dropped version 0 of the ACL APIs. millrace has released it, so it stays.
		if key := kmsg.Key(key); key == kmsg.DescribeACLs || key == kmsg.CreateACLs || key == kmsg.DeleteACLs {
			span[0] = max(span[0], 1)
		}
		if theirs[key] != span {
			t.Errorf("%s: %v here, %v there", kmsg.NameForKey(key), span, theirs[key])
		}
	}
}

func TestDifferentialListOffsets(t *testing.T) {
	own, peer, ownTopic, peerTopic := peers(t)
	for version := int16(1); version <= 11; version++ {
		for _, ask := range []int64{-8, -7, -6, -5, -4, -3, -2, -1, 0, 1_700_000_000_000, 1_700_000_000_001, 1_700_000_001_001} {
			a, b := own.ListOffsetV(version, ownTopic, 0, ask), peer.ListOffsetV(version, peerTopic, 0, ask)
			// Compare only whether the epoch is known; its value differs between the brokers.
			a.LeaderEpoch, b.LeaderEpoch = min(a.LeaderEpoch, 0), min(b.LeaderEpoch, 0)
			bt.Want(t, fmt.Sprintf("v%d timestamp %d", version, ask), fmt.Sprintf("%+v", a), fmt.Sprintf("%+v", b))
		}
	}
}

func TestDifferentialFetchErrors(t *testing.T) {
	own, peer, ownTopic, peerTopic := peers(t)
	for version := int16(4); version <= 18; version++ {
		for _, partition := range []int32{0, 1, 2, -1} {
			for _, offset := range []int64{0, 1, 3, 4, 5, -1, 1 << 50} {
				ask := func(c *bt.Conn, topic bt.Topic) string {
					rp := c.FetchParts(bt.FetchRequest(version, 0, topic, bt.FetchFrom{Partition: partition, Offset: offset}))[0]
					empty := len(rp.RecordBatches) == 0
					return fmt.Sprintf("error %d high watermark %d stable %d start %d replica %d empty %v", rp.ErrorCode,
						rp.HighWatermark, rp.LastStableOffset, rp.LogStartOffset, rp.PreferredReadReplica, empty)
				}
				bt.Want(t, fmt.Sprintf("v%d partition %d offset %d", version, partition, offset), ask(own, ownTopic), ask(peer, peerTopic))
			}
		}
	}
}

func TestDifferentialProduceErrors(t *testing.T) {
	own, peer, ownTopic, peerTopic := peers(t)
	spoil := func(f func(b *bt.Batch)) []byte {
		b := bt.NewBatch(bt.Values(1_700_000_002_000, "x", "y")...)
		f(b)
		return b.Encode()
	}
	good := spoil(func(*bt.Batch) {})
	for what, records := range map[string][]byte{
		"good":          good,
		"empty":         {},
		"cut":           good[:30],
		"two":           append(append([]byte{}, good...), good...),
		"junk":          append(append([]byte{}, good...), "junk"...),
		"base offset":   spoil(func(b *bt.Batch) { b.BaseOffset = 1 }),
		"magic 1":       spoil(func(b *bt.Batch) { b.Magic = 1 }),
		"control":       spoil(func(b *bt.Batch) { b.Attributes = bt.ControlBit }),
		"count":         spoil(func(b *bt.Batch) { b.Count = 3 }),
		"delta":         spoil(func(b *bt.Batch) { b.LastOffsetDelta = 5 }),
		"crc":           spoil(func(b *bt.Batch) { b.CRC = new(uint32) }),
		"sequence -1":   spoil(func(b *bt.Batch) { b.ProducerID, b.ProducerEpoch = 5, 0 }),
		"future":        bt.NewBatch(bt.Values(bt.Now()+100*24*3600_000, "x")...).Encode(),
		"negative time": bt.NewBatch(bt.Values(-5, "x")...).Encode(),
	} {
		for _, version := range []int16{3, 5, 8, 9, 12, 13} {
			for _, acks := range []int16{-1, 1, 2} {
				if acks == 2 && what != "good" {
					continue // two errors apply, and which is reported is unspecified
				}
				ask := func(c *bt.Conn, topic bt.Topic) string {
					start := c.LogEnd(topic, 1)
					rp := c.ProduceParts(version, acks, topic, bt.Part{Partition: 1, Records: records})[0]
					base := rp.BaseOffset
					if base >= 0 {
						base -= start
					}
					if rp.ErrorCode != bt.ErrNone {
						rp.LogStartOffset = -1 // Apache Kafka reports it with some errors
					}
					return fmt.Sprintf("error %d base +%d time %d start %d record errors %d",
						rp.ErrorCode, base, rp.LogAppendTime, rp.LogStartOffset, len(rp.ErrorRecords))
				}
				bt.Want(t, fmt.Sprintf("%s v%d acks %d", what, version, acks), ask(own, ownTopic), ask(peer, peerTopic))
			}
		}
	}
}

func TestDifferentialTopicErrors(t *testing.T) {
	own, peer, _, _ := peers(t)
	for _, name := range []string{"", ".", "..", "a b", "ü"} {
		for version := int16(2); version <= 7; version++ {
			ask := func(c *bt.Conn) string {
				rt := validate(c, version, bt.NewTopicSpec(name, 1, nil))
				return fmt.Sprintf("error %d partitions %d replication %d", rt.ErrorCode, rt.NumPartitions, rt.ReplicationFactor)
			}
			bt.Want(t, fmt.Sprintf("create %q v%d", name, version), ask(own), ask(peer))
		}
	}
	for key, value := range map[string]string{
		"retention.ms": "-2", "retention.bytes": "-2", "segment.bytes": "1048575", "segment.ms": "0", "max.message.bytes": "-1",
		"min.insync.replicas": "0", "cleanup.policy": "x", "compression.type": "x", "message.timestamp.type": "x",
		"message.timestamp.after.max.ms": "-1", "flush.messages": "0", "flush.ms": "-1", "file.delete.delay.ms": "-1",
		"unclean.leader.election.enable": "maybe", "index.interval.bytes": "-1", "preallocate": "x", "no.such": "1",
		"retention.bytes ": "1", "delete.retention.ms": "-1", "min.cleanable.dirty.ratio": "2", "segment.index.bytes": "3",
	} {
		ask := func(c *bt.Conn) int16 {
			return validate(c, 7, bt.NewTopicSpec("diff-config", 1, map[string]string{key: value})).ErrorCode
		}
		bt.Want(t, key+"="+value, ask(own), ask(peer))
	}
}

// TestDifferentialTopicConfigs compares names, defaults and types of the topic configs.
func TestDifferentialTopicConfigs(t *testing.T) {
	own, peer, ownTopic, peerTopic := peers(t)
	ask := func(c *bt.Conn, topic bt.Topic) map[string]string {
		configs := map[string]string{}
		for _, rc := range c.DescribeConfigs(kmsg.ConfigResourceTypeTopic, topic.Name, nil).Configs {
			value := "null"
			if rc.Value != nil {
				value = *rc.Value
			}
			configs[rc.Name] = fmt.Sprintf("%q type %d read only %v sensitive %v", value, rc.ConfigType, rc.ReadOnly, rc.IsSensitive)
		}
		return configs
	}
	here, there := ask(own, ownTopic), ask(peer, peerTopic)
	for name, config := range here {
		if _, ok := there[name]; ok {
			bt.Want(t, name, config, there[name])
		}
	}
	for name := range there {
		if _, ok := here[name]; !ok {
			t.Logf("%s is not described here", name)
		}
	}
}

// validate asks a broker whether it would create a topic.
func validate(c *bt.Conn, version int16, topic kmsg.CreateTopicsRequestTopic) kmsg.CreateTopicsResponseTopic {
	return c.Request(bt.CreateTopicsRequest(true, topic), version).(*kmsg.CreateTopicsResponse).Topics[0]
}
