package producers

import (
	"errors"
	"math"
	"runtime"
	"testing"

	"millrace/engine/logstate"
	"millrace/engine/model"
)

// producerDriver feeds a table as a shard does.
type producerDriver struct {
	t     *testing.T
	table stateSet
	next  int64
}

func (d *producerDriver) send(id int64, epoch int16, sequence, n int32) (base int64, duplicate bool, err error) {
	h := model.AppendHeader{ProducerID: id, ProducerEpoch: epoch, BaseSequence: sequence,
		LastSequence: NextSequence(sequence, n-1), Kind: model.KindData}
	repeated, err := d.table.byID[id].check(&h)
	if err != nil {
		return -1, false, err
	}
	if repeated != nil {
		return repeated.baseOffset, true, nil
	}
	h.BaseOffset, h.LastOffset = d.next, d.next+int64(n)-1
	var undo producerUndo
	d.table.apply(logstate.Append{Header: &h, Now: d.next}, &undo)
	d.next += int64(n)
	return h.BaseOffset, false, nil
}

func (d *producerDriver) want(id int64, epoch int16, sequence, n int32, base int64, duplicate bool, want error) {
	d.t.Helper()
	got, again, err := d.send(id, epoch, sequence, n)
	if !errors.Is(err, want) || err == nil && (got != base || again != duplicate) {
		d.t.Errorf("producer %d epoch %d sequence %d+%d: got %d, %v, %v", id, epoch, sequence, n, got, again, err)
	}
}

func TestD01ToD12Producers(t *testing.T) {
	d := producerDriver{t: t}
	for i := range int32(5) {
		d.want(1, 0, i*10, 10, int64(i)*10, false, nil)
	}
	for i := range int32(5) {
		d.want(1, 0, i*10, 10, int64(i)*10, true, nil) // D01
	}
	d.want(1, 0, 50, 10, 50, false, nil)
	d.want(1, 0, 60, 10, 60, false, nil)
	d.want(1, 0, 0, 10, -1, false, ErrOutOfOrderSequence)  // D02
	d.want(1, 0, 75, 10, -1, false, ErrOutOfOrderSequence) // D03
	d.want(1, 0, 70, 10, 70, false, nil)
	d.want(1, 0, 70, 5, -1, false, ErrOutOfOrderSequence)  // D12
	d.want(1, 0, 75, 10, -1, false, ErrOutOfOrderSequence) // D12
	d.want(1, 1, 3, 1, -1, false, ErrOutOfOrderSequence)   // D06
	d.want(1, 1, 0, 1, 80, false, nil)
	d.want(1, 0, 80, 1, -1, false, ErrInvalidProducerEpoch)
	d.want(2, 0, 5, 1, 81, false, nil) // M05
	d.want(3, 0, math.MaxInt32-4, 5, 82, false, nil)
	d.want(3, 0, 0, 3, 87, false, nil) // after the largest sequence comes 0
	d.want(3, 0, math.MaxInt32-4, 5, 82, true, nil)
	d.want(4, 0, math.MaxInt32-1, 4, 90, false, nil) // wraps around
	d.want(4, 0, 2, 1, 94, false, nil)
}

func TestProducerRevert(t *testing.T) {
	d := producerDriver{t: t}
	for i := range int32(7) {
		d.want(1, 0, i, 1, int64(i), false, nil)
	}
	var undo [3]producerUndo
	for i := range undo {
		h := model.AppendHeader{ProducerID: 1, ProducerEpoch: 0, BaseSequence: 7 + int32(i), LastSequence: 7 + int32(i),
			BaseOffset: d.next + int64(i), LastOffset: d.next + int64(i)}
		if i == 2 {
			h.ProducerEpoch, h.BaseSequence, h.LastSequence = 1, 0, 0
		}
		d.table.apply(logstate.Append{Header: &h}, &undo[i])
	}
	var fresh producerUndo
	d.table.apply(logstate.Append{Header: &model.AppendHeader{ProducerID: 5}}, &fresh)
	d.table.revert(&fresh)
	for i := len(undo) - 1; i >= 0; i-- {
		d.table.revert(&undo[i])
	}
	if d.table.byID[5] != nil {
		t.Error("a producer stays that wrote nothing")
	}
	for i := range int32(5) {
		d.want(1, 0, 2+i, 1, int64(2+i), true, nil)
	}
	d.want(1, 0, 7, 1, 7, false, nil)
}

func TestD16ProducersAreBounded(t *testing.T) {
	d := producerDriver{t: t}
	d.table.max = 1000
	for i := range int64(200_000) {
		d.want(i, 0, 0, 1, i, false, nil)
	}
	if n := len(d.table.byID); n != 1000 || d.table.evictedBelow != 199_000 {
		t.Errorf("%d producers, evicted below id %d", n, d.table.evictedBelow)
	}
	d.want(5, 0, 77, 1, 200_000, false, nil)      // evicted, so any sequence is accepted
	d.want(199_999, 0, 0, 1, 199_999, true, nil)  // remembered
	d.table.Expire(199_500, math.MaxInt)          // seen is the offset here
	d.want(199_400, 0, 1, 1, 200_001, false, nil) // as new
	d.want(199_600, 0, 0, 1, 199_600, true, nil)  // remembered
	if n := len(d.table.byID); n > 600 {
		t.Errorf("%d producers after expiry", n)
	}
}

func TestProducersAreChargedWhatTheHeapHolds(t *testing.T) {
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	f := func(what string, producers int64, batches int32, most int, expired int64) {
		t.Helper()
		table := &stateSet{max: most}
		for id := range producers {
			for sequence := range batches {
				h := model.AppendHeader{ProducerID: id, BaseSequence: sequence, LastSequence: sequence}
				table.apply(logstate.Append{Header: &h, Now: id}, nil)
			}
		}
		table.Expire(expired, math.MaxInt)
		heap() // Finalizers of earlier tests free their memory.
		with, n, charged := heap(), int64(len(table.byID)), table.bytes
		table.Clear()
		held := with - heap()
		t.Logf("%s: %d bytes of heap per state, %d charged", what, held/n, charged/n)
		if held > charged*5/4 || held < charged*3/4 {
			t.Errorf("%s: %d bytes are charged, and the heap holds %d", what, charged, held)
		}
	}
	f("one batch", 50_000, 1, 0, 0)
	f("five batches", 30_000, 5, 0, 0)
	f("under eviction", 100_000, 1, 30_000, 0)
	f("after most have expired", 100_000, 1, 0, 85_000)
}

// BenchmarkIdempotence measures the extra cost of an idempotent producer's batch: checking the last five batches, and recording
// this one with its undo entry.
func BenchmarkIdempotence(b *testing.B) {
	const records = 100
	table := stateSet{byID: map[int64]*state{}, max: 100_000}
	var undo producerUndo
	h := model.AppendHeader{ProducerID: 7, RecordCount: records}
	b.ReportAllocs()
	for i := range b.N {
		h.BaseSequence = int32(int64(i) * records % (1 << 31))
		h.LastSequence = int32((int64(i)*records + records - 1) % (1 << 31))
		h.BaseOffset, h.LastOffset = int64(i)*records, int64(i)*records+records-1
		if repeated, err := table.byID[h.ProducerID].check(&h); err != nil || repeated != nil {
			b.Fatal(repeated, err)
		}
		table.apply(logstate.Append{Header: &h, Now: int64(i)}, &undo)
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/records, "ns/record")
}
