package kafka

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/errcode"
	"millrace/meta/config"
)

// described lists entries as name=value source [synonyms].
func (h *handlerTest) described(version int16, kind kmsg.ConfigResourceType, name string, keys ...string) string {
	h.Helper()
	r := kmsg.NewDescribeConfigsRequestResource()
	r.ResourceType, r.ResourceName, r.ConfigNames = kind, name, keys
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources, req.IncludeSynonyms = append(req.Resources, r), true
	out := ask[*kmsg.DescribeConfigsResponse](h, version, req).Resources[0]
	if out.ErrorCode != 0 {
		return fmt.Sprint("code ", errcode.Name(out.ErrorCode))
	}
	var b strings.Builder
	for _, c := range out.Configs {
		fmt.Fprintf(&b, "%s=%s %d ", c.Name, textOf(c.Value), c.Source)
		for _, s := range c.ConfigSynonyms {
			fmt.Fprintf(&b, "[%s=%s %d]", s.Name, textOf(s.Value), s.Source)
		}
		b.WriteString("\n")
	}
	return b.String()
}

func TestI11DescribeConfigs(t *testing.T) {
	h := newHandlerTest(t, "num.partitions", "1")
	h.create("a", 1, "retention.ms", "5000")
	lines := func(s string) int { return strings.Count(s, "\n") }
	all := lines(h.described(4, topicKind, "a"))
	equal(h, "null asks for all", all > 25, true)
	equal(h, "an empty list too", lines(h.described(4, topicKind, "a", []string{}...)), all)
	equal(h, "one", h.described(4, topicKind, "a", "retention.ms", "nonsense", "retention.ms"),
		"retention.ms=5000 1 [retention.ms=5000 1]\n")
	equal(h, "default", h.described(1, topicKind, "a", "segment.bytes"), "segment.bytes=1073741824 5 [log.segment.bytes=1073741824 5]\n")
	equal(h, "unknown topic", h.described(4, topicKind, "none"), "code UNKNOWN_TOPIC_OR_PARTITION")
	equal(h, "illegal topic", h.described(4, topicKind, "a b"), "code INVALID_TOPIC_EXCEPTION")
	equal(h, "dynamic defaults", h.described(4, brokerKind, ""), "")
	equal(h, "own broker", lines(h.described(4, brokerKind, "1")) > 30, true)
	equal(h, "other broker", h.described(4, brokerKind, "2"), "code INVALID_REQUEST")
	equal(h, "no broker", h.described(4, brokerKind, "x"), "code INVALID_REQUEST")
	equal(h, "kind 3", h.described(4, 3, "x"), "code INVALID_REQUEST")
}

func TestI11TypesAndDocumentation(t *testing.T) {
	h := newHandlerTest(t)
	h.create("a", 1)
	r := kmsg.NewDescribeConfigsRequestResource()
	r.ResourceType, r.ResourceName, r.ConfigNames = topicKind, "a", []string{"retention.ms"}
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources, req.IncludeDocumentation = append(req.Resources, r), true
	c := ask[*kmsg.DescribeConfigsResponse](h, 4, req).Resources[0].Configs[0]
	equal(h, "type", c.ConfigType, kmsg.ConfigTypeLong)
	equal(h, "documentation", len(textOf(c.Documentation)) > 20, true)
	equal(h, "read-only", c.ReadOnly, false)
	equal(h, "synonyms that were not asked for", len(c.ConfigSynonyms), 0)
	r.ResourceType, r.ResourceName, r.ConfigNames = brokerKind, "1", []string{"node.id"}
	req.Resources[0] = r
	c = ask[*kmsg.DescribeConfigsResponse](h, 4, req).Resources[0].Configs[0]
	equal(h, "read-only", c.ReadOnly, true)
	equal(h, "source", c.Source, kmsg.ConfigSourceStaticBrokerConfig)
}

// Kafka's reassignment tool and its tests take a throttle that is listed for one that is set.
func TestI21ThrottlesAreListedOnlyIfSet(t *testing.T) {
	h := newHandlerTest(t)
	for _, name := range []string{"leader.replication.throttled.rate", "follower.replication.throttled.rate",
		"replica.alter.log.dirs.io.max.bytes.per.second"} {
		listed := func() bool { return strings.Contains(h.described(4, brokerKind, "1"), name) }
		equal(h, "listed at first", listed(), false)
		equal(h, "by name", strings.HasPrefix(h.described(4, brokerKind, "1", name), name+"=9223372036854775807 5"), true)
		equal(h, "set", h.increment(brokerKind, "1", false, configOp{name, 0, "123"}), 0)
		equal(h, "listed when set", listed(), true)
		equal(h, "delete", h.increment(brokerKind, "1", false, configOp{name, 1, "NULL"}), 0)
		equal(h, "listed afterwards", listed(), false)
	}
}

func TestI22BrokerIDIsTheNodeID(t *testing.T) {
	h := newHandlerTest(t)
	equal(h, "broker.id", h.described(4, brokerKind, "1", "broker.id"), "broker.id=1 4 [broker.id=1 4]\n")
}

func TestI23InternalSegmentBytes(t *testing.T) {
	h, name := newHandlerTest(t), config.InternalSegmentBytes
	f := func(topic string, segmentBytes int64, configs ...string) {
		t.Helper()
		out := h.createTopics(7, false, topicToCreate(topic, 1, 1, configs...))[0]
		echoed := slices.ContainsFunc(out.Configs, func(c kmsg.CreateTopicsResponseTopicConfig) bool { return c.Name == name })
		equal(h, "echoed", echoed, len(configs) > 0)
		equal(h, "described", strings.Contains(h.described(4, topicKind, topic), name), len(configs) > 0)
		equal(h, "segment bytes", h.s.node.Replica(out.TopicID, 0).Config().SegmentBytes, segmentBytes)
	}
	f("plain", 1<<30)
	f("small", 1000, name, "1000", "segment.bytes", "2000000")
}

func TestI24ConfigsOfKafka3AreListedOnlyIfSet(t *testing.T) {
	h := newHandlerTest(t)
	configs := map[string]string{
		"message.format.version": "0.10.2-IV0", "message.downconversion.enable": "true", "message.timestamp.difference.max.ms": "5",
	}
	for set, value := range configs {
		out := h.createTopics(7, false, topicToCreate(set, 1, 1, set, value))[0]
		for name := range configs {
			echoed := slices.ContainsFunc(out.Configs, func(c kmsg.CreateTopicsResponseTopicConfig) bool { return c.Name == name })
			equal(h, name+" is echoed", echoed, name == set)
			equal(h, name+" is described", strings.Contains(h.described(4, topicKind, set), name+"="), name == set)
		}
	}
}
