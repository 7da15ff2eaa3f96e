package adminapi

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/meta/cluster"
)

// UnpinTag is a private tagged field of ElectLeaders, which then elects nothing. In the request it holds the name of a topic whose
// pins are to be lifted. In the response it holds the message of the error, and is empty after a success.
const UnpinTag = 0x4D4E

// pins returns the pinned partitions by topic.
func pins(image *cluster.Image) map[string][]int32 {
	byTopic := map[string][]int32{}
	for topic, partitions := range partitionsWhere(image, func(p *cluster.Partition) bool { return p.Pinned }) {
		byTopic[topic] = partitions
	}
	return byTopic
}

func (s *Service) unpin(r *call.Request, name []byte, resp *kmsg.ElectLeadersResponse) {
	var message *string
	if topic := s.node.Image().TopicByName(name); topic == nil {
		resp.ErrorCode = errcode.UnknownTopicOrPartition
	} else {
		ctx, cancel := r.Deadline(r.Body.(*kmsg.ElectLeadersRequest).TimeoutMillis)
		defer cancel()
		resp.ErrorCode, message = onlyOutcome(s.node.Controller.Operate(ctx, cluster.Unpin{Topic: topic.ID}))
		if r.Session != nil {
			r.Audit(resp.ErrorCode, acl.Cluster, acl.ClusterName, fmt.Sprintf("lift the pins of %s", topic.Name))
		}
	}

	resp.UnknownTags.Set(UnpinTag, nil)
	if message != nil {
		resp.UnknownTags.Set(UnpinTag, []byte(*message))
	}
}
