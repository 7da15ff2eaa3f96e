package protocol

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// delivered returns the values of a fetch that a read_committed client passes to the application.
func delivered(t *testing.T, p kmsg.FetchResponseTopicPartition, from int64) string {
	t.Helper()
	records, _, err := bt.Delivered(p, from)
	if err != nil || p.ErrorCode != bt.ErrNone {
		t.Fatalf("error %d, %v", p.ErrorCode, err)
	}
	var values []string
	for _, r := range records {
		values = append(values, string(r.Value))
	}
	return strings.Join(values, " ")
}

func readFrom(t *testing.T, x *bt.Transactor, from int64) string {
	t.Helper()
	return delivered(t, x.Conn.FetchParts(bt.CommittedFetch(x.Topic, bt.FetchFrom{Offset: from}))[0], from)
}

func TestT30OldestOpenTransactionHoldsReaders(t *testing.T) {
	x := newTransactor(t)
	y, listed := x.Conn.NewTransactor(x.Topic), x.Conn.NewTransactor(x.Topic)
	codes(t, "the later one commits", "[0 0 0 0]", listed.Add(), x.Produce(12, "a"), y.Produce(12, "b"), y.End(5, true))
	y.AwaitState("CompleteCommit")
	bt.Want(t, "held", committed(t, x), "0 batches, stable 0, high 3, aborted from []")
	bt.Want(t, "above the last stable offset", readFrom(t, x, 1), "")
	bt.Want(t, "read_uncommitted", len(x.Conn.Batches(x.Topic, 0, 0)), 3)
	codes(t, "the first one too", "[0]", x.End(5, true))
	x.AwaitState("CompleteCommit")
	bt.Want(t, "being enrolled holds nothing", committed(t, x), "4 batches, stable 4, high 4, aborted from []")
}

func TestT31AbortedRecordsAreHiddenAtEveryBoundOfAFetch(t *testing.T) {
	x := newTransactor(t)
	by := map[byte]*bt.Transactor{'x': x, 'y': x.Conn.NewTransactor(x.Topic), 'z': x.Conn.NewTransactor(x.Topic)}
	x.Conn.Fetch(x.Topic, 0, 0)                                                    // a reader makes the broker cache
	log := strings.Fields("x- y+ x- x. x+ y+ y! x! y- x- z+ y. y- x. z! y. y+ y!") // aborted and committed records; abort, commit
	for offset, word := range log {
		if p := by[word[0]]; word[1] == '-' || word[1] == '+' {
			codes(t, word, "[0]", p.Produce(12, fmt.Sprint(offset)))
		} else {
			codes(t, word, "[0]", p.End(5, word[1] == '!'))
			p.AwaitState(map[byte]string{'!': "CompleteCommit", '.': "CompleteAbort"}[word[1]])
		}
		for from := range int64(offset + 1) {
			for _, limit := range []int32{1, 250, 10_000} {
				wantOnlyCommitted(t, x, log, bt.FetchFrom{Offset: from, BytesMax: limit})
			}
		}
	}
}

// wantOnlyCommitted fetches by v9, which reads the disk, and by v12, which may use the cache of the newest batches.
func wantOnlyCommitted(t *testing.T, x *bt.Transactor, log []string, from bt.FetchFrom) {
	for _, version := range []int16{9, 12} {
		req := bt.CommittedFetch(x.Topic, from)
		req.Version = version
		p := x.Conn.FetchParts(req)[0]
		_, next, _ := bt.Delivered(p, from.Offset)
		var want []string
		for offset := from.Offset; offset < min(max(next, from.Offset+1), p.LastStableOffset); offset++ {
			if log[offset][1] == '+' {
				want = append(want, fmt.Sprint(offset))
			}
		}
		if got := delivered(t, p, from.Offset); got != strings.Join(want, " ") {
			t.Fatalf("v%d, %+v, last stable offset %d: got %q, want %q", version, from, p.LastStableOffset, got, want)
		}
	}
}

