package delivery

import (
	"millrace/engine/model"
	"millrace/kafka/fetchcodec"
	"millrace/kafka/recordbatch"
	"millrace/node/queue"
	"millrace/packed"
)

// Records that were unpacked at rest get a codec again by the same rule as for Fetch. They are compressed for each fetch, since what is
// acquired decides where batches end.

// compressedBytesMin is the size from which acquired records are worth a worker and a codec.
const compressedBytesMin = 2 << 10

// sendDecoded sends the records from r.at up to upTo of a span that begins with a decoded append.
func (r *Reader) sendDecoded(c *queue.Claim, upTo int64) error {
	if !r.compresses(upTo) {
		return r.send(c, upTo)
	}
	if r.effort < WithCodec {
		return ErrNeedsCPU
	}

	compressors := &r.p.service.compressors
	r.compressor, _ = compressors.Get().(*recordbatch.Compressor)
	if r.compressor == nil {
		r.compressor = &recordbatch.Compressor{Pool: r.Pool}
	}
	r.compressor.Method = packed.Configured(r.topic)

	// Sizes of compressed records would make the next read, which is of decoded ones, too short.
	h := &r.span.Header
	defer r.p.recordBytes.Store(int64(h.Length / h.RecordCount))
	before := r.f.Size()
	err := r.encode(upTo)
	compressors.Put(r.compressor)
	r.compressor = nil
	if err != nil {
		return err
	}
	if size := r.f.Size() - before; r.exceeds(size) && !r.f.Budget.Admits(size) {
		r.f.Batches.B = r.f.Batches.B[:before]
		return r.send(c, upTo) // It has to be streamed from the log, which has it without a codec.
	}
	r.sent(c, before)
	return nil
}

// compresses reports whether the span's records are to be compressed. Those of an append with gaps are not, since the acquired offsets are
// read from the batch. A record beyond the fetch's limit is compressed exactly if it also exceeds the topic's.
func (r *Reader) compresses(upTo int64) bool {
	h := &r.span.Header
	wanted := r.mode == fetchcodec.Named || (r.mode == fetchcodec.AsProduced && h.Codec != model.CodecNone)
	if r.exceeds(r.span.Len()) {
		wanted = r.mode != fetchcodec.Uncompressed && h.Codec != model.CodecNone && r.span.Len() > r.topic.MessageBytesMax
	}
	if !wanted || hasGaps(h) {
		return false
	}
	return min((upTo-r.at)*int64(h.Length/h.RecordCount), int64(r.span.Len())) >= compressedBytesMin
}

// exceeds reports whether so many bytes are more than the fetch has room for, and more than a block of several records.
func (r *Reader) exceeds(bytes int) bool {
	return bytes > max(r.f.Bytes, model.BlockPayloadTarget+model.HeaderSize+model.BlockHeaderSize)
}

// hasGaps reports whether compaction has removed records from an append.
func hasGaps(h *model.AppendHeader) bool { return int64(h.RecordCount) <= h.LastOffset-h.BaseOffset }
