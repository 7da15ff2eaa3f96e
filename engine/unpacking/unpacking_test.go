package unpacking

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"millrace/engine/chunkformat"
	"millrace/engine/model"
	"millrace/packed/packedtest"
)

const identity = 7

// log builds appends, and beside them their canonical form.
type log struct {
	stored, canonical []byte
	next              int64
}

func (l *log) add(t *testing.T, codec model.Codec, values ...[]byte) *log {
	var records []model.Record
	for i, v := range values {
		records = append(records, model.Record{Offset: l.next + int64(i), Value: v})
	}
	build := func(dst []byte, bodyCodec model.Codec) []byte {
		var b model.Builder
		b.Begin(dst, identity, &model.AppendHeader{Kind: model.KindData, Codec: codec, LastOffset: int64(len(values) - 1)}, l.next)
		if err := packedtest.Add(&b, bodyCodec, records); err != nil {
			t.Fatal(err)
		}
		return b.Finish(nil)
	}
	l.stored = build(l.stored, codec)
	l.canonical = build(l.canonical, model.CodecNone)
	l.next += int64(len(values))
	return l
}

// addOrders adds appends that shrink further together.
func (l *log) addOrders(t *testing.T, codec model.Codec) *log {
	for i := range 100 {
		l.add(t, codec, fmt.Appendf(nil, `{"order":%d,"state":"delivered"}`, i), fmt.Appendf(nil, `{"order":%d,"state":"sent"}`, i))
	}
	return l
}

func noise(bytes int) []byte {
	b := make([]byte, bytes)
	rand.NewChaCha8([32]byte{}).Read(b)
	return b
}

// wantChunk encodes the log's appends, and compares what the chunk decodes to.
func wantChunk(t *testing.T, name string, l *log, unpack bool, want []byte) {
	t.Helper()
	stored, method, logBytes := new(Encoder).Encode([]byte("before"), l.stored, identity, unpack)
	stored = stored[len("before"):]
	c := chunkformat.Chunk{End: l.next, Size: int64(len(stored)), Bytes: logBytes, Method: method}
	got, err := chunkformat.NewDecoder().Decode(make([]byte, 0, logBytes), stored, c, identity)
	if err != nil || !bytes.Equal(got, want) || len(stored) > len(l.stored) {
		t.Errorf("%s: %d bytes are stored in %d, and decode to %d, want %d: %v", name, len(l.stored), len(stored), len(got), len(want), err)
	}
}

func TestChunkHasTheFormThatPays(t *testing.T) {
	orders := new(log).addOrders(t, model.CodecLZ4)
	wantChunk(t, "orders", orders, true, orders.canonical)
	wantChunk(t, "without unpacking", orders, false, orders.stored)

	mixed := new(log).addOrders(t, model.CodecNone).addOrders(t, model.CodecZstd).addOrders(t, model.CodecNone)
	wantChunk(t, "between decoded ones", mixed, true, mixed.canonical)

	random := new(log).add(t, model.CodecLZ4, noise(100_000))
	wantChunk(t, "random", random, true, random.stored)
	little := new(log).add(t, model.CodecLZ4, noise(100_000)).addOrders(t, model.CodecLZ4)
	wantChunk(t, "a saving of a sixth", little, true, little.stored)
}

func TestBodyThatCannotBeUnpackedStaysBetweenOthers(t *testing.T) {
	l := new(log).addOrders(t, model.CodecLZ4)
	var b model.Builder
	b.Begin(nil, identity, &model.AppendHeader{Kind: model.KindData}, l.next)
	b.AddPacked(model.CodecGzip, 1, 100, []byte("no gzip"))
	bad := b.Finish(nil)
	l.stored = append(l.stored, bad...)
	l.canonical = append(l.canonical, bad...)
	l.next++

	l.addOrders(t, model.CodecLZ4)
	wantChunk(t, "a bad body", l, true, l.canonical)
}

func TestLargeExpansionsStayPackedAndTakeNoMemory(t *testing.T) {
	f := func(name string, codec model.Codec, value []byte) {
		t.Helper()
		l := new(log).add(t, codec, value)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, _, logBytes := new(Encoder).Encode(nil, l.stored, identity, true /* unpack */)
		runtime.ReadMemStats(&after)

		sizes := model.PeekSizes(l.stored)
		allocated := after.TotalAlloc - before.TotalAlloc
		if logBytes != int64(len(l.stored)) || Bytes(&sizes) != logBytes || allocated > uint64(len(value)) {
			t.Errorf("%s: %d bytes have become %d, with %d allocated", name, len(l.stored), logBytes, allocated)
		}
	}
	f("a thousandfold", model.CodecZstd, make([]byte, 16<<20))
	f("beyond a chunk", model.CodecSnappy, make([]byte, AppendBytesMax))
}

func TestAppendBeyondTwoMiBStaysPackedAndHasACanonicalForm(t *testing.T) {
	below := new(log).add(t, model.CodecSnappy, make([]byte, 2<<20-1000))
	wantChunk(t, "just below", below, true, below.canonical)

	beyond := new(log).add(t, model.CodecSnappy, make([]byte, 2<<20))
	wantChunk(t, "just beyond", beyond, true, beyond.stored)
	if !bytes.Equal(Canonical(beyond.stored, identity, AppendBytesMax), beyond.canonical) {
		t.Error("it is not unpacked for a repair")
	}
}

func TestCanonicalKeepsToItsLimit(t *testing.T) {
	l := new(log).addOrders(t, model.CodecZstd).addOrders(t, model.CodecNone)
	size := int64(len(l.canonical))
	if !bytes.Equal(Canonical(l.stored, identity, 2*size), l.canonical) {
		t.Error("the appends are not unpacked")
	}
	large := new(log).add(t, model.CodecSnappy, make([]byte, 100_000)).add(t, model.CodecSnappy, make([]byte, 100_000))
	want := slices.Concat(large.canonical[:len(large.canonical)/2], large.stored[len(large.stored)/2:])
	if got := Canonical(large.stored, identity, 150_000); !bytes.Equal(got, want) {
		t.Errorf("with room for one of two appends the result has %d bytes, want %d", len(got), len(want))
	}
	if short := l.stored[:len(l.stored)-1]; !bytes.Equal(Canonical(short, identity, 2*size), short) {
		t.Error("invalid appends are changed")
	}
}
