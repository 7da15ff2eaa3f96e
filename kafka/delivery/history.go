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
	err := r.send(c, upTo)
	r.p.recordBytes.Store(int64(h.Length / h.RecordCount))
	compressors.Put(r.compressor)
	r.compressor = nil
	return err
}

// compresses reports whether the span's records are to be compressed. Those of an append with gaps are not, since the acquired offsets are
// read from the batch. Nor is a record that exceeds the fetch's limit, which may have to be streamed from the log.
func (r *Reader) compresses(upTo int64) bool {
	h := &r.span.Header
	wanted := r.mode == fetchcodec.Named || (r.mode == fetchcodec.AsProduced && h.Codec != model.CodecNone)
	if !wanted || hasGaps(h) || r.span.Len() > max(r.f.Bytes, model.BlockPayloadTarget+model.HeaderSize+model.BlockHeaderSize) {
		return false
	}
	return min((upTo-r.at)*int64(h.Length/h.RecordCount), int64(r.span.Len())) >= compressedBytesMin
}

// hasGaps reports whether compaction has removed records from an append.
func hasGaps(h *model.AppendHeader) bool { return int64(h.RecordCount) <= h.LastOffset-h.BaseOffset }
