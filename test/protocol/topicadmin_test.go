package protocol

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// create sends one CreateTopics and returns the answer to its first topic.
func create(c *bt.Conn, version int16, validateOnly bool, topics ...kmsg.CreateTopicsRequestTopic) kmsg.CreateTopicsResponseTopic {
	return c.Request(bt.CreateTopicsRequest(validateOnly, topics...), version).(*kmsg.CreateTopicsResponse).Topics[0]
}

func TestI01ValidateOnly(t *testing.T) {
	b, c := start(t)
	name := bt.FreshName("i01")
	for version := int16(2); version <= c.Versions()[19][1]; version++ {
		rt := create(c, version, true, bt.NewTopicSpec(name, 3, map[string]string{"retention.ms": "5000"}))
		bt.Want(t, "new", rt.ErrorCode, bt.ErrNone)
		if version >= 5 {
			bt.Want(t, "partitions", rt.NumPartitions, 3)
			bt.Want(t, "replication", rt.ReplicationFactor, 1)
			value := ""
			for _, config := range rt.Configs {
				if config.Name == "retention.ms" && config.Value != nil {
					value = *config.Value
				}
			}
			bt.Want(t, "retention.ms", value, "5000")
		}
		bt.Want(t, "created", c.TopicExists(name), false)
		topic := b.NewTopic(t, 1, nil)
		bt.Want(t, "existing", create(c, version, true, bt.NewTopicSpec(topic.Name, 1, nil)).ErrorCode, bt.ErrTopicExists)
		bt.Want(t, "bad config",
			create(c, version, true, bt.NewTopicSpec(name, 1, map[string]string{"retention.ms": "abc"})).ErrorCode, bt.ErrInvalidConfig)
	}
}

func TestI02CountsAndAssignments(t *testing.T) {
	_, c := start(t)
	node := c.Request(bt.MetadataRequest(), 9).(*kmsg.MetadataResponse).Brokers[0].NodeID
	f := func(what string, partitions int32, replication int16, code int16, assigned ...[]int32) {
		t.Helper()
		spec := bt.NewTopicSpec(bt.FreshName("i02"), partitions, nil)
		spec.ReplicationFactor = replication
		for i, replicas := range assigned {
			ra := kmsg.NewCreateTopicsRequestTopicReplicaAssignment()
			ra.Partition, ra.Replicas = int32(i), replicas
			if strings.Contains(what, "gap") {
				ra.Partition *= 2
			}
			spec.ReplicaAssignment = append(spec.ReplicaAssignment, ra)
		}
		rt := create(c, 7, true, spec)
		bt.Want(t, what, rt.ErrorCode, code)
		if code != bt.ErrNone && (rt.ErrorMessage == nil || *rt.ErrorMessage == "") {
			t.Errorf("%s: no message", what)
		}
	}
	f("defaults", -1, -1, bt.ErrNone)
	f("no partitions", 0, 1, bt.ErrInvalidPartitions)
	f("-2 partitions", -2, 1, bt.ErrInvalidPartitions)
	f("replication 0", 1, 0, bt.ErrInvalidReplication)
	f("replication 3 of 1", 1, 3, bt.ErrInvalidReplication)
	f("assignment and counts", 1, 1, bt.ErrInvalidRequest, []int32{node})
	f("assignment", -1, -1, bt.ErrNone, []int32{node}, []int32{node})
	f("assignment with a gap", -1, -1, bt.ErrInvalidAssignment, []int32{node}, []int32{node})
	f("assignment to an unknown broker", -1, -1, bt.ErrInvalidAssignment, []int32{node + 99})
	f("assignment twice to one broker", -1, -1, bt.ErrInvalidAssignment, []int32{node, node})
	f("assignment to nobody", -1, -1, bt.ErrInvalidAssignment, []int32{})
}

func TestI03ExistenceWins(t *testing.T) {
	b, c := start(t)
	spec := bt.NewTopicSpec(b.NewTopic(t, 1, nil).Name, 1, nil)
	spec.ReplicationFactor = 99
	bt.Want(t, "existing name with replication 99", create(c, 7, false, spec).ErrorCode, bt.ErrTopicExists)
}

