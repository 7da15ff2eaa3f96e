package legacy

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine/model"
	"millrace/kafka/recordbatch"
)

// Positions in a message. A batch has its length and its magic in the same places.
const (
	lengthAt = 8
	crcAt    = 12
	magicAt  = 16

	lengthMin = 14 // of a message of magic 0 without key and value
)

// Attribute bits, which are also those of a batch.
const (
	attributeCodec         = 0x07
	attributeLogAppendTime = 0x08
)

const noTimestamp = -1

// message is a message of either magic. One of magic 0 has noTimestamp.
type message kmsg.MessageV1

func (m *message) codec() model.Codec { return model.Codec(m.Attributes & attributeCodec) }

func (m *message) logAppendTime() bool {
	return m.Magic == 1 && m.Attributes&attributeLogAppendTime != 0
}

// IsMessageSet reports whether records begin with a message of magic 0 or 1.
func IsMessageSet(records []byte) bool { return len(records) > magicAt && records[magicAt] < 2 }

// parse reads and verifies the first message of a set that begins with a whole one, and returns its size.
func (m *message) parse(set []byte) (size int, err error) {
	length := int32(binary.BigEndian.Uint32(set[lengthAt:]))
	if length < lengthMin {
		return 0, refuse(recordbatch.ErrCorrupt, "message length %d is too small", length)
	}
	b := set[:crcAt+int(length)]
	switch magic := int8(b[magicAt]); magic {
	case 0:
		var old kmsg.MessageV0
		err = old.ReadFrom(b)
		*m = message{Offset: old.Offset, CRC: old.CRC, Attributes: old.Attributes, Timestamp: noTimestamp, Key: old.Key, Value: old.Value}
	case 1:
		err = (*kmsg.MessageV1)(m).ReadFrom(b)
	case 2:
		return 0, refuse(recordbatch.ErrInvalidRecord, "a batch follows a message of an older format")
	default:
		return 0, refuse(recordbatch.ErrCorrupt, "unknown magic %d", magic)
	}
	switch {
	case crc32.ChecksumIEEE(b[magicAt:]) != binary.BigEndian.Uint32(b[crcAt:]):
		return 0, refuse(recordbatch.ErrCorrupt, "the checksum of a message of magic %d does not match", b[magicAt])
	case err != nil || m.size() != len(b):
		return 0, refuse(recordbatch.ErrInvalidRecord, "key and value do not fill a message of %d bytes", len(b))
	}
	return len(b), nil
}

func (m *message) size() int { return crcAt + lengthMin + 8*int(m.Magic) + len(m.Key) + len(m.Value) }

// appendTo appends the message with its length and checksum.
func (m *message) appendTo(dst []byte) []byte {
	start := len(dst)
	m.MessageSize = int32(m.size() - crcAt)
	if m.Magic == 0 {
		dst = (&kmsg.MessageV0{Offset: m.Offset, MessageSize: m.MessageSize, Attributes: m.Attributes & attributeCodec,
			Key: m.Key, Value: m.Value}).AppendTo(dst)
	} else {
		dst = (*kmsg.MessageV1)(m).AppendTo(dst)
	}
	binary.BigEndian.PutUint32(dst[start+crcAt:], crc32.ChecksumIEEE(dst[start+magicAt:]))
	return dst
}

func refuse(err error, format string, args ...any) error {
	return &recordbatch.BatchError{Err: err, Index: -1, Message: fmt.Sprintf(format, args...)}
}
