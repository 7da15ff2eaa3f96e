package protocol

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

func newTransactor(t *testing.T) *bt.Transactor { return newWideTransactor(t, 1) }

func newWideTransactor(t *testing.T, partitions int32) *bt.Transactor {
	b, c := start(t)
	b.SkipOnKafka(t, "it answers CONCURRENT_TRANSACTIONS rather than wait")
	return c.NewTransactor(b.NewTopic(t, partitions, nil))
}

// errorName returns Kafka's name of an error code, or the number of a code that has none, such as 0.
func errorName(code int16) string {
	if err := kerr.TypedErrorForCode(code); err != nil && err.Code == code {
		return err.Message
	}
	return fmt.Sprint(code)
}

func errorNames(codes ...int16) string {
	var names []string
	for _, code := range codes {
		names = append(names, errorName(code))
	}
	return fmt.Sprint(names)
}

// codes compares error codes with a list such as "[0 PRODUCER_FENCED]".
func codes(t *testing.T, what string, want string, got ...int16) {
	t.Helper()
	bt.Want(t, what, errorNames(got...), want)
}

func numbers(t *testing.T, what string, want string, got ...int16) {
	t.Helper()
	bt.Want(t, what, fmt.Sprint(got), want)
}

// completed commits and waits for the markers, which EndTxn does only for a while.
func completed(x *bt.Transactor, version int16) int16 {
	code := x.End(version, true)
	x.AwaitState("CompleteCommit")
	return code
}

// committed describes what a read_committed fetch from the start gets.
func committed(t *testing.T, x *bt.Transactor) string {
	p := x.Conn.FetchParts(bt.CommittedFetch(x.Topic, bt.FetchFrom{}))[0]
	batches, err := bt.DecodeBatches(p.RecordBatches)
	if err != nil {
		t.Fatal(err)
	}
	var firsts []int64
	for _, a := range p.AbortedTransactions {
		firsts = append(firsts, a.FirstOffset)
	}
	return fmt.Sprintf("%d batches, stable %d, high %d, aborted from %v", len(batches), p.LastStableOffset, p.HighWatermark, firsts)
}

func TestT01T02ReadCommittedSeesOnlyEndedTransactions(t *testing.T) {
	x := newTransactor(t)
	x.Conn.MustProduce(x.Topic, 0, bt.BatchOf("plain"))
	codes(t, "produce", "[0 0]", x.Produce(12, "a"), x.Produce(13, "b"))
	x.Conn.MustProduce(x.Topic, 0, bt.BatchOf("behind"))
	bt.Want(t, "while open", committed(t, x), "1 batches, stable 1, high 4, aborted from []")
	codes(t, "abort, then a commit", "[0 0 0]", x.End(5, false), x.Produce(12, "c"), x.End(5, true))
	x.AwaitState("CompleteCommit")
	bt.Want(t, "afterwards", committed(t, x), "7 batches, stable 7, high 7, aborted from [1]")
	bt.Want(t, "read_uncommitted", len(x.Conn.Fetch(x.Topic, 0, 0).AbortedTransactions), 0)
	marker := x.Conn.Batches(x.Topic, 0, 6)[0]
	bt.Want(t, "marker", fmt.Sprint(marker.Attributes, marker.Records[0].Key), "48 [0 0 0 1]")
}

func TestT03LateBatchJoinsNoTransaction(t *testing.T) {
	x := newTransactor(t)
	codes(t, "not enrolled", "[INVALID_TXN_STATE TRANSACTION_ABORTABLE]", x.Produce(9, "a"), x.Produce(11, "a"))
	codes(t, "enrolled, and after the end", "[0 0 0 INVALID_TXN_STATE]", x.Add(), x.Produce(9, "a"), completed(x, 3), x.Produce(9, "late"))
	codes(t, "with a bump", "[0]", x.Produce(12, "b"))
	late := *x
	codes(t, "with a bump", "[0 INVALID_PRODUCER_EPOCH 0]", completed(x, 5), late.Produce(12, "late"), late.End(5, true))
	bt.Want(t, "log", committed(t, x), "4 batches, stable 4, high 4, aborted from []")
}

