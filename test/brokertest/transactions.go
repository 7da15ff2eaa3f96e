package brokertest

import (
	"cmp"
	"slices"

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
	case 27: // for an invalid producer id
		return &kmsg.WriteTxnMarkersRequest{Markers: []kmsg.WriteTxnMarkersRequestMarker{{ProducerID: -1,
			Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: topic.Name, Partitions: []int32{0}}}}}}
	case 28:
		return &kmsg.TxnOffsetCommitRequest{TransactionalID: id, Group: topic.Name, Generation: -1,
			Topics: []kmsg.TxnOffsetCommitRequestTopic{
				{Topic: topic.Name, TopicID: topic.ID, Partitions: make([]kmsg.TxnOffsetCommitRequestTopicPartition, 1)},
			}}
	case 65:
		return &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{id}}
	}
	return kmsg.NewPtrListTransactionsRequest()
}

// Transactor is a transactional producer that sends raw requests for one topic. A copy of the struct continues independently,
// like a zombie producer.
type Transactor struct {
	Conn       *Conn
	Topic      Topic
	ID         string
	ProducerID int64
	Epoch      int16
	Sequences  [64]int32 // of the next batch, by partition
	// MayBreak makes a request without a response return ErrNetwork, instead of failing the test.
	MayBreak bool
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

// Try is like Request, but returns nil if the connection breaks.
func (c *Conn) Try(req kmsg.Request, version int16) kmsg.Response {
	frame, correlation := c.Frame(req, version)
	if c.TrySendFrame(frame) != nil {
		return nil
	}
	resp, _ := c.TryReceive(req, correlation, Patience)
	return resp
}

// ask sends a request and returns the error code that read extracts from the response.
func ask[R kmsg.Response](x *Transactor, req kmsg.Request, version int16, read func(R) int16) int16 {
	if !x.MayBreak {
		return read(x.Conn.Request(req, version).(R))
	}
	if resp := x.Conn.Try(req, version); resp != nil {
		return read(resp.(R))
	}
	return ErrNetwork
}

func (x *Transactor) become(id int64, epoch int16) {
	x.ProducerID, x.Epoch = id, epoch
	clear(x.Sequences[:])
}

// Init sends an InitProducerId that takes over the transactional id.
func (x *Transactor) Init(timeoutMillis int32) int16 { return x.init(5, timeoutMillis, -1, -1) }

// Bump is an InitProducerId that names the producer's id and epoch.
func (x *Transactor) Bump(version int16) int16 { return x.init(version, 60_000, x.ProducerID, x.Epoch) }

func (x *Transactor) init(version int16, timeoutMillis int32, id int64, epoch int16) int16 {
	req := &kmsg.InitProducerIDRequest{
		TransactionalID: &x.ID, TransactionTimeoutMillis: timeoutMillis, ProducerID: id, ProducerEpoch: epoch,
	}
	return ask(x, req, version, func(resp *kmsg.InitProducerIDResponse) int16 {
		if resp.ErrorCode == ErrNone {
			x.become(resp.ProducerID, resp.ProducerEpoch)
		}
		return resp.ErrorCode
	})
}

func orFirst(partitions []int32) []int32 {
	if len(partitions) == 0 {
		return []int32{0}
	}
	return partitions
}

// AddRequest builds an AddPartitionsToTxn of any version. Here and below, no partitions means partition 0.
func (x *Transactor) AddRequest(partitions ...int32) *kmsg.AddPartitionsToTxnRequest {
	req := minimalTransactions(24, x.Topic).(*kmsg.AddPartitionsToTxnRequest)
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Topics[0].Partitions = x.ID, x.ProducerID, x.Epoch, orFirst(partitions)
	t := &req.Transactions[0]
	t.TransactionalID, t.ProducerID, t.ProducerEpoch, t.Topics[0].Partitions = x.ID, x.ProducerID, x.Epoch, orFirst(partitions)
	return req
}

// Add adds partitions to the transaction, as clients do whose Produce is older than v12.
func (x *Transactor) Add(partitions ...int32) int16 {
	return ask(x, x.AddRequest(partitions...), 3, func(resp *kmsg.AddPartitionsToTxnResponse) int16 {
		return resp.Topics[0].Partitions[0].ErrorCode
	})
}

// AddGroup adds a group to the transaction, as clients do whose TxnOffsetCommit is older than v5.
func (x *Transactor) AddGroup(version int16, group string) int16 {
	req := &kmsg.AddOffsetsToTxnRequest{TransactionalID: x.ID, ProducerID: x.ProducerID, ProducerEpoch: x.Epoch, Group: group}
	return ask(x, req, version, func(resp *kmsg.AddOffsetsToTxnResponse) int16 { return resp.ErrorCode })
}

// ProduceRequest builds the next batch of each partition, of one record whose key is its value.
func (x *Transactor) ProduceRequest(value string, partitions ...int32) *kmsg.ProduceRequest {
	var parts []Part
	for _, p := range orFirst(partitions) {
		record := Record{Key: []byte(value), Value: []byte(value), Timestamp: Now()}
		batch := NewBatch(record).Idempotent(x.ProducerID, x.Epoch, x.Sequences[p])
		batch.Attributes |= TransactionalBit
		parts = append(parts, Part{p, batch.Encode()})
	}
	req := ProduceRequest(12, -1, x.Topic, parts...)
	req.TransactionID, req.Topics[0].TopicID = &x.ID, x.Topic.ID
	return req
}

// Produce sends one record to each partition and returns the first error code. After an error, the next call reuses all
// sequence numbers.
func (x *Transactor) Produce(version int16, value string, partitions ...int32) int16 {
	return ask(x, x.ProduceRequest(value, partitions...), version, func(resp *kmsg.ProduceResponse) (code int16) {
		for _, p := range resp.Topics[0].Partitions {
			code = cmp.Or(code, p.ErrorCode)
		}
		for _, p := range orFirst(partitions) {
			if code == ErrNone {
				x.Sequences[p]++
			}
		}
		return code
	})
}

// StageRequest builds a TxnOffsetCommit of partition 0, without a member id.
func (x *Transactor) StageRequest(group string, offset int64) *kmsg.TxnOffsetCommitRequest {
	req := minimalTransactions(28, x.Topic).(*kmsg.TxnOffsetCommitRequest)
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group = x.ID, x.ProducerID, x.Epoch, group
	req.Topics[0].Partitions[0].Offset = offset
	return req
}

// Stage commits an offset of a group inside the transaction.
func (x *Transactor) Stage(version int16, group string, offset int64) int16 {
	return ask(x, x.StageRequest(group, offset), version, func(resp *kmsg.TxnOffsetCommitResponse) int16 {
		return resp.Topics[0].Partitions[0].ErrorCode
	})
}

// End commits or aborts, and from v5 on adopts the new epoch.
func (x *Transactor) End(version int16, commit bool) int16 {
	req := &kmsg.EndTxnRequest{TransactionalID: x.ID, ProducerID: x.ProducerID, ProducerEpoch: x.Epoch, Commit: commit}
	return ask(x, req, version, func(resp *kmsg.EndTxnResponse) int16 {
		if resp.ErrorCode == ErrNone && version >= 5 {
			x.become(resp.ProducerID, resp.ProducerEpoch)
		}
		return resp.ErrorCode
	})
}

// Describe returns the coordinator's description of the transactional id.
func (x *Transactor) Describe() kmsg.DescribeTransactionsResponseTransactionState {
	x.Conn.t.Helper()
	resp := x.Conn.Request(&kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{x.ID}}, 0)
	return resp.(*kmsg.DescribeTransactionsResponse).TransactionStates[0]
}

