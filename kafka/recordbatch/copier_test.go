package recordbatch

import (
	"errors"
	"fmt"
	"testing"

	"millrace/engine/model"
	"millrace/packed"
	"millrace/perf"
)

// sparseBatch covers the offsets 10 to 14, and has records at the deltas.
func sparseBatch(deltas ...int) testBatch {
	b := testBatch{baseOffset: 10, magic: 2, lastDelta: 4, baseTimestamp: 1000, maxTimestamp: 2000,
		producerID: 7, baseSequence: 20, count: int32(len(deltas))}
	for _, delta := range deltas {
		b.body = appendTestRecord(b.body, &testRecord{timestamp: 900 + int64(delta), key: []byte("k")}, b.baseTimestamp, delta)
	}
	return b
}

// copied stores a batch from an offset on, and describes what a reader of the append finds.
func copied(wire []byte, from int64) (string, error) {
	var b Batch
	if _, err := b.Parse(wire); err != nil {
		return "", err
	}
	if err := b.CheckFetched(); err != nil || b.End() <= from {
		return "", err
	}
	c := NewCopier(perf.NewPool(1 << 20))
	defer c.Close()
	if err := c.Open(&b, from, packed.Method{}); err != nil {
		return "", err
	}
	var h model.AppendHeader
	var builder model.Builder
	c.Header(&h)
	builder.Begin(make([]byte, 0, c.SizeBound()), 1, &h, h.BaseOffset)
	if err := c.EncodeAppend(&builder, h.BaseOffset); err != nil {
		return "", err
	}
	stored := builder.Finish(&h)
	if err := h.Verify(stored, 1); err != nil || len(stored) > c.SizeBound() {
		panic(fmt.Sprintf("%d bytes within a bound of %d: %v", len(stored), c.SizeBound(), err))
	}
	text := fmt.Sprintf("%s %d-%d sequences %d-%d:", h.Kind, h.BaseOffset, h.LastOffset, h.BaseSequence, h.LastSequence)
	var r packed.Reader
	for r.Reset(packed.Whole(&h, stored)); r.Next(); {
		text += fmt.Sprintf(" %d@%d", r.Record.Offset, r.Timestamp())
	}
	return text, r.Err()
}

func TestX03CopierKeepsOffsetsAndTimes(t *testing.T) {
	f := func(b testBatch, attributes uint16, from int64, want string) {
		t.Helper()
		b.attributes = attributes
		got, err := copied(b.encode(), from)
		if want == "" && !errors.Is(err, ErrInvalidRecord) || got != want {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	}
	const deleteHorizon, marker = 0x40, attributeControl | attributeTransactional
	f(sparseBatch(0, 1, 2, 3, 4), 0, 0, "data 10-14 sequences 20-24: 10@900 11@901 12@902 13@903 14@904")
	f(sparseBatch(0, 1, 2, 3, 4), 0, 13, "data 13-14 sequences 23-24: 13@903 14@904")
	f(sparseBatch(1, 3), deleteHorizon, 0, "data 10-14 sequences 20-24: 11@901 13@903")
	f(sparseBatch(1, 3), attributeLogAppendTime, 0, "data 10-14 sequences 20-24: 11@2000 13@2000")
	f(sparseBatch(1, 3), 0, 14, "empty 14-14 sequences 24-24:")
	f(sparseBatch(), uint16(model.CodecZstd), 0, "empty 10-14 sequences 20-24:")
	f(sparseBatch(), marker, 0, "empty 10-14 sequences 20-24:")
	f(sparseBatch(3, 1), 0, 0, "")
	f(sparseBatch(1, 1), 0, 0, "")
	f(sparseBatch(1, 5), 0, 0, "")
	f(sparseBatch(0, 1, 2, 3, 4, 5), 0, 0, "")
}

// FuzzCopier checks that whatever a source sends is refused or makes a valid append.
func FuzzCopier(f *testing.F) {
	f.Add(sparseBatch(1, 3).body, uint16(0), int32(2), int32(4), int64(12))
	f.Add(sparseBatch(0).body, uint16(attributeControl), int32(1), int32(0), int64(0))
	f.Fuzz(func(t *testing.T, body []byte, attributes uint16, count, lastDelta int32, from int64) {
		b := sparseBatch()
		b.body, b.attributes, b.count, b.lastDelta = body, attributes, count, lastDelta
		if _, err := copied(b.encode(), from); err != nil && !errors.As(err, new(*BatchError)) {
			t.Fatal(err)
		}
	})
}
