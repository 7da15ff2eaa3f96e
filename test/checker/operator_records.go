package checker

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// produce moves the visit to the leader, and returns the offset of a batch that must get the given error.
func (v *visit) produce(partition int32, b *bt.Batch, want *kerr.Error) int64 {
	if v.leader == nil {
		v.toLeader(partition)
		v.leader = v.c
	}
	req := bt.ProduceRequest(0, -1, v.Topic, bt.Part{Partition: partition, Records: b.Encode()})
	return v.expect(want, req, 7).(*kmsg.ProduceResponse).Topics[0].Partitions[0].BaseOffset
}

// fetch returns the values of up to count committed records from an offset on.
func (v *visit) fetch(partition int32, from int64, count int) (values []string) {
	p := ask[*kmsg.FetchResponse](v, bt.CommittedFetch(v.Topic, bt.FetchFrom{Partition: partition, Offset: from}), 4).Topics[0].Partitions[0]
	records, _, err := bt.Delivered(p, from)
	v.want("the batches are readable", nil, err)
	return each(records[:min(count, len(records))], func(r bt.Record) string { return string(r.Value) })
}

// produceOddBatches sends the encodings of other clients, and batches that must be refused without a trace.
func (v *visit) produceOddBatches() {
	const partition = 1
	for range 4 {
		b, want := bt.BatchOf("refused", "too"), kerr.InvalidRecord
		switch b.Codec = pick(bt.None, bt.None, bt.Snappy); pick(0, 1, 2, 3, 4, 5, 6) {
		case 0:
			b.CRC, want = new(uint32(1)), kerr.CorruptMessage
		case 1:
			b.Count, b.LastOffsetDelta = 3, 2
		case 2:
			b.Records[1].OffsetDelta = 0
		case 3:
			b.Attributes = bt.ControlBit
		case 4:
			b.Plain = b.EncodeRecords()[:15]
		case 5:
			b.BaseOffset = 1
		case 6:
			b.ProducerID = 1
		}
		v.produce(partition, b, want)
	}
	if !v.appendTime {
		v.produce(partition, bt.NewBatch(bt.Values(bt.Now()+3*OneDay.Milliseconds(), "refused")...), kerr.InvalidTimestamp)
	}

	b := bt.BatchOf(v.name, strings.Repeat("long ", upTo(3000)), "")
	switch plain := b.EncodeRecords(); pick(0, 1, 2, 3) {
	case 0:
		b.Codec, b.Payload = bt.Snappy, bt.SnappyJava(1, 1, plain[:5], plain[5:])
	case 1:
		b.Codec, b.Payload = bt.Zstd, bt.CompressZstdStream(plain)
	case 2:
		b.Codec, b.Payload = bt.Gzip, slices.Concat(bt.Compress(bt.Gzip, plain[:5]), bt.Compress(bt.Gzip, plain[5:]))
	case 3:
		b.MaxTimestamp, b.LeaderEpoch = 1, 77 // The broker corrects both.
	}
	offset, sent := v.produce(partition, b, nil), each(b.Records, func(r bt.Record) string { return string(r.Value) })
	stored := func(v *visit) {
		var got []string
		v.until(func() bool { // The high watermark of a new leader may be behind.
			got = append(got, v.fetch(partition, offset+int64(len(got)), len(sent)-len(got))...)
			return len(got) == len(sent)
		})
		v.want("the records", sent, got)
	}
	stored(v)
	v.want("a refused record is stored", false, slices.Contains(v.fetch(partition, 0, 1<<30), "refused"))
	v.expect(kerr.OffsetOutOfRange, bt.FetchRequest(0, 0, v.Topic, bt.FetchFrom{Partition: partition, Offset: 1 << 40}), 4)

	latest := ask[*kmsg.ListOffsetsResponse](v, bt.ListOffsetsRequest(v.Topic, partition, -3), 7).Topics[0].Partitions[0]
	v.want("the largest timestamp is that of a record", true,
		latest.Offset >= 0 && (v.appendTime || latest.Timestamp >= b.Records[0].Timestamp))
	epoch := ask[*kmsg.OffsetForLeaderEpochResponse](v, bt.EpochRequest(v.Topic, partition, -1, latest.LeaderEpoch), 0).Topics[0].Partitions[0]
	v.want("its epoch ends after it", true, epoch.EndOffset > latest.Offset)
	v.lasting = append(v.lasting, func(v *visit) {
		v.toLeader(partition)
		stored(v)
	})
}