func TestT32LongPollWaitsForTheEndOfTheTransaction(t *testing.T) {
	x := newTransactor(t)
	reader, req := bt.Dial(t, x.Conn.NetConn.RemoteAddr().String()), bt.CommittedFetch(x.Topic, bt.FetchFrom{})
	req.MaxWaitMillis = 2 * int32(bt.Patience.Milliseconds())
	codes(t, "produce", "[0]", x.Produce(12, "a"))
	correlation := reader.Send(req, 12)
	x.Conn.MustProduce(x.Topic, 0, bt.BatchOf("behind"))
	if _, err := reader.ReadFrame(100 * time.Millisecond); err == nil {
		t.Fatal("answered while nothing is stable")
	}
	codes(t, "abort", "[0]", x.End(5, false))
	bt.Want(t, "answer", delivered(t, reader.Receive(req, correlation).(*kmsg.FetchResponse).Topics[0].Partitions[0], 0), "behind")
}

func TestT33BytesOfMarkers(t *testing.T) {
	x := newTransactor(t)
	codes(t, "commit and abort", "[0 0 0 0]", x.Produce(12, "a"), x.End(5, true), x.Produce(12, "b"), x.End(5, false))
	x.AwaitState("CompleteAbort")
	for offset, want := range map[int64]string{1: "0x30 1 -1 1 00000001 0000 6 0", 3: "0x30 1 -1 2 00000000 0000 6 0"} {
		m := x.Conn.Batches(x.Topic, 0, offset)[0]
		r := m.Records[0]
		bt.Want(t, "attributes, records, sequence, epoch, key, version and length of the value, headers",
			fmt.Sprintf("%#x %d %d %d %x %x %d %d", m.Attributes, len(m.Records), m.BaseSequence,
				m.ProducerEpoch, r.Key, r.Value[:2], len(r.Value), len(r.Headers)), want)
		bt.Want(t, "producer", m.ProducerID, x.ProducerID)
	}
}

func TestT34ListOffsetsByIsolationLevel(t *testing.T) {
	x, began := newTransactor(t), bt.Now()
	x.Conn.MustProduce(x.Topic, 0, bt.NewBatch(bt.Values(began-1000, "plain")...))
	codes(t, "produce", "[0]", x.Produce(12, "open"))
	later := bt.Now() + 1
	x.Conn.MustProduce(x.Topic, 0, bt.NewBatch(bt.Values(later, "plain")...))
	list := func(isolation int8, timestamps ...int64) []int16 {
		return each(timestamps, func(timestamp int64) int16 {
			req := bt.ListOffsetsRequest(x.Topic, 0, timestamp)
			req.IsolationLevel = isolation
			return int16(x.Conn.Request(req, 9).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset)
		})
	}
	numbers(t, "read_uncommitted", "[3 0 2 0 1 2]", list(0, -1, -2, -3, began-1000, began, later)...)
	numbers(t, "read_committed", "[1 0 -1 0 -1 -1]", list(1, -1, -2, -3, began-1000, began, later)...)
	codes(t, "abort", "[0]", x.End(5, false))
	x.AwaitState("CompleteAbort")
	numbers(t, "aborted records count", "[4 1]", list(1, -1, began)...)
}

func TestT35DeleteRecordsInsideATransaction(t *testing.T) {
	x := newTransactor(t)
	trim := func(to int64) string {
		deletion := x.Conn.Request(bt.DeleteRecordsRequest(x.Topic, 0, to), 2).(*kmsg.DeleteRecordsResponse)
		start := deletion.Topics[0].Partitions[0].LowWatermark
		return fmt.Sprint(start, x.Conn.Fetch(x.Topic, 0, start).LastStableOffset)
	}
	codes(t, "produce", "[0 0 0]", x.Produce(12, "a"), x.Produce(12, "b"), x.Produce(12, "c"))
	bt.Want(t, "log start and last stable offset", trim(2)+", "+trim(-1), "2 2, 3 3")
	x.Conn.MustProduce(x.Topic, 0, bt.BatchOf("plain"))
	bt.Want(t, "while open", readFrom(t, x, 3), "")
	codes(t, "abort", "[0 0]", x.Produce(12, "d"), x.End(5, false))
	x.AwaitState("CompleteAbort")
	bt.Want(t, "aborted", readFrom(t, x, 3), "plain")
}