func TestI04CollidingNames(t *testing.T) {
	_, c := start(t)
	base := bt.FreshName("i04")
	bt.Want(t, "a.b", create(c, 7, false, bt.NewTopicSpec(base+".x", 1, nil)).ErrorCode, bt.ErrNone)
	bt.Want(t, "a_b", create(c, 7, false, bt.NewTopicSpec(base+"_x", 1, nil)).ErrorCode, bt.ErrInvalidTopic)
	both := c.Request(bt.CreateTopicsRequest(false, bt.NewTopicSpec(base+".y", 1, nil), bt.NewTopicSpec(base+"_y", 1, nil)), 7)
	for _, rt := range both.(*kmsg.CreateTopicsResponse).Topics {
		bt.Want(t, "both in one request: "+rt.Topic, rt.ErrorCode, bt.ErrNone)
	}
	bt.Want(t, "lower", create(c, 7, false, bt.NewTopicSpec(base+"case", 1, nil)).ErrorCode, bt.ErrNone)
	bt.Want(t, "upper", create(c, 7, false, bt.NewTopicSpec(base+"CASE", 1, nil)).ErrorCode, bt.ErrNone)
	for _, name := range []string{base + "case", base + "CASE", base + ".y", base + "_y"} {
		c.MustProduce(bt.Topic{Name: name}, 0, bt.BatchOf(name))
	}
	for _, name := range []string{base + "case", base + "CASE", base + ".y", base + "_y"} {
		records := c.Records(bt.Topic{Name: name}, 0, 0)
		if len(records) != 1 || string(records[0].Value) != name {
			t.Errorf("%s holds %+v", name, records)
		}
	}
}

func TestI05SameNameTwice(t *testing.T) {
	_, c := start(t)
	twice, once := bt.FreshName("twice"), bt.FreshName("once")
	resp := c.Request(bt.CreateTopicsRequest(false, bt.NewTopicSpec(twice, 1, nil),
		bt.NewTopicSpec(once, 1, nil), bt.NewTopicSpec(twice, 1, nil)), 7).(*kmsg.CreateTopicsResponse)
	bt.Want(t, "answers", len(resp.Topics), 2)
	for _, rt := range resp.Topics {
		code := int16(bt.ErrNone)
		if rt.Topic == twice {
			code = bt.ErrInvalidRequest
		}
		bt.Want(t, rt.Topic, rt.ErrorCode, code)
	}
	bt.Want(t, "the doubled one exists", c.TopicExists(twice), false)
	bt.Want(t, "the other one exists", c.TopicExists(once), true)
}

func TestI06TopicConfigs(t *testing.T) {
	_, c := start(t)
	f := func(key string, value *string, code int16) {
		t.Helper()
		spec := bt.NewTopicSpec(bt.FreshName("i06"), 1, nil)
		rc := kmsg.NewCreateTopicsRequestTopicConfig()
		rc.Name, rc.Value = key, value
		spec.Configs = append(spec.Configs, rc)
		rt := create(c, 7, true, spec)
		bt.Want(t, fmt.Sprintf("%s=%v", key, value), rt.ErrorCode, code)
		if code != bt.ErrNone && (rt.ErrorMessage == nil || *rt.ErrorMessage == "") {
			t.Errorf("%s: no message", key)
		}
	}
	s := kmsg.StringPtr
	f("no.such.key", s("1"), bt.ErrInvalidConfig)
	f("retention.ms", s("abc"), bt.ErrInvalidConfig)
	f("retention.ms", s("-2"), bt.ErrInvalidConfig)
	f("retention.ms", nil, bt.ErrInvalidConfig)
	f("cleanup.policy", s("foo"), bt.ErrInvalidConfig)
	f("segment.ms", s("0"), bt.ErrInvalidConfig)
	f("segment.bytes", s("100"), bt.ErrInvalidConfig)
	f("compression.type", s("rar"), bt.ErrInvalidConfig)
	f("message.timestamp.type", s("Never"), bt.ErrInvalidConfig)
	f("retention.ms", s("-1"), bt.ErrNone)
	f("cleanup.policy", s(""), bt.ErrNone)
	f("cleanup.policy", s("delete"), bt.ErrNone)
	f("cleanup.policy", s("compact"), bt.ErrNone)
	f("cleanup.policy", s("compact,delete"), bt.ErrNone)
	topic := bt.FreshName("i06")
	create(c, 7, false, bt.NewTopicSpec(topic, 1, nil))
	bt.Want(t, "null in an incremental set", c.AlterTopic(topic, bt.Change("retention.ms", 0, nil)), bt.ErrInvalidRequest)
}

