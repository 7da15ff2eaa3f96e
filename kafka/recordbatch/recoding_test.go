package recordbatch

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"millrace/engine/model"
	"millrace/kafka/fetchcodec"
	"millrace/packed"
	"millrace/perf"
)

// storeAs stores records that were sent with one codec, packed with another or decoded.
func storeAs(t *testing.T, limits Limits, sent, body model.Codec, records []testRecord, offset int64) []byte {
	t.Helper()
	raw, _, _ := testRecords(records)
	limits.Pack = packed.Default(body)
	limits.BatchBytesMax = 1 << 30
	stored, err := storeWith(NewDecoder(perf.NewPool(0), nil), &limits, compressed(sent, records, compressBody(t, sent, raw)), offset)
	if err != nil {
		t.Fatal(err)
	}
	return stored
}

func TestEachAppendGetsItsCodec(t *testing.T) {
	records := slices.Repeat([]testRecord{{timestamp: testNow, value: make([]byte, 100)}}, 10)
	var span []byte
	for i := range 9 { // decoded from each codec, and then packed with each
		sent := model.Codec(i%5 + i/5)
		span = append(span, storeAs(t, testLimits(), sent, sent*model.Codec(i/5), records, int64(10*i))...)
	}

	f := func(mode fetchcodec.Mode, noZstd bool, want string) {
		t.Helper()
		in := Input{Span: span, Identity: testIdentity, UpTo: 90, MaxBytes: 1 << 20, Mode: mode, NoZstd: noZstd}
		if recodes := want != "000001234"; in.Recodes() != recodes {
			t.Errorf("mode %d: Recodes is not %t", mode, recodes)
		}
		c := Compressor{Method: packed.Default(model.CodecGzip)}
		wire, err := c.AppendBatches(nil, &in, new(Result))
		got := ""
		for _, b := range parseAll(t, wire) {
			got += fmt.Sprintf("%d", b.Codec())
		}
		if err != nil || got != want {
			t.Errorf("mode %d: codecs %s, want %s: %v", mode, got, want, err)
		}
		sameRecords(t, slices.Repeat(records, 9), readBatches(t, wire))
	}
	f(fetchcodec.AsStored, false, "000001234")
	f(fetchcodec.AsStored, true, "000001230")
	f(fetchcodec.AsProduced, false, "012341234")
	f(fetchcodec.AsProduced, true, "012301230")
	f(fetchcodec.Named, false, "111111234")
	f(fetchcodec.Uncompressed, false, "000000000")
}

func TestReachIsWhereTheCompressorStops(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var span []byte
	end := int64(0)
	for i := range 6 {
		records := slices.Repeat([]testRecord{{timestamp: testNow, value: make([]byte, 20_000)}}, 1+rng.IntN(20))
		span = append(span, storeAs(t, testLimits(), model.CodecLZ4, model.CodecLZ4*model.Codec(i%3/2), records, end)...)
		end += int64(len(records))
	}

	var c Compressor
	for range 50 {
		in := Input{Identity: testIdentity, UpTo: end, MaxBytes: 1 << 30, Mode: fetchcodec.AsProduced}
		for rest := span; len(rest) > 0; {
			in.Span = rest[:min(len(rest), 140_000+rng.IntN(300_000))]
			next, _ := in.Reach(1 << 30)
			var res Result
			if _, err := c.AppendBatches(nil, &in, &res); err != nil || res.NextOffset != next {
				t.Fatalf("from offset %d it reaches %d, and not %d: %v", in.From, res.NextOffset, next, err)
			}
			in.From, in.AtBlock, rest = next, res.AtBlock, rest[res.Consumed:]
		}
	}
}

func TestLargePackedAppendIsUnpackedIntoSeveralBatches(t *testing.T) {
	records := slices.Repeat([]testRecord{{timestamp: testNow, value: make([]byte, 1000)}}, 600)
	records[300].value = make([]byte, 300_000)
	stored := storeAs(t, testLimits(), model.CodecZstd, model.CodecZstd, records, 0)
	in := Input{Span: stored, Identity: testIdentity, From: 7, UpTo: 600, MaxBytes: 1 << 30, Mode: fetchcodec.Uncompressed}
	wire, err := new(Compressor).AppendBatches(nil, &in, new(Result))
	if err != nil {
		t.Fatal(err)
	}

	sameRecords(t, records[7:], readBatches(t, wire))
	next := int64(7)
	for _, b := range parseAll(t, wire) {
		if b.BaseOffset != next || (b.Count > 1 && b.Size() > model.BlockPayloadTarget) {
			t.Errorf("after offset %d come %d records in %d bytes from offset %d", next, b.Count, b.Size(), b.BaseOffset)
		}
		next = b.End()
	}
}

