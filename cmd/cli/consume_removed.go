package cli

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// passRemoved advances past records that compaction has removed, or that are aborted and filtered out. The client skips their
// batches silently, so if they come last in a partition, no record shows that the end was reached.
func (c *consumption) passRemoved(parent context.Context) {
	if c.traffic.Idle(time.Now().Add(-pollInterval)) < pollInterval { // the next records are in transit and would be fetched twice
		return
	}
	ctx, cancel := c.traffic.WithTimeout(parent, max(c.patience.timeout-c.patience.waited, pollInterval))
	defer cancel()
	defer c.noteWait(time.Now())
	topics, err := kadm.NewClient(c.client).ListTopics(ctx, c.topic)
	if err != nil {
		return // The next poll reports the error.
	}
	topic := topics[c.topic]
	for p, end := range c.ends {
		for at := c.patience.next[p]; at < end; at = c.patience.next[p] {
			next := c.removedUntil(ctx, topic, p, at)
			if next == at {
				break
			}
			c.patience.advance(p, next)
		}
		if c.patience.next[p] >= end {
			delete(c.ends, p)
		}
	}
}

// removedUntil fetches from offset at. If that yields no record, it returns the next offset to fetch; otherwise it returns at.
func (c *consumption) removedUntil(ctx context.Context, topic kadm.TopicDetail, partition int32, at int64) int64 {
	wanted := kmsg.NewFetchRequestTopicPartition()
	wanted.Partition, wanted.FetchOffset, wanted.PartitionMaxBytes = partition, at, 1<<20
	of := kmsg.NewFetchRequestTopic()
	of.Topic, of.TopicID, of.Partitions = topic.Topic, topic.ID, []kmsg.FetchRequestTopicPartition{wanted}
	request := kmsg.NewPtrFetchRequest()
	request.MaxBytes, request.SessionEpoch, request.Topics = 1<<20, -1, []kmsg.FetchRequestTopic{of}
	reading := kgo.ProcessFetchPartitionOpts{KeepControlRecords: true, Offset: at, Topic: topic.Topic, Partition: partition}
	if c.committed {
		request.IsolationLevel, reading.IsolationLevel = 1, kgo.ReadCommitted()
	}
	response, err := c.client.Broker(int(topic.Partitions[partition].Leader)).Request(ctx, request)
	if err != nil {
		return at
	}
	for _, t := range response.(*kmsg.FetchResponse).Topics {
		for _, p := range t.Partitions {
			fetched, next := kgo.ProcessFetchPartition(reading, &p, kgo.DefaultDecompressor(), nil)
			if fetched.Err == nil && len(fetched.Records) == 0 {
				return max(at, next)
			}
		}
	}
	return at
}
