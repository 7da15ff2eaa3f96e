package tierformat

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/klauspost/compress/zstd"

	"millrace/engine/chunkformat"
	"millrace/engine/model"
	"millrace/engine/unpacking"
	"millrace/perf"
)

// Writer builds objects in memory, one after the other: Begin, then AddAborted and AddChunk, then Finish.
type Writer struct {
	// Unpack lets packed appends go into chunks of the method Streams in their canonical form, where that pays.
	Unpack bool

	footer  Footer
	object  []byte
	bytes   int64
	given   int64
	method  chunkformat.Method
	encoder unpacking.Encoder
	zstd    *zstd.Encoder
}

// Begin starts an object. In f, the caller sets Shard, ID, Start, Uploaded and the Manifest of earlier objects. Chunks are stored with
// the given method if that saves a tenth, and otherwise plain.
func (w *Writer) Begin(f Footer, method chunkformat.Method) {
	w.footer = f
	w.footer.End = f.Base
	w.object = w.object[:0]
	w.bytes = 0
	w.given = 0
	w.method = method
}

// FailedChecks is that of chunkformat.Encoder.
func (w *Writer) FailedChecks() int { return w.encoder.FailedChecks() }

// End returns the offset after the last chunk.
func (w *Writer) End() int64 { return w.footer.End }

// Bytes returns the size of the appends so far, before compression.
func (w *Writer) Bytes() int64 { return w.bytes }

// GivenBytes is Bytes without what unpacking has added. The chunks take no more than that.
func (w *Writer) GivenBytes() int64 { return w.given }

// AddAborted adds the aborted transactions in list that the object does not have yet.
func (w *Writer) AddAborted(list []model.Aborted) {
	byMarker := func(a model.Aborted, last int64) int { return cmp.Compare(a.Last, last) }
	for _, a := range list {
		all := w.footer.Aborted
		if i, found := slices.BinarySearchFunc(all, a.Last, byMarker); !found {
			w.footer.Aborted = slices.Insert(all, i, a)
		}
	}
}

// AddChunk verifies stored appends that continue the object, and adds those that begin below upTo as one chunk, which ends at
// upTo at the latest. It returns the errors of package model; the appends before an invalid one are still added. Appends that would
// exceed chunkformat.ChunkBytes when unpacked make several chunks.
//
// The object's first records without a timestamp get a chunk of their own. The footer has only each chunk's largest timestamp, and
// would otherwise not show that retention must take the upload time into account (see Entry.Time).
func (w *Writer) AddChunk(appends []byte, upTo int64) (err error) {
	f := &w.footer
	c := chunkformat.Chunk{Base: f.End, End: f.End, Position: int64(len(w.object)), MaxTimestamp: math.MinInt64}
	separateUndated := !slices.ContainsFunc(f.Chunks, chunkformat.Chunk.Undated)
	compressible := false // whether any append is uncompressed; packed ones would not shrink
	var rest []byte       // the appends that are left for another chunk

	var h model.AppendHeader
	var unpackedBytes int64
	for c.Bytes < int64(len(appends)) {
		err = h.Verify(appends[c.Bytes:], f.Shard.Identity())
		if err != nil || h.BaseOffset >= upTo {
			break
		}
		if h.LastOffset < c.End {
			err = fmt.Errorf("%w: offset %d after %d", model.ErrOrder, h.LastOffset, c.End-1)
			break
		}

		unpackedBytes += unpacking.Bytes(&h)
		if w.Unpack && c.Bytes > 0 && unpackedBytes > chunkformat.ChunkBytes {
			rest = appends[c.Bytes:]
			break
		}

		if h.Kind != model.KindEmpty && !h.Lost() {
			hasRecords := c.MaxTimestamp != math.MinInt64
			undated := h.MaxTimestamp == -1
			if separateUndated && hasRecords && c.Undated() != undated {
				rest = appends[c.Bytes:]
				break
			}
			c.MaxTimestamp = max(c.MaxTimestamp, h.MaxTimestamp)
		}

		c.End = min(h.LastOffset+1, upTo)
		c.Bytes += int64(h.Length)
		compressible = compressible || !h.Packed()
	}
	if c.Bytes == 0 {
		return err
	}

	w.given += c.Bytes
	switch chunk := appends[:c.Bytes]; {
	case w.method == chunkformat.Streams:
		var decodedBytes int64
		w.object, c.Method, decodedBytes = w.encoder.Encode(w.object, chunk, f.Shard.Identity(), w.Unpack)
		c.Bytes = decodedBytes //rule: a footer has the size of the unpacked chunk; off: c.Bytes
	case w.method == chunkformat.Zstd && compressible && w.addFrame(chunk):
		c.Method = chunkformat.Zstd
	default:
		w.object = append(w.object, chunk...)
	}
	c.Size = int64(len(w.object)) - c.Position

	f.Chunks = append(f.Chunks, c)
	f.End = c.End
	w.bytes += c.Bytes
	if rest != nil {
		return w.AddChunk(rest, upTo)
	}
	return err
}

// addFrame adds a zstd frame if that saves a tenth. It compresses as a stream, so that it can yield after each block. A whole chunk would
// occupy the CPU for milliseconds.
func (w *Writer) addFrame(appends []byte) (added bool) {
	if w.zstd == nil {
		// The appends have their own checksums, so the frame needs none. NewWriter fails only for invalid options.
		w.zstd, _ = zstd.NewWriter(nil,
			zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithEncoderCRC(false))
	}

	out := bytes.NewBuffer(w.object)
	w.zstd.ResetContentSize(perf.YieldingWriter{Writer: out}, int64(len(appends)))
	_, _ = w.zstd.Write(appends) // only the buffer could fail
	_ = w.zstd.Close()

	added = out.Len()-len(w.object) <= len(appends)*9/10
	if !added {
		out.Truncate(len(w.object))
	}
	w.object = out.Bytes()
	return added
}

// Finish completes an object, which must have at least one chunk. The returned bytes are valid until the next Begin. producers is the
// encoded producer state, and lastEpoch the leader epoch of the last offset. partial marks an object of a new chain that has not caught
// up with the one that it will replace.
func (w *Writer) Finish(producers []byte, lastEpoch int32, partial bool) ([]byte, *Footer) {
	f := w.footer
	f.LastEpoch = lastEpoch
	f.Partial = partial
	f.Aborted = AppendAborted([]model.Aborted{}, f.Aborted, f.Base, f.End)
	f.Producers = Section{Position: int64(len(w.object)), Size: int64(len(producers)), CRC: perf.CRC32C(producers)}

	w.object = append(w.object, producers...)
	w.object = f.append(w.object)

	f.Size = int64(len(w.object))
	f.FooterSize = f.Size - f.Producers.Position - f.Producers.Size
	f.Manifest = slices.Concat(f.Manifest, Manifest{f.ownEntry()})
	return w.object, &f
}
