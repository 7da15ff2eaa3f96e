package recordbatch

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"millrace/engine/model"
	"millrace/packed"
	"millrace/perf"
)

func TestCanonicalFormIsWhatUncompressedStores(t *testing.T) {
	rounds := 300
	if testing.Short() {
		rounds /= 4
	}
	d := NewDecoder(perf.NewPool(1<<20), nil)
	var reader packed.Reader
	defer reader.Close()

	for seed := range uint64(rounds) {
		random := rand.New(rand.NewPCG(seed, 0))
		records := randomRecords(random, 1+random.IntN(1<<random.IntN(9)), 1<<random.IntN(12))
		if seed%4 == 0 { // Some of these fill several blocks.
			records = variedRecords(random)
		}
		sent := model.Codec(random.IntN(int(model.CodecMax) + 1))
		wire := producedWith(t, sent, records)
		offset := random.Int64N(1 << random.IntN(62))

		limits := testLimits()
		limits.LogAppendTime = random.IntN(3) == 0
		want, err := storeWith(d, &limits, wire, offset)
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}

		// The topic keeps the producer's codec, or names one.
		kept := sent
		if sent == model.CodecNone || random.IntN(4) == 0 {
			kept = 1 + model.Codec(random.IntN(int(model.CodecMax)))
		}
		limits.Pack = packed.Default(kept)
		limits.BatchBytesMax = 64 << 20
		stored, err := storeWith(d, &limits, wire, offset)
		var h, wantHeader model.AppendHeader
		if err != nil || h.Parse(stored, testIdentity) != nil || wantHeader.Parse(want, testIdentity) != nil || !h.Packed() {
			t.Fatalf("seed %d: the append is %+v: %v", seed, h, err)
		}

		bound := packed.CanonicalBytesMax(&h)
		got, err := reader.Canonical([]byte("before"), &h, stored)
		if err != nil || !bytes.Equal(got, append([]byte("before"), want...)) || h != wantHeader || int64(len(want)) > bound {
			t.Fatalf("seed %d: %v kept as %v, LogAppendTime %v: the header is %+v, want %+v within %d bytes: %v",
				seed, sent, kept, limits.LogAppendTime, h, wantHeader, bound, err)
		}
		if again, err := reader.Canonical(nil, &h, want); err != nil || !bytes.Equal(again, want) {
			t.Fatalf("seed %d: the canonical form has another one: %v", seed, err)
		}
	}
}
