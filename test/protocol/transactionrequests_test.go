package protocol

import (
	"fmt"
	"math"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// unlike returns a modified copy of a producer.
func unlike(x *bt.Transactor, change func(*bt.Transactor)) *bt.Transactor {
	y := *x
	change(&y)
	return &y
}

// strangers returns copies with an epoch behind, an epoch ahead, another producer id, an unknown transactional id and an empty one.
func strangers(x *bt.Transactor) []*bt.Transactor {
	return []*bt.Transactor{unlike(x, func(y *bt.Transactor) { y.Epoch-- }), unlike(x, func(y *bt.Transactor) { y.Epoch++ }),
		unlike(x, func(y *bt.Transactor) { y.ProducerID += 1 << 40 }), unlike(x, func(y *bt.Transactor) { y.ID += "?" }),
		unlike(x, func(y *bt.Transactor) { y.ID = "" })}
}

func each[T any](all []T, f func(T) int16) (got []int16) {
	for _, one := range all {
		got = append(got, f(one))
	}
	return got
}

// wantState compares the state, epoch and number of partitions that the coordinator has.
func wantState(t *testing.T, x *bt.Transactor, want string) {
	t.Helper()
	var d kmsg.DescribeTransactionsResponseTransactionState
	bt.Eventually(t, "the markers are written", func() bool {
		d = x.Describe()
		return d.State != "PrepareCommit" && d.State != "PrepareAbort"
	})
	partitions := 0
	for _, topic := range d.Topics {
		partitions += len(topic.Partitions)
	}
	bt.Want(t, "state, epoch, partitions", fmt.Sprint(d.State, " ", d.ProducerEpoch, partitions), want)
}

// produced sends a request and returns the code of each partition.
func produced(x *bt.Transactor, version int16, req *kmsg.ProduceRequest) []int16 {
	return each(x.Conn.Request(req, version).(*kmsg.ProduceResponse).Topics[0].Partitions,
		func(p kmsg.ProduceResponseTopicPartition) int16 { return p.ErrorCode })
}

func TestT15InitProducerIDBumpsTheEpoch(t *testing.T) {
	x := newTransactor(t)
	for version := range int16(6) {
		y := unlike(x, func(y *bt.Transactor) { y.ID, y.ProducerID, y.Epoch = bt.FreshName("txn"), -1, -1 })
		codes(t, "a new id", "[0]", y.Bump(version))
		wantState(t, y, "Empty 0 0")
		bt.Want(t, "start", y.Describe().StartTimestamp, -1)
	}
	first := x.ProducerID
	codes(t, "again", "[0 0]", x.Init(1), x.Init(900_000))
	bt.Want(t, "id, epoch, timeout", fmt.Sprint(x.ProducerID, x.Epoch, x.Describe().TimeoutMillis), fmt.Sprint(first, 2, 900_000))
	again := *x
	codes(t, "with its epoch, twice", "[0 0]", x.Bump(5), again.Bump(5))
	bt.Want(t, "epochs", fmt.Sprint(x.Epoch, again.Epoch), "3 3")
	codes(t, "over its own open transaction", "[0 0]", x.Produce(12, "a"), x.Bump(5))
	wantState(t, x, "Empty 4 0")
	codes(t, "over another's", "[0 0]", x.Produce(12, "b"), x.Init(60_000))
	wantState(t, x, "Empty 6 0")
	bt.Want(t, "log", committed(t, x), "4 batches, stable 4, high 4, aborted from [0 2]")
}

func TestT16InitProducerIDRefusals(t *testing.T) {
	x := newTransactor(t)
	codes(t, "timeouts",
		"[INVALID_TRANSACTION_TIMEOUT INVALID_TRANSACTION_TIMEOUT INVALID_TRANSACTION_TIMEOUT INVALID_TRANSACTION_TIMEOUT 0]",
		each([]int32{0, -1, 900_001, math.MaxInt32, 1000}, x.Init)...)
	codes(t, "strangers, v3", "[INVALID_PRODUCER_EPOCH INVALID_PRODUCER_EPOCH INVALID_PRODUCER_EPOCH]",
		each(strangers(x)[:3], func(y *bt.Transactor) int16 { return y.Bump(3) })...)
	all := strangers(x)
	codes(t, "strangers", "[PRODUCER_FENCED PRODUCER_FENCED PRODUCER_FENCED 0 INVALID_REQUEST]",
		each(all, func(y *bt.Transactor) int16 { return y.Bump(4) })...)
	bt.Want(t, "an unknown transactional id starts anew", all[3].ProducerID != x.ProducerID && all[3].Epoch == 0, true)
	codes(t, "an id without an epoch", "[INVALID_REQUEST]", unlike(x, func(y *bt.Transactor) { y.Epoch = -1 }).Bump(5))
	plain := x.Conn.Request(&kmsg.InitProducerIDRequest{ProducerID: x.ProducerID, ProducerEpoch: x.Epoch}, 5).(*kmsg.InitProducerIDResponse)
	bt.Want(t, "no transactional id", fmt.Sprint(plain.ErrorCode, plain.ProducerID != x.ProducerID, plain.ProducerEpoch), "0 true 0")
	wantState(t, x, "Empty 1 0")
}

func TestT17LastEpochGivesWayToANewProducerID(t *testing.T) {
	bt.Long(t)
	b := bt.Start(t, map[string]string{"millrace.meta.fsync": "false"})
	x := bt.Dial(t, b.Addr).NewTransactor(b.NewTopic(t, 1, nil))
	var bumping sync.WaitGroup
	for range 127 { // to epoch 32,639, in shared commands
		y := unlike(x, func(y *bt.Transactor) { y.Conn, y.MayBreak = bt.Dial(t, b.Addr), true })
		bumping.Go(func() {
			for range 257 {
				bt.Want(t, "bump", y.Init(60_000), 0)
			}
		})
	}
	bumping.Wait()
	for x.Epoch < 32766 && !t.Failed() {
		codes(t, "bump", "[0]", x.Init(60_000))
	}
	codes(t, "produce", "[0]", x.Produce(12, "a"))
	old, again := *x, *x
	codes(t, "commit; the old id produces, and repeats its commit", "[0 INVALID_PRODUCER_EPOCH 0]",
		completed(x, 5), old.Produce(12, "late"), again.End(5, true))
	bt.Want(t, "new id", x.ProducerID != old.ProducerID && x.Epoch == 0 && again.ProducerID == x.ProducerID, true)
	codes(t, "goes on", "[0 0]", x.Produce(12, "b"), x.End(5, true))
	wantState(t, x, "CompleteCommit 1 0")
	bt.Want(t, "log", committed(t, x), "4 batches, stable 4, high 4, aborted from []")
}

// added sends an AddPartitionsToTxn of any version, and returns the codes of all partitions.
func added(x *bt.Transactor, version int16, req *kmsg.AddPartitionsToTxnRequest) (got []int16) {
	resp := x.Conn.Request(req, version).(*kmsg.AddPartitionsToTxnResponse)
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			got = append(got, p.ErrorCode)
		}
	}
	for _, transaction := range resp.Transactions {
		for _, p := range transaction.Topics[0].Partitions {
			got = append(got, p.ErrorCode)
		}
	}
	return got
}