func TestT04T05ZombiesAreFenced(t *testing.T) {
	x := newTransactor(t)
	codes(t, "produce", "[0]", x.Produce(12, "a"))
	zombie := *x
	codes(t, "take over", "[0]", x.Init(50))
	codes(t, "zombie", "[INVALID_PRODUCER_EPOCH PRODUCER_FENCED INVALID_PRODUCER_EPOCH PRODUCER_FENCED INVALID_PRODUCER_EPOCH]",
		zombie.Produce(12, "b"), zombie.Add(),
		zombie.Stage(5, "g", 1), zombie.End(5, true), zombie.End(1, true))
	codes(t, "until the timeout", "[0]", x.Add())
	x.AwaitState("CompleteAbort")
	codes(t, "after the timeout",
		"[INVALID_PRODUCER_EPOCH INVALID_PRODUCER_EPOCH PRODUCER_FENCED PRODUCER_FENCED PRODUCER_FENCED INVALID_PRODUCER_EPOCH]",
		x.Produce(12, "c"),
		x.Stage(5, "g", 1), x.Add(), x.End(5, true), x.End(4, true), x.End(1, true))
	again := *x
	codes(t, "abort, or a bump with its epoch", "[0 0]", x.End(5, false), again.Bump(5))
	bt.Want(t, "epochs", fmt.Sprint(x.Epoch, again.Epoch), "3 3")
	bt.Want(t, "log", committed(t, x), "3 batches, stable 3, high 3, aborted from [0]")
}

func TestT06OffsetsWaitForTheCommit(t *testing.T) {
	x, group := newTransactor(t), bt.FreshName("group")
	stable := func() string {
		req := &kmsg.OffsetFetchRequest{
			Group:         group,
			RequireStable: true,
			Topics:        []kmsg.OffsetFetchRequestTopic{{Topic: x.Topic.Name, Partitions: []int32{0}}},
		}
		p := x.Conn.Request(req, 7).(*kmsg.OffsetFetchResponse).Topics[0].Partitions[0]
		return fmt.Sprint(errorName(p.ErrorCode), " ", p.Offset)
	}
	codes(t, "stage", "[INVALID_TXN_STATE TRANSACTION_ABORTABLE 0]", x.Stage(3, group, 5), x.Stage(4, group, 5), x.Stage(5, group, 5))
	bt.Want(t, "staged", stable(), "UNSTABLE_OFFSET_COMMIT -1")
	codes(t, "commit", "[0]", x.End(5, true))
	bt.Want(t, "committed", stable(), "0 5")
	codes(t, "abort", "[0 0]", x.Stage(6, group, 9), x.End(5, false))
	bt.Want(t, "aborted", stable(), "0 5")
}

func TestT07T08ToolsFindAndEndATransaction(t *testing.T) {
	x := newTransactor(t)
	codes(t, "produce", "[0]", x.Produce(12, "a"))
	listed := func(pattern string, states ...string) int {
		req := &kmsg.ListTransactionsRequest{TransactionalIDPattern: &pattern, StateFilters: states, DurationFilterMillis: -1}
		return len(x.Conn.Request(req, 2).(*kmsg.ListTransactionsResponse).TransactionStates)
	}
	bt.Want(t, "listed", fmt.Sprint(listed(x.ID), listed(x.ID, "Ongoing"), listed(x.ID, "Empty"), listed(x.ID[1:])), "1 1 0 0")
	bt.Want(t, "start", producers(x)[0].CurrentTxnStartOffset, 0)

	abort := &kmsg.WriteTxnMarkersRequest{Markers: []kmsg.WriteTxnMarkersRequestMarker{{ProducerID: x.ProducerID, CoordinatorEpoch: 1 << 30,
		Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: x.Topic.Name, Partitions: []int32{0}}}}}}
	codes(t, "by hand", "[0]", x.Conn.Request(abort, 1).(*kmsg.WriteTxnMarkersResponse).Markers[0].Topics[0].Partitions[0].ErrorCode)
	bt.Want(t, "log", committed(t, x), "2 batches, stable 2, high 2, aborted from [0]")
	codes(t, "the coordinator is not locked out", "[0]", x.End(5, false))
	x.AwaitState("CompleteAbort")
}

func TestT09OpenTransactionSurvivesAKill(t *testing.T) {
	b := bt.Start(t, nil)
	b.SkipOnKafka(t, "it is killed")
	x := bt.Dial(t, b.Addr).NewTransactor(b.NewTopic(t, 1, nil))
	codes(t, "before", "[0 0 0 0]", x.Produce(12, "a"), x.End(5, false), x.Produce(12, "b"), x.Stage(5, "g", 7))
	b.Kill(t)
	b.Restart(t)
	x.Conn = bt.Dial(t, b.Addr)
	bt.Want(t, "restarted", committed(t, x), "2 batches, stable 2, high 3, aborted from [0]")
	codes(t, "after", "[0 0]", x.Produce(12, "c"), x.End(5, true))
	x.AwaitState("CompleteCommit")
	bt.Want(t, "committed", committed(t, x), "5 batches, stable 5, high 5, aborted from [0]")
	bt.Want(t, "offset", x.Conn.Committed("g", x.Topic).Offset, 7)
}