func TestI07CreatePartitions(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 3, nil)
	f := func(what, name string, count int32, validateOnly bool, code int16, assigned ...[]int32) {
		t.Helper()
		for version := int16(0); version <= c.Versions()[37][1]; version++ {
			req := kmsg.NewPtrCreatePartitionsRequest()
			rt := kmsg.NewCreatePartitionsRequestTopic()
			rt.Topic, rt.Count = name, count
			for _, replicas := range assigned {
				rt.Assignment = append(rt.Assignment, kmsg.CreatePartitionsRequestTopicAssignment{Replicas: replicas})
			}
			req.Topics, req.TimeoutMillis, req.ValidateOnly = append(req.Topics, rt), 10_000, validateOnly
			resp := c.Request(req, version).(*kmsg.CreatePartitionsResponse)
			bt.Want(t, "answers", len(resp.Topics), 1)
			bt.Want(t, "name", resp.Topics[0].Topic, name)
			bt.Want(t, fmt.Sprintf("v%d %s", version, what), resp.Topics[0].ErrorCode, code)
			if code == bt.ErrNone && !validateOnly {
				return // done once
			}
		}
	}
	partitions := func() int {
		return len(c.Request(bt.MetadataRequest(topic.Name), 9).(*kmsg.MetadataResponse).Topics[0].Partitions)
	}
	f("less", topic.Name, 2, false, bt.ErrInvalidPartitions)
	f("equal", topic.Name, 3, false, bt.ErrInvalidPartitions)
	f("unknown", bt.FreshName("missing"), 5, false, bt.ErrUnknownTopicOrPartition)
	f("assignment of one for two", topic.Name, 5, false, bt.ErrInvalidAssignment, []int32{1})
	f("validate only", topic.Name, 5, true, bt.ErrNone)
	bt.Want(t, "partitions", partitions(), 3)
	f("more", topic.Name, 5, false, bt.ErrNone)
	bt.Eventually(t, "five partitions", func() bool { return partitions() == 5 })
	bt.Eventually(t, "the new one takes records", func() bool {
		return c.Produce(topic, 4, bt.BatchOf("v").Encode()).ErrorCode == bt.ErrNone
	})
}

func TestI08DeleteRecords(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	c.MustProduce(topic, 0, bt.BatchOf("a", "b", "c", "d", "e"))
	f := func(offset int64, code int16, low int64) {
		t.Helper()
		p := c.Request(bt.DeleteRecordsRequest(topic, 0, offset), 2).(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0]
		bt.Want(t, fmt.Sprint("offset ", offset), p.ErrorCode, code)
		bt.Want(t, fmt.Sprint("offset ", offset, ": low watermark"), p.LowWatermark, low)
	}
	f(2, bt.ErrNone, 2)
	f(2, bt.ErrNone, 2)
	f(1, bt.ErrNone, 2)
	f(6, bt.ErrOffsetOutOfRange, -1)
	f(-2, bt.ErrOffsetOutOfRange, -1)
	bt.Want(t, "earliest", c.LogStart(topic, 0), 2)
	bt.Want(t, "fetch below it", c.Fetch(topic, 0, 1).ErrorCode, bt.ErrOffsetOutOfRange)
	f(-1, bt.ErrNone, 5)
	bt.Want(t, "earliest", c.LogStart(topic, 0), 5)
	bt.Want(t, "next", c.MustProduce(topic, 0, bt.BatchOf("f")), 5)
	p := c.Request(bt.DeleteRecordsRequest(topic, 9, 0), 2).(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0]
	bt.Want(t, "unknown partition", p.ErrorCode, bt.ErrUnknownTopicOrPartition)
	for policy, code := range map[string]int16{"": bt.ErrNone, "delete": bt.ErrNone,
		"compact,delete": bt.ErrNone, "compact": bt.ErrPolicyViolation} {
		topic := b.NewTopic(t, 1, map[string]string{"cleanup.policy": policy})
		p := c.Request(bt.DeleteRecordsRequest(topic, 0, 0), 2).(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0]
		bt.Want(t, "policy "+policy, p.ErrorCode, code)
	}
}

