package ondisk

import (
	"bytes"
	"errors"

	"millrace/engine/model"
)

const (
	placeholderValue = "lost"
	placeholderBytes = model.HeaderSize + model.BlockHeaderSize + model.RecordOverhead + len(placeholderValue)
)

// ErrPlaceholder is the cause of the damage that a placeholder stands for.
var ErrPlaceholder = errors.New("the records were damaged in the log that this one was copied from")

// AppendPlaceholder encodes the append that a copy of a log holds in place of damaged records. It keeps the offsets, epoch,
// timestamps and producer of h, so that the state derived from the log stays the same. Its only block has an inverted checksum.
// So readers of every release refuse it as they refuse the damage, and it is repaired in the same way.
func AppendPlaceholder(dst []byte, h model.AppendHeader) []byte {
	h.Kind = model.KindData
	h.Flags &= model.FlagTransactional
	h.Codec = model.CodecNone
	h.DeleteHorizon = 0

	var b model.Builder
	b.Begin(dst, h.Identity, &h, h.BaseOffset)
	b.AddValue(h.BaseOffset, 0, []byte(placeholderValue))
	out := b.Finish(nil)

	checksumAt := len(dst) + model.HeaderSize
	for i := range model.BlockSumStart {
		out[checksumAt+i] ^= 0xFF
	}
	return out
}

// IsPlaceholder reports whether b begins with exactly what AppendPlaceholder encodes.
func IsPlaceholder(b []byte, identity uint32) bool {
	var h model.AppendHeader
	if err := h.Parse(b, identity); err != nil {
		return false
	}
	return int(h.Length) == placeholderBytes && bytes.HasPrefix(b, AppendPlaceholder(nil, h))
}
