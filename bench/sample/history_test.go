package sample

import (
	"bytes"
	"encoding/binary"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A client's decoder must find in the requests what check expects, also beyond the first pass and in other partitions.
func TestHistoryIsCheckedAgainstWhatItSent(t *testing.T) {
	c := &Corpus{}
	for i := range 47 {
		c.Add(&kgo.Record{Key: [][]byte{nil, []byte("key")}[i%2], Value: []byte(sampleLine(i))})
	}
	c.Add(&kgo.Record{Key: []byte("tombstone"), Headers: []kgo.RecordHeader{{Key: "null"}, {Key: "trace", Value: []byte(sampleLine(1))}}})
	for _, b := range []Batching{{Codec: "none", Records: 1}, {Codec: "lz4", Records: 20}, {Codec: "zstd"}, {Codec: "gzip", Bytes: 1000}} {
		b.Gap = 2 * time.Millisecond
		s, err := NewStream(c, b)
		if err != nil {
			t.Fatal(err)
		}
		h := &History{Stream: s, Topic: "t", Ends: make([]int64, 2)}
		for lastTime := int64(0); h.Ends[1] < 150; {
			base := h.Ends[1]
			request := kmsg.ProduceRequest{Version: 7}
			_, body, _ := bytes.Cut(h.AppendNext(nil, 1), []byte("millrace-bench"))
			if err := request.ReadFrom(body); err != nil {
				t.Fatal(err)
			}
			batch := request.Topics[0].Partitions[0].Records
			binary.BigEndian.PutUint64(batch, uint64(base))

			got, end := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: base, Partition: 1},
				&kmsg.FetchResponseTopicPartition{Partition: 1, RecordBatches: batch}, kgo.DefaultDecompressor(), nil)
			if got.Err != nil || end != h.Ends[1] {
				t.Fatalf("%s: the batch at %d ends at %d, want %d: %v", b.Codec, base, end, h.Ends[1], got.Err)
			}
			for _, r := range got.Records {
				if err := h.Check(r); err != nil || r.Timestamp.UnixMilli() <= lastTime {
					t.Fatalf("%s: offset %d is not later than the one before, or: %v", b.Codec, r.Offset, err)
				}
				lastTime = r.Timestamp.UnixMilli()
				r.Offset += int64(len(c.Records))
				if h.Check(r) == nil {
					t.Fatalf("%s: a record passes for that of the next pass", b.Codec)
				}
			}
		}
	}
}

func TestBatchesAreFilledUpToTheirBytes(t *testing.T) {
	c := &Corpus{}
	for i := range 100 {
		c.Add(&kgo.Record{Value: []byte(sampleLine(i))})
	}
	c.Add(&kgo.Record{Value: make([]byte, 2000)})
	s, err := NewStream(c, Batching{Codec: "none", Bytes: 1000})
	if err != nil {
		t.Fatal(err)
	}

	// A record takes 89 bytes, so ten fit beside the header. The large one gets a batch of its own.
	if s.Batches() != 11 || len(s.batches[0]) != 61+10*89 || s.EncodedBytes != 10*(61+10*89)+61+2009 {
		t.Errorf("%d batches of %d bytes, the first of %d", s.Batches(), s.EncodedBytes, len(s.batches[0]))
	}
}
