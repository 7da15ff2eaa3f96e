package partition

import (
	"encoding/binary"

	"millrace/engine/model"
	"millrace/internal/fields"
)

// This package uses one flat encoding for records that await their append, fill pages or travel between nodes: offset,
// timestamp, and four nullable fields. TimestampDelta holds the absolute timestamp here.

// RecordSize returns how many bytes AppendRecord adds.
func RecordSize(r *model.Record) int {
	return 32 + len(r.Key) + len(r.Value) + len(r.Headers) + len(r.ProtocolData)
}

// AppendRecord appends a record in the flat encoding.
func AppendRecord(dst []byte, r *model.Record) []byte {
	dst = binary.LittleEndian.AppendUint64(dst, uint64(r.Offset))
	dst = binary.LittleEndian.AppendUint64(dst, uint64(r.TimestampDelta))
	dst = fields.AppendNullable(fields.AppendNullable(dst, r.Key), r.Value)
	return fields.AppendNullable(fields.AppendNullable(dst, r.Headers), r.ProtocolData)
}

// NextRecord decodes the first record of *src into r, which aliases its bytes, and advances *src. It reports whether there was
// a complete record.
func NextRecord(src *[]byte, r *model.Record) bool {
	b := *src
	if len(b) < 16 {
		return false
	}
	r.Offset, r.TimestampDelta = int64(binary.LittleEndian.Uint64(b)), int64(binary.LittleEndian.Uint64(b[8:]))
	r.Key, b = fields.CutNullable(b[16:])
	r.Value, b = fields.CutNullable(b)
	r.Headers, b = fields.CutNullable(b)
	r.ProtocolData, *src = fields.CutNullable(b)
	return *src != nil
}

func setOffset(record []byte, offset int64) { binary.LittleEndian.PutUint64(record, uint64(offset)) }