// EndTxn waits for the markers only for a limited time, so a slow response guarantees nothing.
func TestT36CommitIsReadableWhenItReturns(t *testing.T) {
	x := newTransactor(t)
	for i := range int64(30) {
		codes(t, "produce", "[0]", x.Produce(12, "a"))
		began := time.Now()
		codes(t, "commit", "[0]", x.End(5, true))
		if time.Since(began) < 50*time.Millisecond {
			bt.Want(t, "at once", readFrom(t, x, 2*i), "a")
		}
	}
}

func TestT37DescribeAndListTransactions(t *testing.T) {
	x := newTransactor(t)
	codes(t, "unknown, empty", "[TRANSACTIONAL_ID_NOT_FOUND INVALID_REQUEST]",
		each(strangers(x)[3:], func(y *bt.Transactor) int16 { return y.Describe().ErrorCode })...)
	idle, began := x.Conn.NewTransactor(x.Topic), bt.Now()
	codes(t, "produce", "[0]", x.Produce(12, "a"))
	bt.Want(t, "started", x.Describe().StartTimestamp >= began, true)
	f := func(want string, change func(*kmsg.ListTransactionsRequest)) {
		t.Helper()
		req := &kmsg.ListTransactionsRequest{ProducerIDFilters: []int64{idle.ProducerID, x.ProducerID}, DurationFilterMillis: -1}
		change(req)
		resp := x.Conn.Request(req, 2).(*kmsg.ListTransactionsResponse)
		var states []string
		for _, s := range resp.TransactionStates {
			states = append(states, s.TransactionState)
		}
		slices.Sort(states)
		bt.Want(t, "code, states, unknown filters", fmt.Sprint(errorName(resp.ErrorCode), " ", states, resp.UnknownStateFilters), want)
	}
	type request = kmsg.ListTransactionsRequest
	f("0 [Empty Ongoing] []", func(r *request) { r.TransactionalIDPattern = new("") })
	f("0 [Empty] [ongoing Nonsense]", func(r *request) { r.StateFilters = []string{"Empty", "ongoing", "Nonsense"} })
	f("0 [] [Nonsense]", func(r *request) { r.StateFilters = []string{"Nonsense"} })
	f("0 [Ongoing] []", func(r *request) { r.ProducerIDFilters = r.ProducerIDFilters[1:] })
	f("0 [Empty] []", func(r *request) { r.DurationFilterMillis = 3_600_000 })
	f("0 [] []", func(r *request) { r.StateFilters, r.TransactionalIDPattern = []string{"Empty"}, &x.ID })
	f("INVALID_REGULAR_EXPRESSION [] []", func(r *request) { r.TransactionalIDPattern = new("(") })
}

func producers(x *bt.Transactor) []kmsg.DescribeProducersResponseTopicPartitionActiveProducer {
	return x.Conn.Request(bt.Minimal(61, 0, x.Topic), 0).(*kmsg.DescribeProducersResponse).Topics[0].Partitions[0].ActiveProducers
}

func TestT38DescribeProducersShowsTheTransaction(t *testing.T) {
	x := newTransactor(t)
	f := func(want string) {
		t.Helper()
		p := producers(x)[0]
		bt.Want(t, "epoch, sequence, start, has a coordinator",
			fmt.Sprint(p.ProducerEpoch, p.LastSequence, p.CurrentTxnStartOffset, p.CoordinatorEpoch >= 0), want)
	}
	x.Conn.MustProduce(x.Topic, 0, bt.BatchOf("plain"))
	codes(t, "produce", "[0 0]", x.Produce(12, "a"), x.Produce(12, "b"))
	f("0 1 1 false")
	codes(t, "commit", "[0]", x.End(5, true))
	x.AwaitState("CompleteCommit")
	f("1 -1 -1 true")
}

