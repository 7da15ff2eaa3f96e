package limits

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// TestLargeBatchesKeepTheirPlace pipelines small batches with batches too large to decompress on the event loop. The producer's
// sequence numbers must still be appended in order.
func TestLargeBatchesKeepTheirPlace(t *testing.T) {
	b := bt.Start(t, nil)
	c := bt.Dial(t, b.Addr)
	topic := b.NewTopic(t, 2, nil)
	large := strings.Split(strings.Repeat(strings.Repeat("v", 100_000)+" ", 30), " ")
	id, epoch := c.ProducerID()
	sequence, requests := int32(0), []*kmsg.ProduceRequest{}
	for codec := bt.None; codec <= bt.Zstd; codec++ {
		for i := range 6 {
			values := []string{"small", "batch"}
			if i%2 == 1 && codec != bt.None {
				values = large
			}
			batch := bt.BatchOf(values...).Compressed(codec).Idempotent(id, epoch, sequence)
			sequence += int32(len(values))
			requests = append(requests, bt.ProduceRequest(9, -1, topic, bt.Part{Partition: 1, Records: batch.Encode()}))
		}
	}
	before := int64(0)
	var correlations []int32
	for _, req := range requests {
		correlations = append(correlations, c.Send(req, 9))
	}
	for i, req := range requests {
		rp := c.Receive(req, correlations[i]).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
		bt.Want(t, fmt.Sprint("code of request ", i), rp.ErrorCode, bt.ErrNone)
		if i > 0 && rp.BaseOffset <= before {
			t.Errorf("request %d: offset %d after %d", i, rp.BaseOffset, before)
		}
		before = rp.BaseOffset
	}
	bt.Want(t, "records", c.LogEnd(topic, 1), int64(sequence))
	if b.AdminAddr != "" && b.Metric(t, "millrace_kafka_produces_left_total") < 12 {
		t.Error("the event loop decompressed large batches")
	}
}

// TestLargeProduceAnswersEachPartition checks that the partitions of a request that a worker takes over get the same responses
// as on the event loop.
func TestLargeProduceAnswersEachPartition(t *testing.T) {
	b := bt.Start(t, nil)
	c := bt.Dial(t, b.Addr)
	topic := b.NewTopic(t, 12, nil)
	large := bt.BatchOf(strings.Repeat("v", 900_000)).Encode()
	var parts []bt.Part
	for p := range int32(13) { // the last one does not exist
		parts = append(parts, bt.Part{Partition: p, Records: large})
	}
	parts[1].Records = decompressionBombs()["zstd without its size"]
	parts[3].Records = bt.BatchOf("").Compressed(bt.Gzip).Encode()[:70]
	parts[5].Records = bt.BatchOf(strings.Split(strings.Repeat("tiny ", 50_000), " ")...).Encode()
	want5 := int64(50_001)
	wanted := func(p int32) (code int16, end int64) {
		switch p {
		case 1:
			return bt.ErrMessageTooLarge, 0
		case 3:
			return bt.ErrInvalidRecord, 0
		case 5:
			return bt.ErrNone, want5
		case 12:
			return bt.ErrUnknownTopicOrPartition, 0
		}
		return bt.ErrNone, 1
	}
	for _, rp := range c.ProduceParts(9, -1, topic, parts...) {
		code, _ := wanted(rp.Partition)
		bt.Want(t, fmt.Sprint("code of partition ", rp.Partition), rp.ErrorCode, code)
	}
	for p := range int32(12) {
		_, end := wanted(p)
		bt.Want(t, fmt.Sprint("end of partition ", p), c.LogEnd(topic, p), end)
	}
	req := bt.ProduceRequest(9, 0, topic, parts[6:9]...)
	req.Topics = append(req.Topics, req.Topics[0], req.Topics[0])
	c.Send(req, 9) // no response; the next request is answered once this one is stored
	bt.Want(t, "end of partition 7 after acks=0", c.LogEnd(topic, 7), 4)
	req.Topics[2].Partitions[2].Partition = 77
	c.Send(req, 9)
	c.MustClose()
}
