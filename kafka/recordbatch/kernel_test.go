package recordbatch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"millrace/engine/model"
	"millrace/perf"
	"millrace/perf/perftest"
)

// variedRecords are of all shapes, with lengths around those at which a varint grows or a kernel gives up.
func variedRecords(r *rand.Rand) []testRecord {
	borders := [][]int{{0, 1, 20}, {0, 54, 63, 64, 100, 127, 128}, {3, 255, 300, 1024}, {60, 1000, 7985, 8190, 17000}}[r.IntN(4)]
	field := func(odds int, borders ...int) []byte {
		if r.IntN(odds) == 0 {
			return nil
		}
		b := make([]byte, max(borders[r.IntN(len(borders))]+r.IntN(7)-3, 0))
		for i := range b {
			b[i] = byte(i*31 + len(b))
		}
		return b
	}
	records := make([]testRecord, 1+r.IntN(1+300_000/(borders[len(borders)-1]+10)>>r.IntN(6)))
	keys, headers, spread := 1+r.IntN(3), 1+r.IntN(3), []int64{1, 130, 17000}[r.IntN(3)]
	for i := range records {
		records[i] = testRecord{timestamp: testNow + r.Int64N(spread) - spread/2, key: field(keys, 0, 10, 64, 127),
			value: field(50, borders...)}
		for range r.IntN(headers) {
			records[i].headers = append(records[i].headers, testHeader{append([]byte{}, field(9, 5)...), field(4, 3, 64)})
		}
	}
	records[0].timestamp = testNow
	return records
}

// fences put input and output right before a page that faults.
type fences struct{ src, dst []byte }

func newFences(t testing.TB) fences {
	return fences{perftest.Fenced(t, 4<<20), perftest.Fenced(t, 4<<20)}
}

func (f fences) input(b []byte) []byte { return append(f.src[len(f.src)-len(b):][:0], b...) }
func (f fences) output(n int) []byte   { return f.dst[len(f.dst)-n:][:0] }

// decodeBoth stores a batch with the kernels and without, and compares.
func (f fences) decodeBoth(t *testing.T, batch testBatch, limits Limits) (stored []byte) {
	var b Batch
	if b.ParseProduced(f.input(batch.encode()), 4<<20) != nil {
		return nil
	}
	decode := func(vector bool) ([]byte, string) {
		d := NewDecoder(nil, nil)
		d.vector = vector
		if err := d.Open(&b, &limits); err != nil {
			t.Fatal(err)
		}
		var h model.AppendHeader
		var builder model.Builder
		d.Header(&h)
		builder.Begin(f.output(d.SizeBound()), testIdentity, &h, 1000)
		if err := d.EncodeAppend(&builder, 1000); err != nil {
			return nil, err.Error()
		}
		return bytes.Clone(builder.Finish(nil)), ""
	}
	want, wantErr := decode(false)
	if got, err := decode(perf.HasRecordKernels()); err != wantErr || !bytes.Equal(got, want) {
		t.Fatalf("decoded %d bytes (%s), want %d (%s)", len(got), err, len(want), wantErr)
	}
	return want
}

// encodeBoth serves in with the kernels and without, and compares.
func (f fences) encodeBoth(t *testing.T, in Input) error {
	in.Span = f.input(in.Span)
	encode := func(vector bool) (out []byte, res Result, err error) {
		in := in
		e := encoding{in: &in, paths: pathsOf(nil)}
		e.vector, e.fusing = vector, vector && e.fusing
		out, err = e.run(f.output(min(in.MaxBytes, len(in.Span))), &res)
		return bytes.Clone(out), res, err
	}
	want, wantRes, wantErr := encode(false)
	got, res, err := encode(perf.HasRecordKernels())
	if fmt.Sprint(err) != fmt.Sprint(wantErr) || res != wantRes || !bytes.Equal(got, want) {
		t.Fatalf("encoded %d bytes, %+v (%v), want %d, %+v (%v)", len(got), res, err, len(want), wantRes, wantErr)
	}
	return err
}

// change applies edits of three bytes each: a position and what to add there.
func change(b, edits []byte) {
	for ; len(edits) >= 3; edits = edits[3:] {
		b[int(binary.LittleEndian.Uint16(edits))%len(b)] += edits[2]
	}
}

