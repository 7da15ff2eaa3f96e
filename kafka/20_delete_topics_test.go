package kafka

import (
	"fmt"
	"strings"
	"testing"

	"millrace/kafka/errcode"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// deleteTopics names topics by name (string) or id, in v6.
func (h *handlerTest) deleteTopics(topics ...kmsg.DeleteTopicsRequestTopic) string {
	h.Helper()
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.Topics = topics
	var b strings.Builder
	for _, t := range ask[*kmsg.DeleteTopicsResponse](h, 6, req).Topics {
		fmt.Fprintf(&b, "%s/%x/%s ", textOf(t.Topic), t.TopicID[:1], errcode.Name(t.ErrorCode))
		equal(h, "message", t.ErrorMessage == nil, t.ErrorCode == errcode.None)
	}
	return strings.TrimSpace(b.String())
}

func byName(name string) kmsg.DeleteTopicsRequestTopic {
	return kmsg.DeleteTopicsRequestTopic{Topic: &name}
}

func byID(id [16]byte) kmsg.DeleteTopicsRequestTopic {
	return kmsg.DeleteTopicsRequestTopic{TopicID: id}
}

func TestI13DeleteTopics(t *testing.T) {
	h := newHandlerTest(t)
	a, b, c := h.create("a", 1), h.create("b", 1), h.create("c", 1)
	both := byName("c")
	both.TopicID = c
	hex := func(id [16]byte) string { return fmt.Sprintf("%x", id[:1]) }
	equal(h, "good", h.deleteTopics(byName("a"), byID(b)), "a/"+hex(a)+"/0 b/"+hex(b)+"/0")
	equal(h, "unknown", h.deleteTopics(byName("a"), byID(b)), "a/00/UNKNOWN_TOPIC_OR_PARTITION (null)/"+hex(b)+"/UNKNOWN_TOPIC_ID")
	equal(h, "both, neither", h.deleteTopics(both, byID([16]byte{})), "c/"+hex(c)+"/INVALID_REQUEST (null)/00/INVALID_REQUEST")
	equal(h, "name twice", h.deleteTopics(byName("c"), byName("c")), "c/"+hex(c)+"/INVALID_REQUEST")
	equal(h, "id twice", h.deleteTopics(byID(c), byID(c)), "(null)/"+hex(c)+"/INVALID_REQUEST")
	equal(h, "name and id", h.deleteTopics(byName("c"), byID(c)), "c/"+hex(c)+"/INVALID_REQUEST (null)/"+hex(c)+"/INVALID_REQUEST")
	equal(h, "topics", h.s.node.Image().TopicCount(), 1)
	equal(h, "made anew with another id", h.create("a", 1) != a, true)
	for v := int16(1); v <= 5; v++ {
		req := kmsg.NewPtrDeleteTopicsRequest()
		req.TopicNames = []string{"a", "gone", "a b"}
		resp := ask[*kmsg.DeleteTopicsResponse](h, v, req)
		equal(h, "answers", len(resp.Topics), 3)
		equal(h, "a", resp.Topics[0].ErrorCode, errcode.None)
		equal(h, "gone", resp.Topics[1].ErrorCode, errcode.UnknownTopicOrPartition)
		equal(h, "a b", resp.Topics[2].ErrorCode, errcode.UnknownTopicOrPartition)
		h.create("a", 1)
	}
}

func TestI18DeleteTopicsSwitchedOff(t *testing.T) {
	h := newHandlerTest(t, "delete.topic.enable", "false")
	h.create("a", 1)
	equal(h, "v6", strings.HasSuffix(h.deleteTopics(byName("a")), "/TOPIC_DELETION_DISABLED"), true)
	equal(h, "a missing topic", h.deleteTopics(byName("b")), "b/00/TOPIC_DELETION_DISABLED")
	equal(h, "topics", h.s.node.Image().TopicCount(), 1)
}
