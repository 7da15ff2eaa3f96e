package recordbatch

import (
	"bytes"
	"testing"

	"millrace/engine/model"
	"millrace/packed"
	"millrace/perf"
)

func storePacked(t *testing.T, codec model.Codec, records []testRecord) (wire, stored []byte) {
	raw, _, _ := testRecords(records)
	limits := testLimits()
	limits.Pack, wire = packed.Default(codec), compressed(codec, records, compressBody(t, codec, raw))
	stored, err := storeWith(NewDecoder(perf.NewPool(0), nil), &limits, wire, 0)
	if err != nil {
		t.Fatal(err)
	}
	return wire, stored
}

func TestPackedBatchLeavesAsItCame(t *testing.T) {
	wire, stored := storePacked(t, model.CodecZstd, someRecords(20))
	in, res, out := Input{Span: stored, Identity: testIdentity, UpTo: 20, MaxBytes: len(wire)}, Result{}, make([]byte, 0, len(wire))
	var err error
	fetch := func() { out, err = AppendBatches(out[:0], &in, &res) }
	if n := testing.AllocsPerRun(10, fetch); n != 0 || err != nil || !bytes.Equal(out[magicEnd:], wire[magicEnd:]) {
		t.Fatalf("%v allocations, %v:\n%x\n%x", n, err, out, wire)
	}
	for bit := range 8 * len(stored) {
		stored[bit/8] ^= 1 << (bit % 8)
		fetch()
		if err == nil || len(out) > 0 {
			t.Fatalf("bit %d was served", bit)
		}
		stored[bit/8] ^= 1 << (bit % 8)
	}
	in.MaxBytes--
	fetch()
	if err != nil || len(out) > 0 {
		t.Errorf("%d bytes above the limit: %v", len(out), err)
	}
}

func TestPackedAppendStopsAtTheBound(t *testing.T) {
	records := someRecords(20)
	_, stored := storePacked(t, model.CodecLZ4, records)
	in, res := Input{Span: stored, Identity: testIdentity, UpTo: 7, MaxBytes: 1 << 20}, Result{}
	out, err := new(Compressor).AppendBatches(nil, &in, &res)
	if err != nil || res.NextOffset != 7 {
		t.Fatal(res, err)
	}
	sameRecords(t, records[:7], readBatches(t, out))
}

func TestPackedProduceDoesNotAllocate(t *testing.T) {
	for _, codec := range []model.Codec{model.CodecSnappy, model.CodecLZ4, model.CodecZstd} {
		wire, stored := storePacked(t, codec, someRecords(200))
		d, limits := NewDecoder(perf.NewPool(1<<24), nil), testLimits()
		limits.Pack = packed.Default(codec)
		var b Batch
		var builder model.Builder
		if n := testing.AllocsPerRun(10, func() {
			builder.Begin(stored[:0], testIdentity, &model.AppendHeader{}, 0)
			if b.ParseProduced(wire, 1<<20) != nil || d.Open(&b, &limits) != nil || d.Compresses() ||
				d.Prepare() != nil || d.EncodeAppend(&builder, 0) != nil {
				t.Fatal("not kept")
			}
		}); n != 0 {
			t.Errorf("%s: %v allocations", codec, n)
		}
	}
}