func TestT18AddPartitionsEnrolsAllOrNone(t *testing.T) {
	x := newWideTransactor(t, 4)
	req := x.AddRequest(0, 7)
	req.Topics = append(req.Topics, kmsg.AddPartitionsToTxnRequestTopic{Topic: bt.FreshName("missing"), Partitions: []int32{0}})
	codes(t, "one good partition", "[OPERATION_NOT_ATTEMPTED UNKNOWN_TOPIC_OR_PARTITION UNKNOWN_TOPIC_OR_PARTITION]", added(x, 3, req)...)
	codes(t, "nothing, v3", "[]", added(x, 3, &kmsg.AddPartitionsToTxnRequest{TransactionalID: x.ID, ProducerID: x.ProducerID})...)
	codes(t, "nothing, v5", "[]", added(x, 5, &kmsg.AddPartitionsToTxnRequest{})...)
	verify := x.AddRequest(0, 3)
	verify.Transactions[0].VerifyOnly = true
	codes(t, "verified before", "[TRANSACTION_ABORTABLE TRANSACTION_ABORTABLE]", added(x, 4, verify)...)
	wantState(t, x, "Empty 0 0")
	for version := range int16(6) {
		codes(t, "add", "[0]", added(x, version, x.AddRequest(int32(version%3)))...)
	}
	codes(t, "verified after", "[0 TRANSACTION_ABORTABLE]", added(x, 5, verify)...)
	wantState(t, x, "Ongoing 0 3")
	codes(t, "commit", "[0 0]", x.Produce(11, "a"), x.End(4, true))
	wantState(t, x, "CompleteCommit 0 0")
	numbers(t, "a marker in each", "[2 1 1 0]", each([]int32{0, 1, 2, 3}, func(p int32) int16 { return int16(x.Conn.LogEnd(x.Topic, p)) })...)
}