func TestI08DeletedRecordsStayDeleted(t *testing.T) {
	b := bt.Start(t, nil)
	b.SkipOnKafka(t, "it forgets the log start when it is killed within seconds")
	topic := b.NewTopic(t, 1, nil)
	c := bt.Dial(t, b.Addr)
	c.MustProduce(topic, 0, bt.BatchOf("a", "b", "c", "d", "e"))
	for i, end := range []func(){func() { b.Kill(t) }, func() { b.Stop(t) }} {
		start := int64(2 + i)
		c.Request(bt.DeleteRecordsRequest(topic, 0, start), 2)
		end()
		b.Restart(t)
		c = bt.Dial(t, b.Addr)
		bt.Want(t, "earliest", c.LogStart(topic, 0), start)
		bt.Want(t, "below it", c.Fetch(topic, 0, start-1).ErrorCode, bt.ErrOffsetOutOfRange)
		bt.Want(t, "records", len(c.Records(topic, 0, start)), int(5-start))
	}
	c.Request(bt.DeleteRecordsRequest(topic, 0, -1), 2)
	b.Kill(t)
	b.Restart(t)
	c = bt.Dial(t, b.Addr)
	bt.Want(t, "emptied: earliest", c.LogStart(topic, 0), 5)
	bt.Want(t, "emptied: next", c.MustProduce(topic, 0, bt.BatchOf("f")), 5)
}