// kafka-go adds each record's delta to the batch's base, whatever its timestamp type.
func TestLogAppendTimeShowsTheAppendsTimeOrTheProducers(t *testing.T) {
	const day = 86_400_000
	records := []testRecord{{timestamp: testNow - day, value: []byte("old")}, {timestamp: testNow - 5, value: []byte("new")}}
	limits := testLimits()
	limits.LogAppendTime = true
	f := func(stored []byte, mode fetchcodec.Mode, want ...int64) {
		t.Helper()
		in := Input{Span: stored, Identity: testIdentity, UpTo: 2, MaxBytes: 1 << 20, Mode: mode}
		wire, err := new(Compressor).AppendBatches(nil, &in, new(Result))
		if err != nil {
			t.Fatal(err)
		}
		b := parseAll(t, wire)[0]
		var got []int64
		for list := decompressBody(t, b.Codec(), b.Records); len(list) > 0; {
			var r model.Record
			_, size := packed.ParseRecord(list, &r)
			got, list = append(got, b.BaseTimestamp+r.TimestampDelta), list[size:]
		}
		if !slices.Equal(got, want) || !b.LogAppendTime() || b.MaxTimestamp != testNow {
			t.Errorf("times %v up to %d, want %v", got, b.MaxTimestamp, want)
		}
	}
	kept := storeAs(t, limits, model.CodecLZ4, model.CodecLZ4, records, 0)
	f(kept, fetchcodec.AsStored, testNow-day, testNow-5)
	f(kept, fetchcodec.Uncompressed, testNow, testNow)
	f(storeAs(t, limits, model.CodecLZ4, model.CodecGzip, records, 0), fetchcodec.Named, testNow, testNow)

	var h model.AppendHeader
	if err := h.Parse(kept, testIdentity); err != nil {
		t.Fatal(err)
	}
	canonical, err := new(packed.Reader).Canonical(nil, &h, kept)
	if err != nil || !bytes.Equal(canonical, storeAs(t, limits, model.CodecLZ4, model.CodecNone, records, 0)) {
		t.Errorf("the canonical form is not the decoded one: %v", err)
	}
}

// Every byte of a few records takes the values that mean something in a varint or a length.
func TestKeepingAcceptsWhatDecodingAccepts(t *testing.T) {
	value := bytes.Repeat([]byte{1}, 70)
	records := []testRecord{{timestamp: 900, key: value[:0]}, {timestamp: 1200, key: value[:3], value: value},
		{timestamp: 899, key: value, value: value[:1], headers: []testHeader{{value[:1], nil}, {value[:0], value[:2]}}},
		{timestamp: 900, value: value[:2]}, {timestamp: 900, key: value[:1], value: value}}
	raw, _, _ := testRecords(records)
	d := NewDecoder(perf.NewPool(1<<20), nil)
	for i, was := range raw {
		for _, raw[i] = range []byte{0, 1, 2, 3, 8, 0x7f, 0x80, 0xff, was - 2, was - 1, was + 1, was + 2, was ^ 0x80, was} {
			wire := compressed(model.CodecSnappy, records, compressBody(t, model.CodecSnappy, raw))
			for _, keyRequired := range []bool{false, true} {
				var verdicts [2]string
				for j, pack := range []model.Codec{model.CodecNone, model.CodecSnappy} {
					limits := testLimits()
					limits.KeyRequired = keyRequired
					limits.Pack = packed.Default(pack)
					var h model.AppendHeader
					stored, err := storeWith(d, &limits, wire, 0)
					_ = h.Parse(stored, testIdentity) // It stays zero for a batch that was refused.
					verdicts[j] = fmt.Sprint(h.MaxTimestamp, err)
				}
				if verdicts[0] != verdicts[1] {
					t.Fatalf("byte %d is %#x: decoded %s, kept %s", i, raw[i], verdicts[0], verdicts[1])
				}
			}
		}
	}
}
