package cli

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/engine/footprint"
	"millrace/internal/escape"
	"millrace/kafka/adminapi"
)

// askLeaders builds a DescribeLogDirs request with the given tagged field for each leader of the wanted partitions.
func askLeaders(topics []topicDescription, tag uint32, wanted func(partitionDescription) bool) map[int32]*kmsg.DescribeLogDirsRequest {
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
				requests[leader].UnknownTags.Set(tag, nil)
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

// readFootprints asks the leaders for size estimates of their partitions. Brokers other than millrace return none.
func readFootprints(ctx context.Context, s *remote.Session, topics []topicDescription) map[topicPartition]footprint.Size {
	requests := askLeaders(topics, adminapi.FootprintTag, func(p partitionDescription) bool { return p.EndOffset > p.StartOffset })
	sizes := map[topicPartition]footprint.Size{}
	eachLogDirPartition(ctx, s, requests, func(tp topicPartition, p *kmsg.DescribeLogDirsResponseDirTopicPartition) {
		if size := adminapi.Footprint(p); size.Bytes > 0 {
			sizes[tp] = size
		}
	})
	return sizes
}

func addTopicSizes(ctx context.Context, s *remote.Session, topics []topicDescription) {
	sizes := readFootprints(ctx, s, topics)
	for i := range topics {
		t := &topics[i]
		for _, p := range t.Partitions {
			t.Size = t.Size.Plus(sizes[topicPartition{t.Topic, p.Partition}])
		}
	}
}

// addContentBytes estimates each replica's uncompressed size from the leader's compression ratio, since all replicas hold the
// same appends.
func addContentBytes(ctx context.Context, s *remote.Session, topics []topicDescription, rows []shardRow) {
	sizes := readFootprints(ctx, s, topics)
	for i, r := range rows {
		rows[i].ContentBytes = -1
		if size, ok := sizes[topicPartition{r.Topic, r.Partition}]; ok && r.Bytes >= 0 {
			rows[i].ContentBytes = int64(float64(r.Bytes) * float64(size.Content) / float64(size.Bytes))
		}
	}
}

// printTopicSize prints a topic's compression ratio. It prints nothing for a topic that is not compressed.
func printTopicSize(a *base.App, t *topicDescription) error {
	s := t.Size
	if s.Content <= s.Bytes {
		return nil
	}
	_, err := escape.Fprintf(a.Out, "  %d bytes on disk, for about %d bytes of uncompressed records\n", s.Bytes, s.Content)
	return err
}
