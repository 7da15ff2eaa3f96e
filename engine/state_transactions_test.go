package engine

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine/model"
	"millrace/engine/producers"
)

// sent is a batch of one record of a transactional producer.
type sent struct {
	producer int64
	epoch    int16
	sequence int32
	key      string
	ticket   *Ticket
	plain    bool // idempotent, but outside the transaction
}

func (r *testReplica) send(s sent) (*Append, error) {
	a := &Append{ExpectedEpoch: -1, Ticket: s.ticket,
		Header: model.AppendHeader{ProducerID: s.producer, ProducerEpoch: s.epoch, BaseSequence: s.sequence, LastSequence: s.sequence}}
	if !s.plain {
		a.Header.Flags = model.FlagTransactional
	}
	if err := submitPastMaintenance(r.Shard, a, &keyed{records: []keyedRecord{{[]byte(s.key), []byte("v")}}}); err != nil {
		return nil, err
	}
	return a, r.s.sink.wait(r.t, 1)[0].Err
}

// end writes a marker, and does not wait for the high watermark.
func (r *testReplica) end(m Marker) (*Append, error) {
	a := &Append{ExpectedEpoch: -1}
	if err := r.SubmitMarker(a, &m); err != nil {
		return nil, err
	}
	r.must(r.beginExclusive())
	r.endExclusive()
	r.FailWaiting(nil, nil)
	return a, r.s.sink.wait(r.t, 1)[0].Err
}

func markerOf(producer int64, epoch int16, commit, raises bool) Marker {
	return Marker{Marker: model.Marker{Commit: commit}, ProducerID: producer, ProducerEpoch: epoch, Raises: raises}
}

func newLeader(t *testing.T, settings ShardConfig) *testReplica {
	r := newReplica(t, 1, settings)
	r.Lead(0, Unreplicated)
	return r
}

// expect returns a function that checks the outcome of send or end.
func expect(t *testing.T, want error) func(*Append, error) *Append {
	return func(a *Append, err error) *Append {
		t.Helper()
		if !errors.Is(err, want) {
			t.Fatalf("got %v, want %v", err, want)
		}
		return a
	}
}

func (r *testReplica) wantStable(stable int64, aborted string) {
	r.t.Helper()
	state := r.State()
	list, _, err := r.AppendAborted(nil, 0, state.LastStable, true)
	r.must(err)
	if got := fmt.Sprint(list); state.LastStable != stable || got != aborted {
		r.t.Fatalf("last stable offset %d and aborted %s, want %d and %s", state.LastStable, got, stable, aborted)
	}
}

func TestT43LateBatchOpensNoTransaction(t *testing.T) {
	r, ok := newLeader(t, ShardConfig{}), expect(t, nil)
	expect(t, ErrNotEnrolled)(r.send(sent{producer: 1}))
	early, others := r.Ticket(), r.Ticket()
	ok(r.end(markerOf(1, 0, false, false)))
	expect(t, ErrNotEnrolled)(r.send(sent{producer: 1, ticket: &early}))
	ok(r.send(sent{producer: 2, ticket: &others}))

	r.producers.Expire(1<<62, 100)
	expect(t, ErrNotEnrolled)(r.send(sent{producer: 1, ticket: &early}))
	deposed := r.Ticket()
	r.Lead(1, Unreplicated)
	expect(t, ErrNotEnrolled)(r.send(sent{producer: 1, ticket: &deposed}))
	r.wantStable(1, "[]")
}

func TestEpochsAndSequencesAcrossMarkers(t *testing.T) {
	r, ok := newLeader(t, ShardConfig{}), expect(t, nil)
	ticket := func() *Ticket { t := r.Ticket(); t.FromZero = true; return &t }
	expect(t, ErrOutOfOrderSequence)(r.send(sent{producer: 1, sequence: 5, ticket: ticket()}))
	ok(r.send(sent{producer: 1, ticket: ticket()}))
	ok(r.send(sent{producer: 1, sequence: 1}))
	expect(t, ErrOpenTransaction)(r.send(sent{producer: 1, sequence: 2, plain: true}))
	expect(t, ErrOpenTransaction)(r.send(sent{producer: 1, epoch: 1, ticket: ticket()}))
	expect(t, ErrInvalidProducerEpoch)(r.end(markerOf(1, 0, true, true)))

	ok(r.end(markerOf(1, 0, true, false)))
	ok(r.send(sent{producer: 1, sequence: 2, ticket: ticket()}))
	first := ok(r.end(markerOf(1, 1, false, true)))
	expect(t, ErrInvalidProducerEpoch)(r.send(sent{producer: 1, sequence: 2, ticket: ticket()}))
	expect(t, ErrOutOfOrderSequence)(r.send(sent{producer: 1, epoch: 1, sequence: 3, ticket: ticket()}))
	ok(r.send(sent{producer: 1, epoch: 1, ticket: ticket()}))

	r.restart(disktest.CrashKeep)
	r.Lead(1, Unreplicated)
	if again := ok(r.end(markerOf(1, 1, false, true))); !again.Duplicate || again.BaseOffset != first.BaseOffset {
		t.Fatalf("a repeated marker must not end the next transaction: %+v", again)
	}
	r.wantStable(5, "[{1 3 4}]")
	newer := markerOf(1, 2, true, true)
	newer.CoordinatorEpoch = 3
	ok(r.end(newer))
	expect(t, ErrCoordinatorFenced)(r.end(markerOf(1, 2, true, false)))
	if got := r.Producers()[0]; got.Epoch != 2 || got.LastSequence != -1 || got.CoordinatorEpoch != 3 || got.TransactionStart != -1 {
		t.Errorf("%+v", got)
	}
}

