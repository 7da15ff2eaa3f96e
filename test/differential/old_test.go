package differential

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// The tests of this file compare the versions that Kafka 4 has removed with Kafka 3.9.

// both asks millrace and Kafka 3.9, each about its own topic, and wants the same answer.
func both(t *testing.T, configs map[string]string) func(what string, ask func(*bt.Conn, bt.Topic) string) {
	own, peer, ownTopic, peerTopic := peersAt(t, oldKafkaAddr, configs)
	return func(what string, ask func(*bt.Conn, bt.Topic) string) {
		t.Helper()
		bt.Want(t, what, strings.ReplaceAll(ask(own, ownTopic), ownTopic.Name, "T"), strings.ReplaceAll(ask(peer, peerTopic), peerTopic.Name, "T"))
	}
}

func TestDifferentialOldVersionRanges(t *testing.T) {
	own, peer, _, _ := peersAt(t, oldKafkaAddr, nil)
	ours := own.Versions()
	for key, theirs := range peer.Versions() {
		switch kmsg.Key(key) {
		case kmsg.OffsetCommit, kmsg.OffsetFetch, kmsg.WriteTxnMarkers: // Version 0 is for ZooKeeper, or between brokers.
			theirs[0] = 1
		}
		if span, has := ours[key]; has && span[0] > theirs[0] {
			t.Errorf("%s: %v here, %v there", kmsg.NameForKey(key), span, theirs)
		}
	}
}

func TestDifferentialOldProduce(t *testing.T) {
	for _, configs := range []map[string]string{nil, {"cleanup.policy": "compact"}, {"max.message.bytes": "1000"}} {
		compare := both(t, configs)
		for magic := range byte(2) {
			two := bt.Messages(magic, 1_700_000_002_000, "x", "y")
			two[0].Key, two[1].Key = []byte("k"), []byte{}
			with := func(change func(m *bt.Message)) []bt.Message {
				messages := slices.Clone(two)
				change(&messages[1])
				return messages
			}
			good, set, zipped := bt.MessageSet(two...), bt.MessageSet, bt.Wrapped(bt.Gzip, two...)
			wrapper := func(value []byte) []byte {
				return set(bt.Message{Magic: magic, Attributes: 1, Key: []byte("k"), Value: value})
			}
			for what, records := range map[string][]byte{
				"good":           good,
				"gzip":           set(zipped),
				"snappy":         set(bt.Wrapped(bt.Snappy, two...)),
				"lz4":            set(bt.Wrapped(bt.LZ4, two...)),
				"batch":          bt.NewBatch(bt.Record{Key: []byte("k"), Timestamp: 5}).Encode(),
				"cut second":     good[:len(good)-1],
				"checksum":       bytes.Replace(good, []byte("y"), []byte("z"), 1),
				"no key":         set(with(func(m *bt.Message) { m.Key = nil })...),
				"tombstone":      set(with(func(m *bt.Message) { m.Value = nil })...),
				"offsets":        set(with(func(m *bt.Message) { m.Offset = 77 })...),
				"inner offsets":  set(bt.Wrapped(bt.Gzip, with(func(m *bt.Message) { m.Offset = 77 })...)),
				"mixed":          set(with(func(m *bt.Message) { m.Magic = 1 - magic })...),
				"inner mixed":    set(bt.Wrapped(bt.Gzip, with(func(m *bt.Message) { m.Magic = 1 - magic })...)),
				"append time":    set(with(func(m *bt.Message) { m.Attributes = 8 })...),
				"large":          set(with(func(m *bt.Message) { m.Value = make([]byte, 2000) })...),
				"large together": bytes.Repeat(good, 100),
				"small zipped":   set(bt.Wrapped(bt.Gzip, with(func(m *bt.Message) { m.Value = make([]byte, 2000) })...)),
				"two wrappers":   set(zipped, zipped),
				"then a wrapper": set(two[0], zipped),
				"nested":         set(bt.Wrapped(bt.Gzip, zipped)),
				"empty wrapper":  wrapper(bt.Compress(bt.Gzip, nil)),
			} {
				for version := range int16(3) {
					compare(fmt.Sprintf("%v: %s, magic %d, v%d", configs, what, magic, version), func(c *bt.Conn, topic bt.Topic) string {
						start := c.LogEnd(topic, 1)
						p := c.ProduceParts(version, -1, topic, bt.Part{Partition: 1, Records: records})[0]
						text := fmt.Sprintf("error %d first %v time %d:", p.ErrorCode, p.BaseOffset == start, p.LogAppendTime)
						for _, r := range c.Records(topic, 1, start) {
							text += fmt.Sprintf(" +%d %#v %.5q/%v @%d", r.Offset-start, r.Key, r.Value, r.Value == nil, r.Timestamp)
						}
						return text
					})
				}
			}
		}
	}
}

