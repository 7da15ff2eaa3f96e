package verify

import (
	"bytes"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Kafka begins each lz4 frame in a message of magic 0 with the same header, whose checksum is wrong (KIP-57).
const (
	lz4HeaderOfMagic0 = "\x04\x22\x4d\x18\x60\x40\x1a"
	lz4Header         = "\x04\x22\x4d\x18\x60\x40\x82"
)

// decompressor also reads those frames, which franz-go refuses.
type decompressor struct{ kgo.Decompressor }

func (d decompressor) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if blocks, found := bytes.CutPrefix(src, []byte(lz4HeaderOfMagic0)); found && codec == kgo.CodecLz4 {
		src = append([]byte(lz4Header), blocks...)
	}
	return d.Decompressor.Decompress(src, codec)
}