func TestI09IncrementalAlterConfigs(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	s := kmsg.StringPtr
	bt.Want(t, "set", c.AlterTopic(topic.Name, bt.Change("retention.ms", 0, s("1000"))), bt.ErrNone)
	bt.Eventually(t, "it applies", func() bool { return *c.TopicConfig(t, topic.Name, "retention.ms").Value == "1000" })
	bt.Want(t, "append to what is no list", c.AlterTopic(topic.Name, bt.Change("retention.ms", 2, s("1"))), bt.ErrInvalidConfig)
	bt.Want(t, "one bad of three", c.AlterTopic(topic.Name, bt.Change("segment.ms", 0, s("5000")),
		bt.Change("retention.ms", 0, s("abc")), bt.Change("flush.ms", 0, s("5000"))), bt.ErrInvalidConfig)
	bt.Want(t, "none of them is applied", *c.TopicConfig(t, topic.Name, "segment.ms").Value, "604800000")
	bt.Want(t, "unknown topic", c.AlterTopic(bt.FreshName("missing"), bt.Change("retention.ms", 0, s("1"))), bt.ErrUnknownTopicOrPartition)
	validate := bt.AlterTopicRequest(topic.Name, bt.Change("retention.ms", 0, s("77")))
	validate.ValidateOnly = true
	bt.Want(t, "validate only", c.Request(validate, 1).(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode, bt.ErrNone)
	bt.Want(t, "it changes nothing", *c.TopicConfig(t, topic.Name, "retention.ms").Value, "1000")
	twice := bt.AlterTopicRequest(topic.Name, bt.Change("retention.ms", 0, s("5")))
	twice.Resources = append(twice.Resources, bt.AlterTopicRequest(topic.Name, bt.Change("segment.ms", 0, s("6"))).Resources...)
	for _, r := range c.Request(twice, 1).(*kmsg.IncrementalAlterConfigsResponse).Resources {
		bt.Want(t, "same resource twice", r.ErrorCode, bt.ErrInvalidRequest)
	}
	bt.Want(t, "delete", c.AlterTopic(topic.Name, bt.Change("retention.ms", 1, nil)), bt.ErrNone)
	bt.Eventually(t, "the default is back", func() bool { return *c.TopicConfig(t, topic.Name, "retention.ms").Value == "604800000" })
	bt.Want(t, "append to a list", c.AlterTopic(topic.Name, bt.Change("cleanup.policy", 2, s("delete"))), bt.ErrNone)
	bt.Want(t, "subtract from a list", c.AlterTopic(topic.Name, bt.Change("cleanup.policy", 3, s("compact"))), bt.ErrNone)
	bt.Want(t, "cleanup.policy", *c.TopicConfig(t, topic.Name, "cleanup.policy").Value, "delete")
}

func TestI10AlterConfigsReplacesAll(t *testing.T) {
	b, c := start(t)
	for version := int16(0); version <= c.Versions()[33][1]; version++ {
		topic := b.NewTopic(t, 1, map[string]string{"retention.ms": "1000", "segment.ms": "2000"})
		req := kmsg.NewPtrAlterConfigsRequest()
		resource := kmsg.NewAlterConfigsRequestResource()
		resource.ResourceType, resource.ResourceName = kmsg.ConfigResourceTypeTopic, topic.Name
		rc := kmsg.NewAlterConfigsRequestResourceConfig()
		rc.Name, rc.Value = "retention.ms", kmsg.StringPtr("3000")
		resource.Configs = append(resource.Configs, rc)
		req.Resources = append(req.Resources, resource)
		bt.Want(t, "error", c.Request(req, version).(*kmsg.AlterConfigsResponse).Resources[0].ErrorCode, bt.ErrNone)
		bt.Eventually(t, "it applies", func() bool { return *c.TopicConfig(t, topic.Name, "retention.ms").Value == "3000" })
		bt.Want(t, "the other is reset", *c.TopicConfig(t, topic.Name, "segment.ms").Value, "604800000")
	}
}

// TestI10ManyFaults checks that the message for thousands of errors fits the versions whose strings are limited to 32,767
// bytes.
func TestI10ManyFaults(t *testing.T) {
	b, c := start(t)
	b.SkipOnKafka(t, "it tells of the first fault alone")
	topic := b.NewTopic(t, 1, nil)
	req := kmsg.NewPtrAlterConfigsRequest()
	resource := kmsg.NewAlterConfigsRequestResource()
	resource.ResourceType, resource.ResourceName = kmsg.ConfigResourceTypeTopic, topic.Name
	for i := range 5000 {
		rc := kmsg.NewAlterConfigsRequestResourceConfig()
		rc.Name, rc.Value = fmt.Sprint("no.such.config.", i), kmsg.StringPtr("1")
		resource.Configs = append(resource.Configs, rc)
	}
	long := kmsg.NewAlterConfigsRequestResourceConfig()
	long.Name, long.Value = "retention.ms", kmsg.StringPtr(strings.Repeat("\x01", 32767))
	resource.Configs = append(resource.Configs, long)
	req.Resources = append(req.Resources, resource)
	for version := int16(0); version <= c.Versions()[33][1]; version++ {
		out := c.Request(req, version).(*kmsg.AlterConfigsResponse).Resources
		bt.Want(t, "answers", len(out), 1)
		bt.Want(t, "error", out[0].ErrorCode, bt.ErrInvalidConfig)
		bt.Want(t, "resource", out[0].ResourceName, topic.Name)
	}
	c.Alive()
}

func TestI11DescribeConfigs(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, map[string]string{"retention.ms": "1000"})
	all := c.DescribeConfigs(kmsg.ConfigResourceTypeTopic, topic.Name, nil)
	bt.Want(t, "all", all.ErrorCode, bt.ErrNone)
	if len(all.Configs) < 20 {
		t.Errorf("only %d topic configs", len(all.Configs))
	}
	bt.Want(t, "an empty list is all",
		len(c.DescribeConfigs(kmsg.ConfigResourceTypeTopic, topic.Name, []string{}).Configs), len(all.Configs))
	set := c.TopicConfig(t, topic.Name, "retention.ms")
	bt.Want(t, "value", *set.Value, "1000")
	bt.Want(t, "source of a set value", int8(set.Source), 1)
	bt.Want(t, "read only", set.ReadOnly, false)
	bt.Want(t, "sensitive", set.IsSensitive, false)
	if len(set.ConfigSynonyms) == 0 || set.ConfigSynonyms[0].Name != "retention.ms" || int8(set.ConfigSynonyms[0].Source) != 1 {
		t.Errorf("synonyms %+v, want the topic's own first", set.ConfigSynonyms)
	}
	unset := c.TopicConfig(t, topic.Name, "segment.ms")
	bt.Want(t, "source of a default", int8(unset.Source), 5)
	bt.Want(t, "default", *unset.Value, "604800000")
	bt.Want(t, "unknown topic", c.DescribeConfigs(kmsg.ConfigResourceTypeTopic, bt.FreshName("missing"), nil).ErrorCode,
		bt.ErrUnknownTopicOrPartition)
	bt.Want(t, "no such key", len(c.DescribeConfigs(kmsg.ConfigResourceTypeTopic, topic.Name, []string{"no.such.key"}).Configs), 0)

	node := c.Request(bt.MetadataRequest(), 9).(*kmsg.MetadataResponse).Brokers[0].NodeID
	own := c.DescribeConfigs(kmsg.ConfigResourceTypeBroker, fmt.Sprint(node), nil)
	bt.Want(t, "own broker", own.ErrorCode, bt.ErrNone)
	if len(own.Configs) < 20 {
		t.Errorf("only %d broker configs", len(own.Configs))
	}
	bt.Want(t, "dynamic defaults", c.DescribeConfigs(kmsg.ConfigResourceTypeBroker, "", nil).ErrorCode, bt.ErrNone)
	bt.Want(t, "another broker", c.DescribeConfigs(kmsg.ConfigResourceTypeBroker, fmt.Sprint(node+55), nil).ErrorCode, bt.ErrInvalidRequest)
	for _, config := range own.Configs {
		if config.IsSensitive && config.Value != nil {
			t.Errorf("sensitive %s has a value", config.Name)
		}
	}
}

