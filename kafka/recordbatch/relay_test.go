package recordbatch

import (
	"bytes"
	"math"
	"math/rand/v2"
	"testing"

	"millrace/engine/model"
	"millrace/packed"
	"millrace/perf"
)

// relay returns what the cache gets of a produced batch, or nil, and what a fetch makes of its stored form.
func relay(t *testing.T, wire []byte, limits Limits, fetchCodec model.Codec) (relayed, fetched []byte) {
	t.Helper()
	const offset = 1 << 33
	d := NewDecoder(perf.NewPool(1<<20), nil)
	stored, err := storeWith(d, &limits, wire, offset)
	var h model.AppendHeader
	var b Batch
	for _, err := range []error{err, h.Parse(stored, testIdentity), b.ParseProduced(wire, math.MaxInt), d.Open(&b, &limits), d.Prepare()} {
		if err != nil {
			t.Fatal(err)
		}
	}
	defer d.Close()
	if size := d.RelayedSize(&h, fetchCodec); size > 0 {
		relayed = d.AppendRelayed(nil, wire, &h)
		if len(relayed) != size {
			t.Errorf("%d bytes, announced %d", len(relayed), size)
		}
	}
	return relayed, encodeAll(t, stored, offset)
}

func producedWith(t *testing.T, codec model.Codec, records []testRecord) []byte {
	b := newTestBatch(records)
	b.producerID, b.producerEpoch, b.baseSequence = 9, 2, math.MaxInt32-1
	if codec != model.CodecNone {
		b.attributes, b.body = uint16(codec), compressBody(t, codec, b.body)
	}
	return b.encode()
}

func TestRelayedBatchEqualsTheFetchedOne(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for codec := model.CodecNone; codec <= model.CodecMax; codec++ {
		for range 20 {
			wire := producedWith(t, codec, randomRecords(random, 1+random.IntN(20), 300))
			if relayed, fetched := relay(t, wire, testLimits(), model.CodecNone); !bytes.Equal(relayed, fetched) {
				t.Fatalf("%s, decoded:\n%x\n%x", codec, relayed, fetched)
			}
		}
	}
	kept := testLimits()
	kept.Pack, kept.BatchBytesMax = packed.Default(model.CodecZstd), math.MaxInt
	wire := producedWith(t, model.CodecZstd, randomRecords(random, 20, 300))
	if relayed, fetched := relay(t, wire, kept, model.CodecNone); !bytes.Equal(relayed, fetched) || len(relayed) != len(wire) {
		t.Errorf("kept:\n%x\n%x", relayed, fetched)
	}
}

func TestFramedSnappyIsNotedOnlyIfAllowedAndIsRelayed(t *testing.T) {
	b := newTestBatch(randomRecords(rand.New(rand.NewPCG(1, 2)), 5, 100))
	b.attributes = uint16(model.CodecSnappy)
	b.body, _ = new(packed.Packer).Pack(nil, packed.Method{Codec: model.CodecSnappy, Framed: true}, b.body)
	for notes, want := range map[bool]model.Flags{false: 0, true: model.FlagFramed} {
		limits := testLimits()
		limits.Pack, limits.NotesFraming = packed.Default(model.CodecSnappy), notes
		stored, err := storeWith(NewDecoder(perf.NewPool(1<<20), nil), &limits, b.encode(), 0)
		var h model.AppendHeader
		if err != nil || h.Parse(stored, testIdentity) != nil || h.Flags != want {
			t.Errorf("the flags are %s, want %s: %v", h.Flags, want, err)
		}
		if relayed, fetched := relay(t, b.encode(), limits, model.CodecNone); !bytes.Equal(relayed, fetched) {
			t.Errorf("with the flags %s:\n%x\n%x", want, relayed, fetched)
		}
	}
}

func TestChangedBatchIsNotRelayed(t *testing.T) {
	wire := producedWith(t, model.CodecGzip, randomRecords(rand.New(rand.NewPCG(1, 2)), 5, 100))
	stamped := testLimits()
	stamped.LogAppendTime = true
	if relayed, _ := relay(t, wire, stamped, model.CodecNone); relayed != nil {
		t.Error("relayed with the producer's timestamps")
	}
	if relayed, _ := relay(t, wire, testLimits(), model.CodecZstd); relayed != nil {
		t.Error("relayed without the topic's codec")
	}
}