// runTransaction watches a transaction through the APIs for operators.
func (v *visit) runTransaction() {
	const partition = 2
	v.toCoordinator()
	init := &kmsg.InitProducerIDRequest{TransactionalID: &v.name, TransactionTimeoutMillis: 1 << 30, ProducerID: -1, ProducerEpoch: -1}
	v.expect(kerr.InvalidTransactionTimeout, init, 0)
	init.TransactionTimeoutMillis = 30_000
	producer := ask[*kmsg.InitProducerIDResponse](v, init, 0)
	x := &bt.Transactor{Topic: v.Topic, ID: v.name, ProducerID: producer.ProducerID, Epoch: producer.ProducerEpoch}
	state := func() string {
		req := &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{x.ID}}
		s := ask[*kmsg.DescribeTransactionsResponse](v, req, 0).TransactionStates[0]
		v.want("the producer", x.ProducerID, s.ProducerID)
		return s.State
	}
	v.want("the state", "Empty", state())
	v.do(x.AddRequest(partition))
	v.do(&kmsg.AddOffsetsToTxnRequest{TransactionalID: x.ID, ProducerID: x.ProducerID, ProducerEpoch: x.Epoch, Group: v.name})
	v.do(x.StageRequest(v.name, 11))

	// The errand stays with this coordinator, since a successor whose clock is ahead may take the transaction for expired.
	coordinator := v.c
	v.toLeader(partition)
	leader := v.c
	produced, err := v.try(x.ProduceRequest(v.name, partition), 3)
	v.c = coordinator
	v.want("the state", "Ongoing", state())
	v.want("the error of Produce", (*kerr.Error)(nil), err)
	v.c = leader
	offset := lab.ProducedPart(produced).BaseOffset
	describe := &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{
		{Topic: v.Topic.Name, Partitions: []int32{partition}},
	}}
	var open []int64
	for _, p := range ask[*kmsg.DescribeProducersResponse](v, describe, 0).Topics[0].Partitions[0].ActiveProducers {
		if p.ProducerID == x.ProducerID {
			open = append(open, p.CurrentTxnStartOffset)
		}
	}
	v.want("the start of the transaction", []int64{offset}, open)
	v.want("records of the open transaction", "[]", v.fetch(partition, offset, 1))

	v.c = coordinator
	list := &kmsg.ListTransactionsRequest{StateFilters: []string{"Ongoing"}, ProducerIDFilters: []int64{x.ProducerID},
		DurationFilterMillis: -1, TransactionalIDPattern: new("errand.*")}
	v.want("open transactions", fmt.Sprint([]string{x.ID}), each(ask[*kmsg.ListTransactionsResponse](v, list, 0).TransactionStates,
		func(s kmsg.ListTransactionsResponseTransactionState) string { return s.TransactionalID }))
	v.want("staged offsets", "[]", v.committed(v.name))
	end := &kmsg.EndTxnRequest{TransactionalID: x.ID, ProducerID: x.ProducerID + 1, ProducerEpoch: x.Epoch}
	final, offsets := "CompleteAbort", "[]"
	v.expect(kerr.InvalidProducerIDMapping, end, 0)
	end.ProducerID, end.Commit = x.ProducerID, oneIn(2)
	if end.Commit {
		final, offsets = "CompleteCommit", "[11]"
	}
	v.do(end)
	v.until(func() bool { return state() == final })
	v.want("offsets", offsets, v.committed(v.name))
	if !end.Commit {
		v.c = leader
		v.want("the aborted record is delivered", false, slices.Contains(v.fetch(partition, offset, 1), v.name))
	}
}

// readOffsetsTopic commits an offset, and waits for its copy, as a lag monitor would.
func (v *visit) readOffsetsTopic() {
	if v.c.node.Settings["millrace.offsets.topic.enable"] != "true" {
		return
	}
	v.toCoordinator()
	v.do((&bt.Member{Group: v.name, Generation: -1}).CommitRequest(v.Topic, 12, new("")))
	resp, err := v.try(bt.MetadataRequest("__consumer_offsets"), 10)
	v.abandonIf(err == kerr.UnknownTopicOrPartition) // It is being created.
	topic := resp.(*kmsg.MetadataResponse).Topics[0]
	v.c = v.connect(topic.Partitions[0].Leader)
	var copies []int64
	next := int64(0)
	read := func() (more bool) {
		req := bt.FetchRequest(0, 0, bt.Topic{Name: *topic.Topic, ID: topic.TopicID}, bt.FetchFrom{Offset: next})
		records, end, err := bt.Delivered(ask[*kmsg.FetchResponse](v, req, 4).Topics[0].Partitions[0], next)
		v.want("the batches are readable", nil, err)
		for _, r := range records {
			var key kmsg.OffsetCommitKey
			var value kmsg.OffsetCommitValue
			if key.ReadFrom(r.Key) == nil && key.Group == v.name && value.ReadFrom(r.Value) == nil {
				copies = append(copies, value.Offset)
			}
		}
		more, next = end > next, end
		return more
	}
	v.until(func() bool {
		for copies == nil && read() { // A fetch may bring a single batch, and a pause after each would outlast the visit.
		}
		return copies != nil
	})
	v.want("copies of the commit", "[12]", slices.Compact(copies)) // A new leader copies every group again.
}
