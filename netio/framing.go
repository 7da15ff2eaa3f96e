package netio

import "encoding/binary"

// HeadBytesMax is the maximum size of a frame head in any Framing.
const HeadBytesMax = 8

// Framing parses the head that precedes each frame of a protocol. It is given the next 1 to HeadBytesMax bytes of the stream,
// which may extend past the head, and returns the sizes of the head and of the frame after it. A head size of 0 asks for more
// bytes; a negative frame size closes the connection. It must be safe for concurrent use.
type Framing func(start []byte) (headBytes, frameBytes int)

// LengthPrefixed is Kafka's Framing: a 4-byte big-endian length above 0.
func LengthPrefixed(start []byte) (headBytes, frameBytes int) {
	if len(start) < 4 {
		return 0, 0
	}
	if size := int32(binary.BigEndian.Uint32(start)); size > 0 {
		return 4, int(size)
	}
	return 4, -1
}