// readOld fetches until nothing more comes, since the brokers end a response in different places.
func readOld(c *bt.Conn, version int16, topic bt.Topic, from bt.FetchFrom) (text string) {
	for {
		p := c.FetchParts(bt.FetchRequest(version, 0, topic, from))[0]
		messages, _, err := bt.DecodeMessages(p.RecordBatches)
		if len(messages) == 0 {
			// Kafka sends null records with this one error. millrace never does, since old clients do not expect them.
			null := p.RecordBatches == nil && p.ErrorCode != bt.ErrUnsupportedVersion
			return text + fmt.Sprintf("error %d high watermark %d null %v %v", p.ErrorCode, p.HighWatermark, null, err)
		}
		for _, m := range messages {
			m.Timestamp = min(m.Timestamp, 1_750_000_000_000) // Each broker has its own time of appending.
			if m.Offset >= from.Offset {                      // Kafka sends all of a compressed batch.
				text, from.Offset = text+fmt.Sprintf("%#v ", m), m.Offset+1
			}
		}
	}
}

func TestDifferentialOldFetch(t *testing.T) {
	for _, kind := range []string{"CreateTime", "LogAppendTime"} {
		compare := both(t, map[string]string{"message.timestamp.type": kind})
		compare("more records", func(c *bt.Conn, topic bt.Topic) string {
			c.MustProduce(topic, 0, bt.NewBatch(bt.Record{Key: []byte("k"), Timestamp: 9, Headers: []bt.Header{{Key: "h"}}}).Compressed(bt.Snappy))
			return ""
		})
		for version := range int16(4) {
			for _, partition := range []int32{0, 1, 2} {
				for _, offset := range []int64{0, 1, 3, 4, 5, 6, -1} {
					compare(fmt.Sprintf("%s v%d partition %d offset %d", kind, version, partition, offset), func(c *bt.Conn, topic bt.Topic) string {
						return readOld(c, version, topic, bt.FetchFrom{Partition: partition, Offset: offset})
					})
				}
			}
		}
	}
}

func TestDifferentialOldFetchOfARecordThatFitsOnlyCompressed(t *testing.T) {
	compare := both(t, nil)
	large := bt.NewBatch(bt.Values(1_700_000_002_000, strings.Repeat("large", 20_000))...).Compressed(bt.Gzip)
	for version := range int16(4) {
		compare(fmt.Sprint("v", version), func(c *bt.Conn, topic bt.Topic) string {
			text := readOld(c, version, topic, bt.FetchFrom{Offset: c.MustProduce(topic, 0, large), BytesMax: 50_000})
			return fmt.Sprintf("%.120s %x", text, crc32.ChecksumIEEE([]byte(text)))
		})
	}
}

func TestDifferentialOldTopicConfigs(t *testing.T) {
	const hour, forever = 3600_000, "9223372036854775807"
	const difference = "message.timestamp.difference.max.ms"
	const before, after = "message.timestamp.before.max.ms", "message.timestamp.after.max.ms"
	compare := both(t, nil)
	for _, configs := range []map[string]string{
		{difference: "10800000"}, {difference: forever}, {difference: "-1"},
		{difference: "10800000", before: "18000000", after: "3600000"},
		{difference: "10800000", before: forever, after: forever},
		{difference: "0", "message.timestamp.type": "LogAppendTime"},
	} {
		compare(fmt.Sprint(configs), func(c *bt.Conn, _ bt.Topic) (text string) {
			topic := bt.Topic{Name: bt.FreshName("diff")}
			if code := create(c, topic.Name, configs); code != bt.ErrNone {
				return fmt.Sprint("error ", code)
			}
			bt.Eventually(t, "the leader answers", func() bool { return c.ListOffset(topic, 0, -1).ErrorCode == bt.ErrNone })
			for _, hours := range []int64{-4, -2, 0, 2, 4} {
				batch := bt.NewBatch(bt.Values(bt.Now()+hours*hour, "v")...)
				text += fmt.Sprint(c.ProduceParts(9, 1, topic, bt.Part{Records: batch.Encode()})[0].ErrorCode, " ")
			}
			return text + fmt.Sprint(c.ProduceParts(0, 1, topic, bt.Part{Records: bt.MessageSet(bt.Messages(0, 0, "v")...)})[0].ErrorCode)
		})
	}

	for _, version := range []string{"0.8.2", "0.10.2.1", "0.11.0-IV2", "1.0", "2.8.1", "2.8-IV1", "3.9-IV0", "0.10", "2", "5.0", "new", ""} {
		compare("format "+version, func(c *bt.Conn, _ bt.Topic) string {
			return fmt.Sprint(create(c, bt.FreshName("diff"), map[string]string{"message.format.version": version}))
		})
	}

	for _, configs := range []map[string]string{{"message.downconversion.enable": "false"}, {"message.format.version": "0.9.0"}} {
		compare := both(t, configs)
		for version := range int16(4) {
			for _, from := range []bt.FetchFrom{{}, {Offset: 9}, {Partition: 1}, {Partition: 2}} {
				compare(fmt.Sprintf("%v: v%d %+v", configs, version, from), func(c *bt.Conn, topic bt.Topic) string {
					return readOld(c, version, topic, from)
				})
			}
		}
		compare(fmt.Sprint(configs), func(c *bt.Conn, topic bt.Topic) string { return fmt.Sprint(c.Records(topic, 0, 0)) })
	}
}