func TestT19StrangersAreRefused(t *testing.T) {
	x, group := newWideTransactor(t, 2), bt.FreshName("group")
	codes(t, "open", "[0 0]", x.Init(60_000), x.Produce(12, "a"))
	f := func(what, want string, send func(*bt.Transactor) int16) {
		t.Helper()
		codes(t, what, want, each(strangers(x), send)...)
	}
	const older = "[INVALID_PRODUCER_EPOCH INVALID_PRODUCER_EPOCH INVALID_PRODUCER_ID_MAPPING INVALID_PRODUCER_ID_MAPPING INVALID_REQUEST]"
	const newer = "[PRODUCER_FENCED PRODUCER_FENCED INVALID_PRODUCER_ID_MAPPING INVALID_PRODUCER_ID_MAPPING INVALID_REQUEST]"
	for version, want := range []string{older, older, newer, newer} {
		f("AddPartitionsToTxn", want, func(y *bt.Transactor) int16 { return added(y, int16(version), y.AddRequest(1))[0] })
		f("AddOffsetsToTxn", want, func(y *bt.Transactor) int16 { return y.AddGroup(int16(version), group) })
		f("EndTxn", want, func(y *bt.Transactor) int16 { return y.End(int16(version), true) })
	}
	f("EndTxn v5", newer, func(y *bt.Transactor) int16 { return y.End(5, false) })
	f("TxnOffsetCommit", older, func(y *bt.Transactor) int16 { return y.Stage(5, group, 1) })
	for _, version := range []int16{9, 11, 12} {
		f("Produce to another partition", older, func(y *bt.Transactor) int16 { return y.Produce(version, "b", 1) })
		codes(t, "Produce to its partition", "[INVALID_PRODUCER_EPOCH INVALID_PRODUCER_EPOCH INVALID_PRODUCER_ID_MAPPING]",
			each(strangers(x)[:3], func(y *bt.Transactor) int16 { return y.Produce(version, "b") })...)
	}
	wantState(t, x, "Ongoing 1 1")
	bt.Want(t, "log", committed(t, x), "0 batches, stable 0, high 1, aborted from []")
}

func TestT20ProduceEnrolsItsPartitions(t *testing.T) {
	x := newWideTransactor(t, 64)
	codes(t, "by name, by id, no partition", "[0 0 UNKNOWN_TOPIC_OR_PARTITION]", x.Produce(12, "a", 0),
		x.Produce(13, "a", 1), produced(x, 12, unknownPartition(x))[0])
	missing := unlike(x, func(y *bt.Transactor) { y.Topic = bt.Topic{Name: bt.FreshName("missing"), ID: [16]byte{1}} })
	codes(t, "no topic", "[UNKNOWN_TOPIC_OR_PARTITION UNKNOWN_TOPIC_ID]", missing.Produce(12, "a"), missing.Produce(13, "a"))
	wantState(t, x, "Ongoing 0 2")
	unanswered, leaderOnly := x.ProduceRequest("a", 2), x.ProduceRequest("a", 3)
	unanswered.Acks, leaderOnly.Acks = 0, 1
	x.Conn.Send(unanswered, 12)
	codes(t, "acks=1", "[0]", produced(x, 12, leaderOnly)...)
	wantState(t, x, "Ongoing 0 4")
	var rest []int32
	for p := range int32(60) {
		rest = append(rest, 4+p)
	}
	codes(t, "60 at once", "[0]", x.Produce(12, "a", rest...))
	wantState(t, x, "Ongoing 0 64")
	codes(t, "commit", "[0]", x.End(5, true))
	wantState(t, x, "CompleteCommit 1 0")
	for p := range int32(64) {
		bt.Want(t, "record and marker", x.Conn.Fetch(x.Topic, p, 0).LastStableOffset, 2)
	}
}

func unknownPartition(x *bt.Transactor) *kmsg.ProduceRequest {
	req := x.ProduceRequest("a")
	req.Topics[0].Partitions[0].Partition = 1000
	return req
}

