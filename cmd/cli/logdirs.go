package cli

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/remote"
	"millrace/kafka/adminapi"
)

// askLeaders builds a DescribeLogDirs request for reports on tiered storage, for each leader of the wanted partitions.
func askLeaders(topics []topicDescription, wanted func(partitionDescription) bool) map[int32]*kmsg.DescribeLogDirsRequest {
	requests := map[int32]*kmsg.DescribeLogDirsRequest{}
	for _, t := range topics {
		led := map[int32][]int32{}
		for _, p := range t.Partitions {
			if p.Leader >= 0 && wanted(p) {
				led[p.Leader] = append(led[p.Leader], p.Partition)
			}
		}
		for leader, partitions := range led {
			if requests[leader] == nil {
				requests[leader] = kmsg.NewPtrDescribeLogDirsRequest()
				requests[leader].UnknownTags.Set(adminapi.TierTag, nil)
			}
			topic := kmsg.DescribeLogDirsRequestTopic{Topic: t.Topic, Partitions: partitions}
			requests[leader].Topics = append(requests[leader].Topics, topic)
		}
	}
	return requests
}

// eachLogDirPartition sends the requests and visits the partitions in the responses. It skips brokers that fail or refuse.
func eachLogDirPartition(ctx context.Context, s *remote.Session, requests map[int32]*kmsg.DescribeLogDirsRequest,
	visit func(topicPartition, *kmsg.DescribeLogDirsResponseDirTopicPartition)) {
	remote.RequestEach(ctx, s, requests, func(_ int32, resp kmsg.Response, err error) {
		if err != nil {
			return
		}
		for _, dir := range resp.(*kmsg.DescribeLogDirsResponse).Dirs {
			for _, t := range dir.Topics {
				for _, p := range t.Partitions {
					visit(topicPartition{t.Topic, p.Partition}, &p)
				}
			}
		}
	})
}
