package bench

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/pierrec/lz4/v4"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench/wire"
)

// This file makes the records of a raw load, which sends one pre-encoded batch again and again, and checks what is fetched against
// them.

// content holds the records of a part's batches. All batches are identical, so a reader can derive a record's expected value
// from its offset.
type content struct {
	values [][]byte
	batch  []byte // Encoded, and compressed if a codec is set.
	plain  int    // Size of the batch before compression.
}

// newContent builds a batch of text records whose values have size bytes each. They compress about as well as logs do.
func newContent(records, size int, codec string) (*content, error) {
	values := make([][]byte, records)
	words := text(64<<10 + size)
	for i := range values {
		// Each value starts with its index, so that a misplaced record differs in its first bytes.
		value := append(fmt.Appendf(nil, "%07x ", i), words[(i*97)%(64<<10):]...)
		values[i] = value[:size]
	}
	return contentOf(values, codec)
}

func (s *Settings) content(sample []byte) (*content, error) {
	if sample != nil {
		return contentOf(CutValues(sample, s.Batch, s.Size), "lz4")
	}
	if s.LogLines {
		return contentOf(logLines(s.Batch), s.Codec)
	}
	return newContent(s.Batch, s.Size, s.Codec)
}

// CutValues returns so many consecutive pieces of a sample, which must be large enough.
func CutValues(sample []byte, records, size int) [][]byte {
	return slices.Collect(slices.Chunk(sample[:records*size], size))
}

func contentOf(values [][]byte, codec string) (*content, error) {
	c := &content{values: values}
	compress, err := Compressor(codec)
	if err != nil {
		return nil, err
	}
	c.batch, c.plain = wire.AppendBatch(nil, c.values, time.Now().UnixMilli(), compress)
	// Compression can make a batch larger, and runner.prepare raises a topic's limit only for one that is too large uncompressed.
	if len(c.batch) > batchBytesMax && c.plain <= batchBytesMax {
		return nil, fmt.Errorf("the compressed batch has %d bytes, but topics accept at most %d", len(c.batch), batchBytesMax)
	}
	return c, nil
}

// text returns at least size bytes of pseudo-random words, the same in every run.
func text(size int) []byte {
	random := rand.New(rand.NewPCG(1, 2))
	words := make([]string, 4096)
	for i := range words {
		w := make([]byte, 2+random.IntN(9))
		for j := range w {
			w[j] = byte('a' + random.IntN(26))
		}
		words[i] = string(w)
	}

	var b bytes.Buffer
	for b.Len() < size {
		b.WriteString(words[random.IntN(len(words))])
		b.WriteByte(' ')
	}
	return b.Bytes()
}

// Compressor returns the function that compresses a batch's records with a codec, or nil for no compression. LZ4 frames match
// those of the Java producer and librdkafka: independent blocks of 64 KiB, without a content checksum.
func Compressor(codec string) (wire.Compress, error) {
	switch codec {
	case "none":
		return nil, nil
	case "lz4":
		return packLZ4, nil
	}
	made, err := kgo.DefaultCompressor(clientCodec(codec))
	if err != nil {
		return nil, fmt.Errorf("codec %s: %w", codec, err)
	}
	return func(records []byte) ([]byte, int8) {
		packed, number := made.Compress(new(bytes.Buffer), records)
		return packed, int8(number)
	}, nil
}

// packLZ4 returns the records as an LZ4 frame, and the codec's number for the batch's attributes.
func packLZ4(records []byte) ([]byte, int8) {
	var packed bytes.Buffer
	w := lz4.NewWriter(&packed)
	err := w.Apply(lz4.ChecksumOption(false), lz4.BlockSizeOption(lz4.Block64Kb))
	if err == nil {
		_, err = w.Write(records)
	}
	if err = errors.Join(err, w.Close()); err != nil {
		panic(err) // The options are constant, and writing to a buffer cannot fail.
	}
	return packed.Bytes(), int8(kgo.CodecLz4)
}

// checker verifies fetched batches.
type checker struct {
	content *content
	unpack  kgo.Decompressor
	whole   bool // Compare entire values, not just their lengths and first bytes.
}

// prefixBytes is how much of a value is compared unless checker.whole is set.
const prefixBytes = 8

// batch verifies the first batch in src: its checksum, that its records continue at offset next, and their values. It returns
// the batch's size (0 if it is truncated), the number of records from next on, and the batch's uncompressed size.
func (c *checker) batch(src []byte, next int64) (size int, fresh int64, plain int, err error) {
	h, body, size, err := wire.ParseBatch(src)
	if err != nil || size == 0 {
		return 0, 0, 0, err
	}
	if h.Control { // The loads that are checked here have no transactions, and so no markers.
		return 0, 0, 0, fmt.Errorf("unexpected control batch at offset %d", h.BaseOffset)
	}
	if h.Codec != 0 {
		body, err = c.unpack.Decompress(body, kgo.CompressionCodecType(h.Codec))
		if err != nil {
			return 0, 0, 0, fmt.Errorf("batch at offset %d: %w", h.BaseOffset, err)
		}
	}

	records := wire.NewRecords(body)
	last := int64(-1)
	for range h.Count {
		delta, value, err := records.Next()
		if err != nil {
			return 0, 0, 0, fmt.Errorf("batch at offset %d: %w", h.BaseOffset, err)
		}
		last = delta
		offset := h.BaseOffset + delta
		if offset < next {
			continue // A batch may begin before the offset that was asked for.
		}
		if offset > next {
			return 0, 0, 0, fmt.Errorf("got offset %d, expected %d: records are missing", offset, next)
		}
		if err := c.value(offset, value); err != nil {
			return 0, 0, 0, err
		}
		next++
		fresh++
	}

	if records.Rest() != 0 || last != int64(h.LastDelta) {
		return 0, 0, 0, fmt.Errorf("batch at offset %d: %d records end at delta %d with %d bytes left, its header says delta %d",
			h.BaseOffset, h.Count, last, records.Rest(), h.LastDelta)
	}
	return size, fresh, wire.HeaderBytes + len(body), nil
}

// value verifies the value of the record at an offset.
func (c *checker) value(offset int64, got []byte) error {
	want := c.content.values[offset%int64(len(c.content.values))]
	same := len(got) == len(want)
	if same && c.whole {
		same = bytes.Equal(got, want)
	} else if same {
		n := min(prefixBytes, len(want))
		same = string(got[:n]) == string(want[:n])
	}

	if !same {
		return fmt.Errorf("the record at offset %d is not what was produced: %d bytes %.40q, want %d bytes %.40q",
			offset, len(got), got, len(want), want)
	}
	return nil
}
