package chunkformat

import "millrace/engine/model"

// appendPlaceholder encodes an append whose only block has a wrong checksum, as package ondisk does. That imports this one.
func appendPlaceholder(dst []byte, h model.AppendHeader) []byte {
	h.Kind = model.KindData
	h.Flags &= model.FlagTransactional

	var b model.Builder
	b.Begin(dst, h.Identity, &h, h.BaseOffset)
	b.AddValue(h.BaseOffset, 0, []byte("lost"))
	out := b.Finish(nil)
	for i := range model.BlockSumStart {
		out[len(dst)+model.HeaderSize+i] ^= 0xFF
	}
	return out
}