func TestT44RepeatedMarkerSucceedsAndEndsNothing(t *testing.T) {
	r, ok := newLeader(t, ShardConfig{}), expect(t, nil)
	ok(r.send(sent{producer: 1, ticket: new(r.Ticket())}))
	ok(r.end(markerOf(1, 1, true, true)))
	ok(r.end(markerOf(1, 1, true, true)))
	ok(r.send(sent{producer: 1, epoch: 1, ticket: new(r.Ticket())}))
	ok(r.end(markerOf(1, 1, true, true)))
	r.wantStable(2, "[]")
}

func TestT45OpenTransactionPinsItsProducer(t *testing.T) {
	r, ok := newLeader(t, ShardConfig{}), expect(t, nil)
	r.s.opts.ProducersMax = 2
	r.producers.Reset(newProducerDirectory(r.s.Store), producers.Home{Transactions: &r.transactions, CheckpointBytes: &r.checkpoint.bytes})
	ok(r.send(sent{producer: 1, ticket: new(r.Ticket())}))
	for id := range int64(3) {
		ok(r.send(sent{producer: 2 + id, plain: true}))
	}
	r.producers.Expire(1<<62, 100)
	if a := ok(r.send(sent{producer: 1})); !a.Duplicate || len(r.Producers()) != 1 {
		t.Fatalf("retry %+v, producers %+v", a, r.Producers())
	}
}

func TestLastStableOffsetWaitsForTheReplicatedMarker(t *testing.T) {
	r, ok := newReplica(t, 1, ShardConfig{}), expect(t, nil)
	r.Lead(0, 2)
	r.put("a=1")
	ok(r.send(sent{producer: 1, ticket: new(r.Ticket())}))
	ok(r.end(markerOf(1, 1, false, true)))
	r.wantStable(1, "[]")
	r.SetReplicatedEnd(3)
	r.wantStable(3, "[{1 1 2}]")
}

// compactsTo compacts, and checks the offsets that are left.
func (r *testReplica) compactsTo(want string) {
	r.t.Helper()
	r.compact()
	var offsets []int64
	for _, h := range r.headers(0) {
		offsets = append(offsets, h.BaseOffset)
	}
	if got := fmt.Sprint(offsets); got != want {
		r.t.Fatalf("offsets %s, want %s", got, want)
	}
}

func TestT46CompactionMakesNoAbortedRecordCommitted(t *testing.T) {
	r, ok := newLeader(t, ShardConfig{CleanupCompact: true, SegmentBytes: 1}), expect(t, nil) // each append is a group of its own
	r.SetTombstoneBound(Unreplicated)
	for epoch, key := range []string{"a", "b", "a"} {
		ok(r.send(sent{producer: 1, epoch: int16(epoch), key: key, ticket: new(r.Ticket())}))
		ok(r.end(markerOf(1, int16(epoch)+1, epoch < 2, true)))
	}
	r.compactsTo("[0 1 2 3 5]")
	r.wantStable(6, "[{1 4 5}]")
	for _, want := range []string{"[0 1 2 3 5 6]", "[0 1 2 3 7]", "[0 1 2 3 8]"} {
		r.put("z=1")
		r.compactsTo(want)
	}
}

