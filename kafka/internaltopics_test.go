package kafka

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/errcode"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/node"
)

func TestG35OrdinaryTopicsWithInternalNamesStayOrdinary(t *testing.T) {
	h := newHandlerTest(t)
	n := h.s.node
	for _, name := range []string{node.OffsetsTopic, node.TransactionStateTopic, node.ShareStateTopic} {
		results, err := n.CreateTopics(t.Context(), cluster.CreateTopics{Topics: []cluster.NewTopic{n.NewTopic(name)}}, false)
		equal(h, "error", err, nil)
		equal(h, "writable", n.CheckWritable(results[0].Topic), nil)
		equal(h, "internal", h.metadata(12, metadataOf(false, name)).Topics[0].IsInternal, false)
	}
	equal(h, "dynamic setting", h.replace(kmsg.ConfigResourceTypeBroker, "", config.FillOffsetsTopic, "true") != errcode.None, true)
	static, err := config.ParseBroker(config.Settings{config.FillOffsetsTopic: {Value: "true"}})
	equal(h, "error", err, nil)
	for _, err := range []error{node.CheckOffsetsTopic(n.Image()), node.CheckStaticOffsetsTopic(n.Image(), static)} {
		equal(h, fmt.Sprint(err), strings.Contains(fmt.Sprint(err), "ordinary topic"), true)
	}
}

func TestW61CreatedShareStateTopicIsTheInternalOne(t *testing.T) {
	h := newHandlerTest(t)
	few := &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{topicToCreate(node.ShareStateTopic, 7, 1)}}
	equal(h, "too few partitions", ask[*kmsg.CreateTopicsResponse](h, 7, few).Topics[0].ErrorCode, errcode.InvalidPartitions)
	h.create(node.ShareStateTopic, 9, "segment.bytes", "2000000")
	topic := h.s.node.Image().TopicByName([]byte(node.ShareStateTopic))
	equal(h, "topic", fmt.Sprintln(node.IsInternal(topic), len(topic.Partitions), topic.Configs),
		"true 9 map[cleanup.policy:compact min.compaction.lag.ms:0 segment.bytes:2000000]\n")
}