// FuzzKernels: the kernels do what the Go code does, with good records, bad ones and every limit.
func FuzzKernels(f *testing.F) {
	fence := newFences(f)
	seeds := rand.NewChaCha8([32]byte{4})
	for seed := range 300 {
		edits := make([]byte, 3+seed%2*3)
		seeds.Read(edits)
		f.Add(uint64(seed), edits)
	}
	f.Fuzz(func(t *testing.T, seed uint64, edits []byte) {
		r := rand.New(rand.NewPCG(seed, 0))
		batch, limits := newTestBatch(variedRecords(r)), testLimits()
		limits.LogAppendTime = r.IntN(5) == 0
		stored := fence.decodeBoth(t, batch, limits)
		count := int64(batch.count)
		in := Input{Span: stored, Identity: testIdentity, From: 1000, UpTo: 1000 + count, MaxBytes: 4 << 20, AtLeastOne: r.IntN(2) == 0}
		if err := fence.encodeBoth(t, in); err != nil {
			t.Fatal(err)
		}
		cut := in
		cut.From, cut.UpTo, cut.MaxBytes = 1000+r.Int64N(count), 1001+r.Int64N(2*count), r.IntN(len(stored))
		fence.encodeBoth(t, cut)

		strict := limits
		strict.KeyRequired, strict.TimestampBeforeMax, strict.TimestampAfterMax = r.IntN(3) == 0, 1<<r.IntN(15), 1<<r.IntN(15)
		fence.decodeBoth(t, batch, strict)
		change(batch.body, edits)
		fence.decodeBoth(t, batch, limits)

		var h model.BlockHeader
		block := stored[model.HeaderSize:]
		if err := h.Parse(block); err != nil {
			t.Fatal(err)
		}
		block = block[:h.Size()]
		change(block[model.BlockHeaderSize:], edits)
		sum := perf.UpdateCRC32C(testIdentity, block[model.BlockSumStart:])
		if err := fence.encodeBoth(t, in); sum != binary.BigEndian.Uint32(block) && !errors.Is(err, model.ErrChecksum) {
			t.Fatalf("a damaged block was served: %v", err)
		}
		binary.BigEndian.PutUint32(block, sum)
		fence.encodeBoth(t, in)
	})
}

// Every byte of a few records takes the values that mean something in a varint, a length or the marks.
func TestKernelsOnEveryChangedByte(t *testing.T) {
	fence, value := newFences(t), bytes.Repeat([]byte{1}, 70)
	batch := newTestBatch([]testRecord{{timestamp: 900}, {timestamp: 900, value: value[:2]},
		{timestamp: 1200, key: value[:3], value: value},
		{timestamp: 899, value: value[:1], headers: []testHeader{{value[:1], nil}, {value[:0], value[:2]}}},
		{timestamp: 900, value: value}})
	stored := fence.decodeBoth(t, batch, testLimits())
	block := stored[model.HeaderSize:]
	each := func(b []byte, check func()) {
		for i, was := range b {
			for _, b[i] = range []byte{0, 1, 2, 3, 8, 0x7f, 0x80, 0xff, was - 2, was - 1, was + 1, was + 2, was ^ 0x80, was} {
				check()
			}
		}
	}
	each(batch.body, func() { fence.decodeBoth(t, batch, testLimits()) })
	each(block[model.BlockHeaderSize:], func() {
		binary.BigEndian.PutUint32(block, perf.UpdateCRC32C(testIdentity, block[model.BlockSumStart:]))
		fence.encodeBoth(t, Input{Span: stored, Identity: testIdentity, From: 1000, UpTo: 2000, MaxBytes: 1 << 20})
	})
}

// A kernel that gave up on ordinary records would pass all other tests.
func TestKernelsTakeOrdinaryRecords(t *testing.T) {
	if !perf.HasRecordKernels() {
		t.Skip("this CPU has no vector kernels")
	}
	records, value := make([]testRecord, 900), make([]byte, 64)
	for i := range records {
		records[i] = testRecord{timestamp: testNow + int64(i%5*50), value: value, key: [][]byte{nil, value[:9], value}[i%3]}
		if i%7 == 0 {
			records[i].headers = []testHeader{{value[:4], nil}, {value[:4], value[:9]}}
		}
	}
	batch := newTestBatch(records)
	var b model.Builder
	b.Begin(make([]byte, 0, 1<<20), testIdentity, &model.AppendHeader{}, 0)
	b.AddValue(0, 0, value) // opens the block
	stored := b.Room()
	w := walk{src: batch.body, base: testNow, most: 2 * testNow, keepTime: -1, sizeMax: 1 << 20}
	for w.kernel(&b, 900, false) {
	}
	e := encoding{in: &Input{UpTo: 900, Header: model.AppendHeader{LastOffset: 899}}, keepTime: -1}
	out := make([]byte, 1<<20)
	end, _ := e.kernel(out, 0, stored[:len(stored)-len(b.Room())])
	if w.index != 899 || e.records != 898 || !bytes.HasPrefix(batch.body, out[:end]) {
		t.Errorf("%d records decoded and %d encoded, want all but the last of each run", w.index, e.records)
	}
}
