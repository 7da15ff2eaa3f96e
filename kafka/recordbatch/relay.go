package recordbatch

import (
	"encoding/binary"

	"millrace/engine/model"
)

// To relay a batch is to put it, as it is produced, into the cache that serves consumers at the end of the log, so that no fetch has
// to encode it from its stored form. A batch is "kept", or packed, if it is stored with its records compressed.

// RelayedSize returns the size of the batch that AppendRelayed would make of the open batch, stored with header h. It returns 0 if the
// batch cannot be relayed: consumers must get other timestamps or attributes than the producer sent, or the records would have to be
// compressed anew. codec is the compression that fetches apply to appends that are not packed.
func (d *Decoder) RelayedSize(h *model.AppendHeader, codec model.Codec) int {
	b := &d.batch
	special := b.Attributes&^(attributeCodec|attributeTransactional) != 0 || h.Flags&^(model.FlagTransactional|model.FlagFramed) != 0
	switch {
	case special || b.MaxTimestamp != h.MaxTimestamp:
		return 0
	case d.packs() && !d.Compresses():
		return b.Size()
	case !d.packs() && codec == model.CodecNone:
		return HeaderSize + len(d.records)
	}
	return 0
}

// AppendRelayed appends the open batch, whose bytes begin src, as consumers get it: with the base offset and leader epoch of h,
// and decompressed unless it is kept. RelayedSize must have returned more than 0.
func (d *Decoder) AppendRelayed(dst, src []byte, h *model.AppendHeader) []byte {
	at := len(dst)
	if d.packs() || d.batch.Codec() == model.CodecNone {
		dst = append(dst, src[:d.batch.Size()]...) // The checksum covers neither of the two fields.
		binary.BigEndian.PutUint64(dst[at:], uint64(h.BaseOffset))
		binary.BigEndian.PutUint32(dst[at+logOverhead:], uint32(h.LeaderEpoch))
		return dst
	}

	dst = append(dst, src[:HeaderSize]...)
	dst = append(dst, d.records...)
	putHeader(dst[at:], h, model.CodecNone, h.BaseOffset, h.LastOffset-h.BaseOffset, h.MaxTimestamp, int(d.batch.Count))
	putSum(dst[at:])
	return dst
}

// Extent returns the size, the next offset and the record count of the first batch that AppendBatches wrote to b.
func Extent(b []byte) (size int, next int64, records int) {
	be := binary.BigEndian
	return logOverhead + int(be.Uint32(b[8:])), int64(be.Uint64(b)) + int64(be.Uint32(b[23:])) + 1, int(be.Uint32(b[57:]))
}
