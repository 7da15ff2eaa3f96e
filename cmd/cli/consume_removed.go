package cli

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// passRemoved gets on in partitions whose next records compaction has removed. A broker gives batches without records in
// their place, which the client passes without a word: where they end the log, no record tells that it is read.
func (c *consumption) passRemoved(parent context.Context) {
	ctx, cancel := context.WithTimeout(parent, max(c.patience.timeout-c.patience.waited, pollInterval))
	defer cancel()
	began := time.Now()
	defer func() { c.patience.waited += time.Since(began) }()
	topics, err := kadm.NewClient(c.client).ListTopics(ctx, c.topic)
	if err != nil {
		return // the next poll has it too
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

// removedUntil returns the offset after the batches without records that a partition has at an offset, which itself where
// there is none.
func (c *consumption) removedUntil(ctx context.Context, topic kadm.TopicDetail, partition int32, at int64) int64 {
	wanted := kmsg.NewFetchRequestTopicPartition()
	wanted.Partition, wanted.FetchOffset, wanted.PartitionMaxBytes = partition, at, 1<<20
	of := kmsg.NewFetchRequestTopic()
	of.Topic, of.TopicID, of.Partitions = topic.Topic, topic.ID, []kmsg.FetchRequestTopicPartition{wanted}
	request := kmsg.NewPtrFetchRequest()
	request.MaxBytes, request.SessionEpoch, request.Topics = 1<<20, -1, []kmsg.FetchRequestTopic{of}
	response, err := c.client.Broker(int(topic.Partitions[partition].Leader)).Request(ctx, request)
	if err != nil {
		return at
	}
	for _, t := range response.(*kmsg.FetchResponse).Topics {
		for _, p := range t.Partitions {
			return afterEmpty(p.RecordBatches, at)
		}
	}
	return at
}

// afterEmpty returns the offset after the batches without records that b begins with, at where there is none.
func afterEmpty(b []byte, at int64) int64 {
	const lengthEnd = 12 // of the base offset and the length, which counts what follows
	for {
		var batch kmsg.RecordBatch
		if batch.ReadFrom(b) != nil || batch.Magic != 2 || batch.NumRecords != 0 || int(batch.Length) > len(b)-lengthEnd {
			return at
		}
		at = max(at, batch.FirstOffset+int64(batch.LastOffsetDelta)+1)
		b = b[lengthEnd+int(batch.Length):]
	}
}
