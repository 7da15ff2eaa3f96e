package recordbatch

import (
	"errors"

	"millrace/engine/model"
	"millrace/kafka/fetchcodec"
)

// To recode an append is to compress or decompress it for a consumer. The function AppendBatches stops before such an append, and
// Compressor.AppendBatches serves it.

var errNeedsCompressor = errors.New("the append must be encoded by a Compressor")

// NeedsCompressor reports whether serving an append takes compression or decompression: for the sake of the consumer's codecs, or because
// it is packed and must be cut at UpTo.
func (in *Input) NeedsCompressor(h *model.AppendHeader) bool {
	return in.recodes(h.Kind, h.Codec, h.BodyCodec) || (h.Packed() && h.BaseOffset < in.UpTo && h.LastOffset >= in.UpTo)
}

// recodes reports whether the consumer gets an append in another codec than that of its body. sent is the producer's.
func (in *Input) recodes(kind model.Kind, sent, body model.Codec) bool {
	switch {
	case body != model.CodecNone:
		return in.Mode == fetchcodec.Uncompressed || (in.NoZstd && body == model.CodecZstd)
	case kind != model.KindData:
		return false
	case in.Mode == fetchcodec.AsProduced:
		return sent != model.CodecNone && sent <= model.CodecMax && !(in.NoZstd && sent == model.CodecZstd)
	}
	return in.Mode == fetchcodec.Named
}

// MayRecode reports whether Mode and NoZstd can change any append.
func (in *Input) MayRecode() bool { return in.Mode != fetchcodec.AsStored || in.NoZstd }

// Recodes reports whether the consumer's codecs change any append of Span that begins below UpTo. It verifies nothing, so damage makes
// the answer arbitrary. The encoder then stops there either way.
func (in *Input) Recodes() bool {
	rest := in.Span
	if in.AtBlock {
		if h := &in.Header; in.recodes(h.Kind, h.Codec, h.BodyCodec) {
			return true
		}
		rest, _, _ = skipBlocks(rest)
	}

	for len(rest) >= model.HeaderSize {
		if in.recodes(model.PeekCodecs(rest)) {
			return true
		}
		length, last := model.PeekAppend(rest)
		if length < model.HeaderSize || length > len(rest) || last >= in.UpTo-1 {
			break
		}
		rest = rest[length:]
	}
	return false
}

// Swells reports whether Span has a block of more than bytesMax bytes whose records their producer had compressed. A large record has a
// block of its own. Like Recodes, it verifies nothing.
func (in *Input) Swells(bytesMax int) bool {
	sent, atBlock := in.Header.Codec, in.AtBlock
	var block model.BlockHeader
	for rest := in.Span; len(rest) > max(bytesMax, model.HeaderSize); {
		if !atBlock {
			length, _ := model.PeekAppend(rest)
			_, sent, _ = model.PeekCodecs(rest)
			if atBlock = length > bytesMax && !model.IsPacked(rest); atBlock {
				length = model.HeaderSize
			}
			rest = rest[min(max(length, model.HeaderSize), len(rest)):]
			continue
		}

		if block.Parse(rest) != nil {
			break
		}
		if sent != model.CodecNone && int(block.Length) > bytesMax {
			return true
		}
		rest = rest[min(block.Size(), len(rest)):]
		atBlock = !block.Last
	}
	return false
}

// skipBlocks returns the bytes after the whole blocks of one append with which b begins, and the last of those blocks. ended is whether
// that ends its append. Otherwise rest is empty.
func skipBlocks(b []byte) (rest, last []byte, ended bool) {
	var block model.BlockHeader
	for block.Parse(b) == nil && block.Size() <= len(b) {
		last, b = b[:block.Size()], b[block.Size():]
		if block.Last {
			return b, last, true
		}
	}
	return nil, last, false
}

// Reach tells ahead of the work how far a Compressor without a limit of bytes gets in Span, and about how large those records are
// uncompressed. It leaves out a packed append that UpTo would cut, and all appends after those that come to enoughBytes, since packed ones
// may expand a thousandfold. Damage may stop the Compressor earlier.
func (in *Input) Reach(enoughBytes int) (next int64, contentBytes int) {
	next = in.From
	h := in.Header
	atBlock := in.AtBlock
	for rest := in.Span; len(rest) > 0 && next < in.UpTo && contentBytes < enoughBytes; atBlock = false {
		if !atBlock {
			if h.Parse(rest, in.Identity) != nil || h.BaseOffset >= in.UpTo {
				break
			}
			if h.Packed() && (h.LastOffset >= in.UpTo || int(h.Length) > len(rest)) {
				break
			}
			if int(h.Length) <= len(rest) {
				next = max(next, h.LastOffset+1)
				contentBytes += max(int(ServedSize(&h)), int(h.ContentLength))
				rest = rest[h.Length:]
				continue
			}
			rest = rest[model.HeaderSize:]
		}

		after, last, ended := skipBlocks(rest)
		contentBytes += len(rest) - len(after)
		rest = after
		if ended {
			next = max(next, h.LastOffset+1)
		} else {
			next = max(next, offsetAfter(last))
		}
	}
	return min(next, in.UpTo), contentBytes
}

// offsetAfter returns the offset after the last record of a block, or 0 if it has none that can be read.
func offsetAfter(block []byte) (next int64) {
	var r model.Record
	for records := block[min(model.BlockHeaderSize, len(block)):]; len(records) > 0; {
		n, err := model.ParseRecord(records, &r)
		if err != nil {
			break
		}
		next = r.Offset + 1
		records = records[n:]
	}
	return next
}
