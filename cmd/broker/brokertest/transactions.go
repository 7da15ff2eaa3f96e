package brokertest

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

// minimalTransactions names a transactional id that does not exist: the topic's name.
func minimalTransactions(key int16, topic Topic) kmsg.Request {
	id := topic.Name
	switch key {
	case 24:
		return &kmsg.AddPartitionsToTxnRequest{TransactionalID: id,
			Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: topic.Name, Partitions: []int32{0}}},
			Transactions: []kmsg.AddPartitionsToTxnRequestTransaction{{TransactionalID: id,
				Topics: []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: topic.Name, Partitions: []int32{0}}}}}}
	case 25:
		return &kmsg.AddOffsetsToTxnRequest{TransactionalID: id, Group: topic.Name}
	case 26:
		return &kmsg.EndTxnRequest{TransactionalID: id}
	case 27: // of no producer
		return &kmsg.WriteTxnMarkersRequest{Markers: []kmsg.WriteTxnMarkersRequestMarker{{ProducerID: -1,
			Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: topic.Name, Partitions: []int32{0}}}}}}
	case 28:
		return &kmsg.TxnOffsetCommitRequest{TransactionalID: id, Group: topic.Name, Generation: -1,
			Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: topic.Name, TopicID: topic.ID, Partitions: make([]kmsg.TxnOffsetCommitRequestTopicPartition, 1)}}}
	case 65:
		return &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{id}}
	}
	return kmsg.NewPtrListTransactionsRequest()
}

// Transactor is a transactional producer that sends raw requests, for partition 0 of one topic.
type Transactor struct {
	Conn       *Conn
	Topic      Topic
	ID         string
	ProducerID int64
	Epoch      int16
	Sequence   int32 // of the next batch
}

// NewTransactor returns a producer that has a fresh transactional id and a timeout of a minute.
func (c *Conn) NewTransactor(topic Topic) *Transactor {
	c.t.Helper()
	x := &Transactor{Conn: c, Topic: topic, ID: FreshName("txn")}
	if code := x.Init(60_000); code != ErrNone {
		c.t.Fatalf("InitProducerId: error %d", code)
	}
	return x
}

// Init takes the transactional id over.
func (x *Transactor) Init(timeoutMillis int32) int16 {
	req := &kmsg.InitProducerIDRequest{TransactionalID: &x.ID, TransactionTimeoutMillis: timeoutMillis, ProducerID: -1, ProducerEpoch: -1}
	resp := x.Conn.Request(req, 5).(*kmsg.InitProducerIDResponse)
	if resp.ErrorCode == ErrNone {
		x.ProducerID, x.Epoch, x.Sequence = resp.ProducerID, resp.ProducerEpoch, 0
	}
	return resp.ErrorCode
}

// Add enrols the partition, as clients do whose Produce is older than v12.
func (x *Transactor) Add() int16 {
	req := minimalTransactions(24, x.Topic).(*kmsg.AddPartitionsToTxnRequest)
	req.TransactionalID, req.ProducerID, req.ProducerEpoch = x.ID, x.ProducerID, x.Epoch
	return x.Conn.Request(req, 3).(*kmsg.AddPartitionsToTxnResponse).Topics[0].Partitions[0].ErrorCode
}

// Produce sends one record.
func (x *Transactor) Produce(version int16, value string) int16 {
	batch := BatchOf(value).Idempotent(x.ProducerID, x.Epoch, x.Sequence)
	batch.Attributes |= TransactionalBit
	req := ProduceRequest(version, -1, x.Topic, Part{Records: batch.Encode()})
	req.TransactionID = &x.ID
	code := x.Conn.Request(req, version).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode
	if code == ErrNone {
		x.Sequence++
	}
	return code
}

// Stage commits an offset of a group inside the transaction, as no member.
func (x *Transactor) Stage(version int16, group string, offset int64) int16 {
	req := minimalTransactions(28, x.Topic).(*kmsg.TxnOffsetCommitRequest)
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group = x.ID, x.ProducerID, x.Epoch, group
	req.Topics[0].Partitions[0].Offset = offset
	return x.Conn.Request(req, version).(*kmsg.TxnOffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
}

// End commits or aborts, and from v5 on takes the new epoch.
func (x *Transactor) End(version int16, commit bool) int16 {
	req := &kmsg.EndTxnRequest{TransactionalID: x.ID, ProducerID: x.ProducerID, ProducerEpoch: x.Epoch, Commit: commit}
	resp := x.Conn.Request(req, version).(*kmsg.EndTxnResponse)
	if resp.ErrorCode == ErrNone && version >= 5 {
		x.ProducerID, x.Epoch, x.Sequence = resp.ProducerID, resp.ProducerEpoch, 0
	}
	return resp.ErrorCode
}

// AwaitState waits until DescribeTransactions names a state.
func (x *Transactor) AwaitState(state string) {
	x.Conn.t.Helper()
	Eventually(x.Conn.t, "the transaction is "+state, func() bool {
		resp := x.Conn.Request(&kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{x.ID}}, 0)
		return resp.(*kmsg.DescribeTransactionsResponse).TransactionStates[0].State == state
	})
}