// AwaitState waits until DescribeTransactions names a state.
func (x *Transactor) AwaitState(state string) {
	x.Conn.t.Helper()
	Eventually(x.Conn.t, "the transaction is "+state, func() bool { return x.Describe().State == state })
}

// CommittedFetch builds a Fetch v12 with read_committed that does not wait.
func CommittedFetch(topic Topic, from ...FetchFrom) *kmsg.FetchRequest {
	req := FetchRequest(12, 0, topic, from...)
	req.IsolationLevel = 1
	return req
}

// Delivered returns the records that a read_committed client delivers from a fetch at the offset from, and the offset to fetch
// next.
func Delivered(p kmsg.FetchResponseTopicPartition, from int64) (records []Record, next int64, err error) {
	batches, err := DecodeBatches(p.RecordBatches)
	aborted, skipping := slices.Clone(p.AbortedTransactions), map[int64]bool{}
	next = from
	for _, b := range batches {
		next = b.BaseOffset + int64(b.LastOffsetDelta) + 1
		aborted = slices.DeleteFunc(aborted, func(a kmsg.FetchResponseTopicPartitionAbortedTransaction) bool {
			skipping[a.ProducerID] = skipping[a.ProducerID] || a.FirstOffset < next
			return a.FirstOffset < next
		})
		for _, r := range b.Records {
			if b.Attributes&ControlBit != 0 {
				skipping[b.ProducerID] = skipping[b.ProducerID] && b.Commits()
			} else if r.Offset >= from && (b.Attributes&TransactionalBit == 0 || !skipping[b.ProducerID]) {
				records = append(records, r)
			}
		}
	}
	return records, next, err
}

// Commits reports whether a marker is that of a commit.
func (b *Batch) Commits() bool { return b.Records[0].Key[3] == 1 }