func TestI12ClusterAndLogDirs(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 2, nil)
	c.MustProduce(topic, 0, bt.BatchOf(strings.Repeat("x", 10_000)))
	versions := c.Versions()
	if span, ok := versions[60]; ok {
		for version := span[0]; version <= span[1]; version++ {
			resp := c.Request(kmsg.NewPtrDescribeClusterRequest(), version).(*kmsg.DescribeClusterResponse)
			bt.Want(t, "cluster", resp.ErrorCode, bt.ErrNone)
			bt.Want(t, "brokers", len(resp.Brokers), 1)
			if resp.ClusterID == "" || resp.ControllerID != resp.Brokers[0].NodeID {
				t.Errorf("cluster %q, controller %d of %+v", resp.ClusterID, resp.ControllerID, resp.Brokers)
			}
		}
	}
	if span, ok := versions[35]; ok {
		for version := span[0]; version <= span[1]; version++ {
			resp := c.Request(bt.Minimal(35, version, topic), version).(*kmsg.DescribeLogDirsResponse)
			bt.Want(t, "directories", len(resp.Dirs), 1)
			bt.Want(t, "topics", len(resp.Dirs[0].Topics), 1)
			p := resp.Dirs[0].Topics[0].Partitions
			bt.Want(t, "partitions", len(p), 1)
			if p[0].Size < 10_000 {
				t.Errorf("size %d, want at least 10,000", p[0].Size)
			}
			if version >= 4 && (resp.Dirs[0].TotalBytes <= 0 || resp.Dirs[0].UsableBytes <= 0) {
				t.Errorf("volume %d of %d bytes usable", resp.Dirs[0].UsableBytes, resp.Dirs[0].TotalBytes)
			}
		}
	}
}