func TestT47TruncatedMarkerReopensItsTransaction(t *testing.T) {
	for _, commit := range []bool{true, false} {
		for _, replicated := range []int64{0, Unreplicated} { // the latter as before an unclean election
			r, ok := newReplica(t, 1, ShardConfig{}), expect(t, nil)
			r.Lead(0, replicated)
			for epoch := range int16(2) {
				ok(r.send(sent{producer: 1, epoch: epoch, ticket: new(r.Ticket())}))
				ok(r.end(markerOf(1, epoch+1, commit || epoch == 0, true)))
			}
			r.Follow(1)
			r.must(r.Truncate(3))
			r.Lead(2, Unreplicated)
			r.wantStable(2, "[]")
			ok(r.send(sent{producer: 1, epoch: 1, sequence: 1}))
			ok(r.end(markerOf(1, 2, false, true)))
			r.wantStable(5, "[{1 2 4}]")
		}
	}
}

func TestT48MarkersStayUntilEveryReplicaHasCompacted(t *testing.T) {
	r, ok := newLeader(t, ShardConfig{CleanupCompact: true}), expect(t, nil)
	f := r.compactsTo
	ok(r.send(sent{producer: 1, key: "a", ticket: new(r.Ticket())}))
	ok(r.end(markerOf(1, 1, true, true)))
	ok(r.send(sent{producer: 1, epoch: 1, key: "a", ticket: new(r.Ticket())}))
	f("[0 1 2]")
	ok(r.end(markerOf(1, 2, false, true)))
	r.SetTombstoneBound(0)
	f("[0 1 3]")
	r.wantStable(4, "[{1 2 3}]")
	r.put("a=2")
	f("[1 3 4]")
	f("[1 3 4]") // a replica has not compacted past the markers
	r.wantStable(5, "[]")
	r.SetTombstoneBound(5)
	f("[4]")
}

func TestLongListOfAbortedTransactionsShortensTheRange(t *testing.T) {
	r := newLeader(t, ShardConfig{})
	for range 300 {
		expect(t, nil)(r.send(sent{producer: 1, sequence: int32(r.State().LogEnd / 2), ticket: new(r.Ticket())}))
		expect(t, nil)(r.end(markerOf(1, 0, false, false)))
	}
	if list, end, err := r.AppendAborted(nil, 0, 600, true); err != nil || len(list) != 257 || end != 513 {
		t.Errorf("%d transactions up to offset %d", len(list), end)
	}
}

func TestDurableAppendSurvivesAPowerCut(t *testing.T) {
	r, b := newLeader(t, ShardConfig{}), batchOf(1, 16, 1)
	a := appendOf(b)
	a.Durable = true
	r.must(r.Submit(a, b))
	r.s.sink.wait(t, 1)
	r.put("a=1")
	r.restart(disktest.CrashDrop)
	if r.State().LogEnd != 1 {
		t.Errorf("%+v", r.State())
	}
}

func TestT59PowerCutAfterDeleteRecordsKeepsMarkersAndSequences(t *testing.T) {
	r, ok := newLeader(t, ShardConfig{}), expect(t, nil)
	ok(r.send(sent{producer: 1, ticket: new(r.Ticket())}))
	ok(r.send(sent{producer: 2, plain: true}))
	r.must(r.s.checkpointer.checkpointDirty())
	ok(r.send(sent{producer: 2, sequence: 1, plain: true}))
	ok(r.end(markerOf(1, 0, true, false)))
	_, err := r.DeleteRecords(4)
	r.must(err)
	r.restart(disktest.CrashDrop)
	r.Lead(1, Unreplicated)
	if open := r.OpenTransactions(); open != nil {
		t.Errorf("open transactions: %+v", open)
	}
	ok(r.send(sent{producer: 2, sequence: 2, plain: true}))
	r.wantStable(5, "[]")
}

func TestAgeOfATransactionCountsFromItsFirstBatch(t *testing.T) {
	r, ok := newLeader(t, ShardConfig{}), expect(t, nil)
	clock := &fakeClock{now: time.UnixMilli(1e6)}
	r.s.Close()
	o := (&history{disk: r.disk}).options()
	o.Now = clock.Now
	r.s = openTest(t, o)
	r.ensure()
	r.Lead(1, Unreplicated)
	f := func(epoch int16, sequence int32, want string) {
		t.Helper()
		ticket := r.Ticket()
		ok(r.send(sent{producer: 7, epoch: epoch, sequence: sequence, ticket: &ticket}))
		clock.add(time.Minute)
		if got := fmt.Sprint(r.OpenTransactions()); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
	f(0, 0, "[{7 0 0 0 1m0s}]")
	f(0, 1, "[{7 0 0 0 2m0s}]")
	ok(r.end(markerOf(7, 1, true, true)))
	f(1, 0, "[{7 1 3 0 1m0s}]")
}