func TestT39WriteTxnMarkersChecksEpochs(t *testing.T) {
	x := newTransactor(t)
	abort := func(y *bt.Transactor, coordinator int32, transactionVersion int8, partition int32) int16 {
		req := &kmsg.WriteTxnMarkersRequest{Markers: []kmsg.WriteTxnMarkersRequestMarker{{ProducerID: y.ProducerID, ProducerEpoch: y.Epoch,
			CoordinatorEpoch: coordinator, TransactionVersion: transactionVersion,
			Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: y.Topic.Name, Partitions: []int32{partition}}}}}}
		return x.Conn.Request(req, 2).(*kmsg.WriteTxnMarkersResponse).Markers[0].Topics[0].Partitions[0].ErrorCode
	}
	codes(t, "open", "[0 0]", x.Init(60_000), x.Produce(12, "a"))
	codes(t, "behind, not bumped, no partition", "[INVALID_PRODUCER_EPOCH INVALID_PRODUCER_EPOCH UNKNOWN_TOPIC_OR_PARTITION]",
		abort(strangers(x)[0], 5, 0, 0), abort(x, 5, 2, 0), abort(x, 5, 0, 1))
	codes(t, "abort, older coordinator, again, unknown producer", "[0 TRANSACTION_COORDINATOR_FENCED 0 0]",
		abort(x, 5, 0, 0), abort(x, 4, 0, 0), abort(x, 5, 0, 0), abort(strangers(x)[2], 0, 0, 0))
	bt.Want(t, "log", committed(t, x), "4 batches, stable 4, high 4, aborted from [0]")
	wantState(t, x, "Ongoing 1 1")
}

func TestT40VersionsOfTransactions(t *testing.T) {
	x := newTransactor(t)
	versions := x.Conn.Versions()
	for key, want := range map[int16][2]int16{22: {0, 5}, 24: {0, 5}, 25: {0, 4},
		26: {0, 5}, 27: {1, 2}, 28: {0, 6}, 61: {0, 0}, 65: {0, 0}, 66: {0, 2}} {
		bt.Want(t, kmsg.NameForKey(key), versions[key], want)
	}
	lower := &kmsg.UpdateFeaturesRequest{FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: "transaction.version",
		MaxVersionLevel: 1, UpgradeType: 2}}}
	bt.Want(t, "a downgrade is refused", x.Conn.Request(lower, 2).(*kmsg.UpdateFeaturesResponse).ErrorCode != bt.ErrNone, true)
	resp := x.Conn.Request(&kmsg.ApiVersionsRequest{ClientSoftwareName: "t", ClientSoftwareVersion: "1"}, 4).(*kmsg.ApiVersionsResponse)
	for _, want := range []string{"{transaction.version 0 2 ", "{transaction.version 2 2 "} {
		bt.Want(t, want, strings.Contains(fmt.Sprint(resp.SupportedFeatures, resp.FinalizedFeatures), want), true)
	}
	x.Conn.Send(&kmsg.InitProducerIDRequest{TransactionalID: &x.ID, TransactionTimeoutMillis: 1000}, 6)
	x.Conn.MustClose()
}

func TestT42OpenTransactionOutlastsProducerExpiry(t *testing.T) {
	b := bt.Start(t, map[string]string{"producer.id.expiration.ms": "100", "log.retention.check.interval.ms": "50"})
	x := bt.Dial(t, b.Addr).NewTransactor(b.NewTopic(t, 1, nil))
	codes(t, "produce", "[0]", x.Produce(12, "a"))
	id, epoch := x.Conn.ProducerID()
	x.Conn.MustProduce(x.Topic, 0, bt.BatchOf("plain").Idempotent(id, epoch, 0))
	bt.Eventually(t, "the idempotent producer expires", func() bool { return len(producers(x)) < 2 })
	codes(t, "the open one goes on", "[0 0]", x.Produce(12, "b"), x.End(5, false))
	bt.Eventually(t, "it expires after its end", func() bool { return len(producers(x)) == 0 })
	codes(t, "the next transaction", "[0]", x.Produce(12, "c"))
	bt.Want(t, "still aborted", readFrom(t, x, 0), "plain")
}