func TestI13DeleteTopics(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 2, nil)
	c.MustProduce(topic, 0, bt.BatchOf("old"))
	bt.Want(t, "by name", c.Request(bt.DeleteTopicsRequest(topic.Name), 5).(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode, bt.ErrNone)
	again := b.CreateTopic(t, topic.Name, 2, nil)
	if again.ID == topic.ID {
		t.Error("the topic id did not change")
	}
	bt.Want(t, "log end of the new topic", c.LogEnd(again, 0), 0)
	bt.Want(t, "bytes of the new topic", len(c.Fetch(again, 0, 0).RecordBatches), 0)
	c.MustProduce(again, 0, bt.BatchOf("new"))
	bt.Want(t, "first record", string(c.Records(again, 0, 0)[0].Value), "new")

	v6 := func(topics ...kmsg.DeleteTopicsRequestTopic) []kmsg.DeleteTopicsResponseTopic {
		req := kmsg.NewPtrDeleteTopicsRequest()
		req.Topics, req.TimeoutMillis = topics, 10_000
		return c.Request(req, 6).(*kmsg.DeleteTopicsResponse).Topics
	}
	name := kmsg.StringPtr
	bt.Want(t, "by id", v6(kmsg.DeleteTopicsRequestTopic{TopicID: again.ID})[0].ErrorCode, bt.ErrNone)
	bt.Want(t, "unknown name", v6(kmsg.DeleteTopicsRequestTopic{Topic: name(topic.Name)})[0].ErrorCode, bt.ErrUnknownTopicOrPartition)
	bt.Want(t, "unknown id", v6(kmsg.DeleteTopicsRequestTopic{TopicID: again.ID})[0].ErrorCode, bt.ErrUnknownTopicID)
	third := b.NewTopic(t, 1, nil)
	bt.Want(t, "both", v6(kmsg.DeleteTopicsRequestTopic{Topic: name(third.Name), TopicID: third.ID})[0].ErrorCode, bt.ErrInvalidRequest)
	bt.Want(t, "neither", v6(kmsg.DeleteTopicsRequestTopic{})[0].ErrorCode, bt.ErrInvalidRequest)
	for _, rt := range v6(kmsg.DeleteTopicsRequestTopic{Topic: name(third.Name)}, kmsg.DeleteTopicsRequestTopic{Topic: name(third.Name)}) {
		bt.Want(t, "duplicate", rt.ErrorCode, bt.ErrInvalidRequest)
	}
	bt.Want(t, "still there", c.TopicExists(third.Name), true)
	for version := int16(1); version <= 5; version++ {
		resp := c.Request(bt.DeleteTopicsRequest(topic.Name), version).(*kmsg.DeleteTopicsResponse)
		bt.Want(t, "unknown by name", resp.Topics[0].ErrorCode, bt.ErrUnknownTopicOrPartition)
		bt.Want(t, "its name", *resp.Topics[0].Topic, topic.Name)
	}
}

// TestI14AdminRequestsAreTakenHere checks that the broker names itself as the controller, and accepts the requests that are
// meant for a controller.
func TestI14AdminRequestsAreTakenHere(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	for version := int16(1); version <= 13; version++ {
		resp := c.Request(bt.MetadataRequest(topic.Name), version).(*kmsg.MetadataResponse)
		bt.Want(t, fmt.Sprint("v", version, ": brokers"), len(resp.Brokers), 1)
		bt.Want(t, fmt.Sprint("v", version, ": controller"), resp.ControllerID, resp.Brokers[0].NodeID)
	}
	created := c.Request(bt.Minimal(19, 5, topic), 5).(*kmsg.CreateTopicsResponse)
	bt.Want(t, "an admin request", created.Topics[0].ErrorCode, bt.ErrNone)
}

func TestI15TopicsComeAndGoInParallel(t *testing.T) {
	b := bt.Start(t, nil)
	c := bt.Dial(t, b.Addr)
	c.Alive()
	before := b.OpenFiles(t)
	const workers, rounds = 4, 10
	ids := make(chan [16]byte, workers*rounds)
	done := make(chan struct{})
	for w := range workers {
		own := bt.Dial(t, b.Addr)
		go func() {
			defer func() { done <- struct{}{} }()
			for i := range rounds {
				name := bt.FreshName(fmt.Sprintf("i15-%d-%d", w, i))
				rt, err := call[*kmsg.CreateTopicsResponse](own,
					bt.CreateTopicsRequest(false, bt.NewTopicSpec(name, 5, map[string]string{"file.delete.delay.ms": "100"})), 7)
				if err != nil || rt.Topics[0].ErrorCode != bt.ErrNone {
					t.Errorf("create %s: %v %+v", name, err, rt)
					return
				}
				topic := bt.Topic{Name: name, ID: rt.Topics[0].TopicID}
				ids <- topic.ID
				for p := range int32(5) { // NONE, or 6 where the topic is still being made
					if _, err := call[*kmsg.ProduceResponse](own,
						bt.ProduceRequest(9, -1, topic, bt.Part{Partition: p, Records: bt.BatchOf("v").Encode()}), 9); err != nil {
						t.Errorf("produce to %s: %v", name, err)
					}
				}
				if _, err := call[*kmsg.DeleteTopicsResponse](own, bt.DeleteTopicsRequest(name), 5); err != nil {
					t.Errorf("delete %s: %v", name, err)
				}
			}
		}()
	}
	for range workers {
		<-done
	}
	close(ids)
	seen := map[[16]byte]bool{}
	for id := range ids {
		bt.Want(t, "id was given before", seen[id], false)
		seen[id] = true
	}
	bt.Want(t, "topics", len(seen), workers*rounds)
	bt.Eventually(t, "descriptors are given back", func() bool { return b.OpenFiles(t) <= before+20 })
	if b.DataDir != "" {
		bt.Eventually(t, "directories of topics are gone", func() bool {
			left, err := filepath.Glob(filepath.Join(b.DataDir, "*", "*.msg*"))
			return err == nil && len(left) == 0
		})
	}
	c.Alive()
}