func TestT21FirstBatchesWaitInTheBroker(t *testing.T) {
	x := newWideTransactor(t, 2)
	other := bt.Dial(t, x.Conn.NetConn.RemoteAddr().String())
	for range 10 {
		beside := x.ProduceRequest("a", 1)
		sent := []int32{other.Send(beside, 12)}
		for range 5 {
			sent = append(sent, x.Conn.Send(x.ProduceRequest("a"), 12))
			x.Sequences[0]++
		}
		for i, correlation := range sent {
			c := x.Conn
			if i == 0 {
				c = other
			}
			codes(t, "in flight", "[0]", c.Receive(beside, correlation).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
		}
		codes(t, "commit", "[0]", x.End(5, true))
	}
	wantState(t, x, "CompleteCommit 10 0")
	bt.Want(t, "log", committed(t, x), "60 batches, stable 60, high 60, aborted from []")
}

func TestT22BatchesThatDoNotFitTheTransaction(t *testing.T) {
	x := newWideTransactor(t, 3)
	send := func(batches ...*bt.Batch) []int16 {
		req := x.ProduceRequest("", []int32{1, 2}[:len(batches)]...)
		for i, b := range batches {
			req.Topics[0].Partitions[i].Records = b.Encode()
		}
		return produced(x, 12, req)
	}
	batch := func(producer int64, sequence int32, attributes int16) *bt.Batch {
		b := bt.BatchOf("v").Idempotent(producer, x.Epoch, sequence)
		b.Attributes |= attributes
		return b
	}
	anonymous := x.ProduceRequest("a")
	anonymous.TransactionID = nil
	codes(t, "no transactional id", "[TRANSACTIONAL_ID_AUTHORIZATION_FAILED]", produced(x, 12, anonymous)...)
	codes(t, "two producers", "[INVALID_PRODUCER_ID_MAPPING INVALID_PRODUCER_ID_MAPPING]",
		send(batch(x.ProducerID, 0, bt.TransactionalBit), batch(x.ProducerID+1, 0, bt.TransactionalBit))...)
	codes(t, "no producer id", "[INVALID_RECORD]", send(batch(-1, -1, bt.TransactionalBit))...)
	codes(t, "markers", "[INVALID_RECORD INVALID_RECORD]",
		send(batch(x.ProducerID, 0, bt.TransactionalBit|bt.ControlBit), batch(-1, -1, bt.ControlBit))...)
	codes(t, "idempotent, before", "[0]", send(batch(x.ProducerID, 0, 0))...)
	wantState(t, x, "Empty 0 0")
	codes(t, "beside a plain batch", "[0 0]", send(batch(x.ProducerID, 1, bt.TransactionalBit), bt.BatchOf("plain"))...)
	codes(t, "idempotent, inside", "[INVALID_TXN_STATE]", send(batch(x.ProducerID, 2, 0))...)
	wantState(t, x, "Ongoing 0 1")
}

func TestT23SequencesAcrossTransactions(t *testing.T) {
	x := newWideTransactor(t, 2)
	at := func(sequence int32) *bt.Transactor {
		return unlike(x, func(y *bt.Transactor) { y.Sequences[0], y.Sequences[1] = sequence, sequence })
	}
	codes(t, "the first ever with sequence 5", "[OUT_OF_ORDER_SEQUENCE_NUMBER]", at(5).Produce(12, "a"))
	wantState(t, x, "Ongoing 0 1")
	first := *x
	codes(t, "two, a gap", "[0 0 OUT_OF_ORDER_SEQUENCE_NUMBER]", x.Produce(12, "a"), x.Produce(12, "b"), at(3).Produce(12, "c"))
	again := x.Conn.Request(first.ProduceRequest("a"), 12).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
	bt.Want(t, "repeated", fmt.Sprint(again.ErrorCode, again.BaseOffset), "0 0")
	codes(t, "repeated after a bump", "[0 INVALID_PRODUCER_EPOCH]", completed(x, 5), first.Produce(12, "a"))
	codes(t, "a bump restarts them", "[OUT_OF_ORDER_SEQUENCE_NUMBER 0]", at(2).Produce(12, "c"), x.Produce(12, "c"))
	codes(t, "repeated after an old end", "[0 TRANSACTION_ABORTABLE]", completed(x, 4), at(0).Produce(11, "c"))
	wantState(t, x, "CompleteCommit 1 0")
	codes(t, "an old end does not", "[0 OUT_OF_ORDER_SEQUENCE_NUMBER 0]", x.Add(0, 1), at(7).Produce(11, "d"), x.Produce(11, "d"))
	codes(t, "the first ever with sequence 5, in v11", "[0]", at(5).Produce(11, "a", 1))
	bt.Want(t, "log", committed(t, x), "5 batches, stable 5, high 6, aborted from []")
}

func TestT24EndTxnWithABump(t *testing.T) {
	x := newTransactor(t)
	at := func(epoch int16) *bt.Transactor { return unlike(x, func(y *bt.Transactor) { y.Epoch = epoch }) }
	codes(t, "nothing written: commit, abort, abort, that again", "[INVALID_TXN_STATE 0 0 0]",
		x.End(5, true), x.End(5, false), x.End(5, false), at(1).End(5, false))
	wantState(t, x, "CompleteAbort 2 0")
	again := at(2)
	codes(t, "commit, again", "[0 0 0]", x.Produce(12, "a"), x.End(5, true), again.End(5, true))
	bt.Want(t, "epochs", fmt.Sprint(x.Epoch, again.Epoch), "3 3")
	codes(t, "abort of the committed one, commit of nothing", "[INVALID_TXN_STATE INVALID_TXN_STATE]", at(2).End(5, false), x.End(5, true))
	codes(t, "again while the next is open", "[0 PRODUCER_FENCED]", x.Produce(12, "b"), at(2).End(5, true))
	wantState(t, x, "Ongoing 3 1")
}

func TestT25EndTxnWithoutABump(t *testing.T) {
	x := newTransactor(t)
	codes(t, "nothing written", "[INVALID_TXN_STATE INVALID_TXN_STATE]", x.End(4, true), x.End(4, false))
	codes(t, "commit, twice again, abort", "[0 0 0 0 0 INVALID_TXN_STATE]", x.Add(), x.Produce(9, "a"),
		x.End(0, true), x.End(3, true), x.End(4, true), x.End(4, false))
	wantState(t, x, "CompleteCommit 0 0")
	bt.Want(t, "log", committed(t, x), "2 batches, stable 2, high 2, aborted from []")
	bt.Want(t, "the marker's epoch", x.Conn.Batches(x.Topic, 0, 1)[0].ProducerEpoch, 0)
}

func TestT26TopicDeletedInsideATransaction(t *testing.T) {
	b, _ := start(t)
	x := newTransactor(t)
	var doomed []*bt.Transactor
	for range 2 {
		y := unlike(x, func(y *bt.Transactor) { y.Topic = b.NewTopic(t, 1, nil) })
		codes(t, "produce", "[0]", y.Produce(12, "a"))
		codes(t, "delete", "[0]", x.Conn.Request(bt.DeleteTopicsRequest(y.Topic.Name), 5).(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode)
		doomed = append(doomed, y)
	}
	reborn := b.CreateTopic(t, doomed[1].Topic.Name, 1, nil)
	codes(t, "commit", "[0 0]", x.Produce(12, "a"), x.End(5, true))
	wantState(t, x, "CompleteCommit 1 0")
	bt.Want(t, "the others", committed(t, x), "2 batches, stable 2, high 2, aborted from []")
	bt.Want(t, "the topic of the same name", x.Conn.LogEnd(reborn, 0), 0)
}

func TestT27OffsetsOfSeveralGroupsEndWithTheRecords(t *testing.T) {
	x, a, b := newWideTransactor(t, 3), bt.FreshName("group"), bt.FreshName("group")
	offsets := func() string {
		return fmt.Sprint(x.Conn.Committed(a, x.Topic).Offset, x.Conn.Committed(b, x.Topic).Offset)
	}
	for _, commit := range []bool{false, true} {
		codes(t, "stage", "[0 0 0 0 0]", x.Produce(12, "a", 0, 1, 2),
			x.AddGroup(3, a), x.Stage(3, a, 4), x.Stage(0, a, 3), x.Stage(5, b, 2))
		wantState(t, x, fmt.Sprint("Ongoing ", x.Epoch, 3))
		bt.Want(t, "while open", offsets(), "-1 -1")
		codes(t, "end", "[0]", x.End(5, commit))
	}
	bt.Want(t, "committed", offsets(), "3 2")
	codes(t, "a group without offsets", "[0 0]", x.AddGroup(4, a), x.End(4, true))
	plain := &bt.Member{Conn: x.Conn, Group: a, Generation: -1}
	codes(t, "stage", "[0 0]", x.Stage(5, a, 10), x.Stage(5, b, 10))
	plainCommit := x.Conn.Request(plain.CommitRequest(x.Topic, 20, nil), 8).(*kmsg.OffsetCommitResponse)
	codes(t, "a plain commit after the staged one", "[0 0]", plainCommit.Topics[0].Partitions[0].ErrorCode, x.End(5, true))
	bt.Want(t, "the later one wins", offsets(), "20 10")
}

// staged sends a TxnOffsetCommit with a change.
func staged(x *bt.Transactor, version int16, group string, change func(*kmsg.TxnOffsetCommitRequest)) int16 {
	req := x.StageRequest(group, 1)
	change(req)
	return x.Conn.Request(req, version).(*kmsg.TxnOffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
}

func TestT28OnlyCurrentMembersStageOffsets(t *testing.T) {
	b := bt.StartForConsumers(t)
	x := bt.Dial(t, b.Addr).NewTransactor(b.NewTopic(t, 1, nil))
	as := func(group, member string, generation int32, instance *string) int16 {
		return staged(x, 5, group, func(r *kmsg.TxnOffsetCommitRequest) {
			r.MemberID, r.Generation, r.InstanceID = member, generation, instance
		})
	}
	classic, consumer := b.NewMember(t, bt.FreshName("group"), x.Topic.Name), b.NewConsumer(t, bt.FreshName("group"), x.Topic.Name)
	classic.Instance = new("instance")
	classic.JoinAlone(t)
	consumer.Join()
	bt.Settle(t, 1, consumer)
	f := func(group, member string, epoch int32) {
		t.Helper()
		codes(t, "right, behind, ahead, unknown, nobody", "[0 ILLEGAL_GENERATION ILLEGAL_GENERATION UNKNOWN_MEMBER_ID 0]",
			as(group, member, epoch, nil), as(group, member, 0, nil),
			as(group, member, epoch+1, nil), as(group, "stranger", epoch, nil), as(group, "", -1, nil))
	}
	f(classic.Group, classic.ID, classic.Generation)
	f(consumer.Group, consumer.ID, consumer.Epoch)
	codes(t, "another's instance; no group", "[FENCED_INSTANCE_ID ILLEGAL_GENERATION]",
		as(classic.Group, "stranger", classic.Generation, classic.Instance), as(bt.FreshName("group"), "", 3, nil))
}

func TestT58StaleCommittersInVersion6(t *testing.T) {
	b := bt.StartForConsumers(t, "group.streams.initial.rebalance.delay.ms", "0")
	x := bt.Dial(t, b.Addr).NewTransactor(b.NewTopic(t, 1, nil))
	f := func(group, member, want string) {
		t.Helper()
		ahead := func(r *kmsg.TxnOffsetCommitRequest) { r.MemberID, r.Generation = member, 100 }
		codes(t, "v5 and v6", want, staged(x, 5, group, ahead), staged(x, 6, group, ahead))
	}
	classic, consumer := b.NewMember(t, bt.FreshName("group"), x.Topic.Name), b.NewConsumer(t, bt.FreshName("group"), x.Topic.Name)
	thread := x.Conn.NewThread(bt.FreshName("group"), x.Topic.Name)
	classic.JoinAlone(t)
	consumer.Join()
	thread.Beat()
	f(classic.Group, classic.ID, "[ILLEGAL_GENERATION ILLEGAL_GENERATION]")
	f(consumer.Group, consumer.ID, "[ILLEGAL_GENERATION STALE_MEMBER_EPOCH]")
	f(thread.Group, thread.ID, "[ILLEGAL_GENERATION STALE_MEMBER_EPOCH]")
	f(bt.FreshName("group"), "member", "[ILLEGAL_GENERATION GROUP_ID_NOT_FOUND]")
}

func TestT29BadOffsetsInATransaction(t *testing.T) {
	x, group := newTransactor(t), bt.FreshName("group")
	type request = kmsg.TxnOffsetCommitRequest
	codes(t, "no group, topic, partition, topic id; long metadata",
		"[INVALID_GROUP_ID UNKNOWN_TOPIC_OR_PARTITION UNKNOWN_TOPIC_OR_PARTITION UNKNOWN_TOPIC_ID OFFSET_METADATA_TOO_LARGE]",
		x.Stage(5, "", 1),
		staged(x, 5, group, func(r *request) { r.Topics[0].Topic += "-missing" }),
		staged(x, 5, group, func(r *request) { r.Topics[0].Partitions[0].Partition = 1 }),
		staged(x, 6, group, func(r *request) { r.Topics[0].TopicID[0]++ }),
		staged(x, 5, group, func(r *request) { r.Topics[0].Partitions[0].Metadata = new(string(make([]byte, 4097))) }))
	codes(t, "end", "[0 0]", x.Produce(12, "a"), x.End(5, true))
	bt.Want(t, "offset", x.Conn.Committed(group, x.Topic).Offset, -1)
}