func create(c *bt.Conn, topic string, configs map[string]string) int16 {
	return c.Request(bt.CreateTopicsRequest(false, bt.NewTopicSpec(topic, 1, configs)), 4).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode
}

func TestDifferentialOldOffsets(t *testing.T) {
	compare := both(t, nil)
	for _, partition := range []int32{0, 1, 2} {
		for _, timestamp := range []int64{-1, -2, bt.Now() + 3600_000} {
			for _, most := range []int32{0, 1, 10} {
				compare(fmt.Sprintf("ListOffsets of %d at %d, up to %d", partition, timestamp, most), func(c *bt.Conn, topic bt.Topic) string {
					req := bt.ListOffsetsRequest(topic, partition, timestamp)
					req.Topics[0].Partitions[0].MaxNumOffsets = most
					return fmt.Sprintf("%+v", c.Request(req, 0))
				})
			}
		}
		for version := range int16(2) {
			compare(fmt.Sprintf("OffsetForLeaderEpoch v%d of %d", version, partition), func(c *bt.Conn, topic bt.Topic) string {
				return fmt.Sprintf("%+v", c.Request(&kmsg.OffsetForLeaderEpochRequest{Topics: []kmsg.OffsetForLeaderEpochRequestTopic{
					{Topic: topic.Name, Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{Partition: partition}}}}}, version))
			})
		}
		for _, generation := range []int32{-1, 5} {
			compare(fmt.Sprintf("OffsetCommit of %d in generation %d", partition, generation), func(c *bt.Conn, topic bt.Topic) (text string) {
				req := &kmsg.OffsetCommitRequest{Group: topic.Name, Generation: generation, Topics: []kmsg.OffsetCommitRequestTopic{{Topic: topic.Name,
					Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: partition, Offset: 3, Timestamp: -1, Metadata: new("m")}}}}}
				bt.Eventually(t, "the coordinator answers", func() bool {
					c.Request(&kmsg.FindCoordinatorRequest{CoordinatorKey: topic.Name}, 0)
					code := c.Request(req, 1).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
					text = fmt.Sprint("error ", code)
					return code < 14 || code > 16
				})
				stored := c.Request(&kmsg.OffsetFetchRequest{Group: topic.Name, Topics: []kmsg.OffsetFetchRequestTopic{
					{Topic: topic.Name, Partitions: []int32{0}}}}, 1).(*kmsg.OffsetFetchResponse).Topics[0].Partitions[0]
				return fmt.Sprint(text, stored.Offset, *stored.Metadata)
			})
		}
	}
}

func TestDifferentialOldAdministration(t *testing.T) {
	compare := both(t, map[string]string{"retention.ms": "86400000000000"})
	for version := range int16(2) {
		compare(fmt.Sprint("CreateTopics v", version, " and DeleteTopics v0"), func(c *bt.Conn, topic bt.Topic) (text string) {
			fresh := fmt.Sprint(topic.Name, version)
			for _, spec := range []kmsg.CreateTopicsRequestTopic{bt.NewTopicSpec(fresh, 1, nil), bt.NewTopicSpec(fresh, 1, nil),
				bt.NewTopicSpec("a b", 1, nil), bt.NewTopicSpec(fresh+"x", 0, nil), bt.NewTopicSpec(fresh+"x", 1, map[string]string{"no": "1"})} {
				text += fmt.Sprint(c.Request(bt.CreateTopicsRequest(false, spec), version).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode, " ")
			}
			for range 2 {
				resp := c.Request(&kmsg.DeleteTopicsRequest{TopicNames: []string{fresh}, TimeoutMillis: 10_000}, 0).(*kmsg.DeleteTopicsResponse)
				text += fmt.Sprint(*resp.Topics[0].Topic, resp.Topics[0].ErrorCode)
			}
			return text
		})
	}
	compare("DescribeConfigs", func(c *bt.Conn, topic bt.Topic) string {
		resources := c.Request(&kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic.Name, ConfigNames: []string{"retention.ms"}},
			{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "missing"},
		}}, 0).(*kmsg.DescribeConfigsResponse).Resources
		config := resources[0].Configs[0]
		return fmt.Sprint(*config.Value, config.IsDefault, config.ReadOnly, config.IsSensitive, resources[1].ErrorCode)
	})
	compare("log directories", func(c *bt.Conn, topic bt.Topic) string {
		dir := c.Request(&kmsg.DescribeLogDirsRequest{Topics: []kmsg.DescribeLogDirsRequestTopic{{Topic: topic.Name, Partitions: []int32{0}}}},
			0).(*kmsg.DescribeLogDirsResponse).Dirs[0]
		replica := dir.Topics[0].Partitions[0]
		text := fmt.Sprint(dir.ErrorCode, replica.Size > 0, replica.OffsetLag, replica.IsFuture)
		for _, to := range []string{dir.Dir, "/no/such/directory"} {
			text += fmt.Sprintf("%+v", c.Request(&kmsg.AlterReplicaLogDirsRequest{Dirs: []kmsg.AlterReplicaLogDirsRequestDir{
				{Dir: to, Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: topic.Name, Partitions: []int32{0}}}}}}, 0))
		}
		return text
	})
}