// call is like Request, but returns an error, since other goroutines must not stop a test.
func call[R kmsg.Response](c *bt.Conn, req kmsg.Request, version int16) (resp R, err error) {
	raw, correlation := c.Frame(req, version)
	if err := c.TrySendFrame(raw); err != nil {
		return resp, err
	}
	got, err := c.TryReceive(req, correlation, bt.Patience)
	if err != nil {
		return resp, err
	}
	return got.(R), nil
}

func TestM18CreateTopicsAtItsBounds(t *testing.T) {
	_, c := start(t)
	resp := c.Request(bt.CreateTopicsRequest(true, bt.NewTopicSpec(bt.FreshName("m18"), 100_001, nil)), 7).(*kmsg.CreateTopicsResponse)
	bt.Want(t, "100,001 partitions", resp.Topics[0].ErrorCode, bt.ErrPolicyViolation)
	resp = c.Request(bt.CreateTopicsRequest(true, bt.NewTopicSpec(bt.FreshName("m18"), 1, nil)), 7).(*kmsg.CreateTopicsResponse)
	bt.Want(t, "validate only", resp.Topics[0].ErrorCode, bt.ErrNone)
	if resp.Topics[0].TopicID == ([16]byte{}) {
		t.Error("validate only answers a zero topic id")
	}
}

func TestM19IncrementalAlterConfigsAtItsBounds(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	bt.Want(t, "delete of an unknown key", c.AlterTopic(topic.Name, bt.Change("no.such.key", 1, nil)), bt.ErrNone)
	if code := c.AlterTopic(topic.Name, bt.Change("retention.ms", 9, kmsg.StringPtr("1"))); code == bt.ErrNone ||
		bt.Outside() == "" && code != bt.ErrInvalidRequest {
		t.Errorf("operation 9: got %d, want 42", code)
	}
	bt.Want(t, "the same key twice", c.AlterTopic(topic.Name, bt.Change("retention.ms", 0, kmsg.StringPtr("1")),
		bt.Change("retention.ms", 0, kmsg.StringPtr("2"))), bt.ErrInvalidRequest)
}

func TestM21FirstUseAfterCreate(t *testing.T) {
	b, c := start(t)
	b.SkipOnKafka(t, "it answers 6 for tens of milliseconds after a topic is made")
	for range 20 {
		topic := b.NewTopic(t, 3, nil)
		for p := range int32(3) {
			bt.Want(t, "fetch", c.Fetch(topic, p, 0).ErrorCode, bt.ErrNone)
			bt.Want(t, "produce", c.Produce(topic, p, bt.BatchOf("v").Encode()).ErrorCode, bt.ErrNone)
		}
	}
}

// The broker deletes by ID, so the deletions that come second find an unknown ID. Their clients gave a name.
func TestI13SimultaneousDeletionsByName(t *testing.T) {
	b, _ := start(t)
	conns := make([]*bt.Conn, 8)
	for i := range conns {
		conns[i] = bt.Dial(t, b.Addr)
	}
	for range 10 {
		req, ids := bt.DeleteTopicsRequest(b.NewTopic(t, 1, nil).Name), make([]int32, len(conns))
		for i, c := range conns {
			ids[i] = c.Send(req, 6)
		}
		answers := map[int16]int{}
		for i, c := range conns {
			answers[c.Receive(req, ids[i]).(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode]++
		}
		if answers[0] != 1 || answers[kerr.UnknownTopicOrPartition.Code] != len(conns)-1 {
			t.Fatalf("answers by error code: %v", answers)
		}
	}
}
