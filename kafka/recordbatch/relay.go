package recordbatch

import (
	"encoding/binary"

	"millrace/engine/model"
)

// Relayable reports whether the open batch, stored with header h, can be sent to consumers exactly as it was received,
// including its checksum. codec is the compression that fetches apply to decoded appends.
func (d *Decoder) Relayable(h *model.AppendHeader, codec model.Codec) bool {
	b := &d.batch
	special := b.Attributes&^(attributeCodec|attributeTransactional) != 0 || h.Flags&^model.FlagTransactional != 0
	if special || b.MaxTimestamp != h.MaxTimestamp {
		return false
	}
	if d.packs() {
		return !d.Compresses() && len(d.kept.framing) == 0
	}
	return b.Codec() == model.CodecNone && codec == model.CodecNone
}

// AppendRelayed appends a relayable batch with the base offset and leader epoch of h, which the checksum does not cover.
func AppendRelayed(dst, batch []byte, h *model.AppendHeader) []byte {
	at := len(dst)
	dst = append(dst, batch...)
	binary.BigEndian.PutUint64(dst[at:], uint64(h.BaseOffset))
	binary.BigEndian.PutUint32(dst[at+logOverhead:], uint32(h.LeaderEpoch))
	return dst
}

// Extent returns the size, the next offset and the record count of the first batch that AppendBatches wrote to b.
func Extent(b []byte) (size int, next int64, records int) {
	be := binary.BigEndian
	return logOverhead + int(be.Uint32(b[8:])), int64(be.Uint64(b)) + int64(be.Uint32(b[23:])) + 1, int(be.Uint32(b[57:]))
}
