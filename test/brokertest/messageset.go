package brokertest

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"math"
)

// Message is a message of magic 0 or 1, the formats before Kafka 0.11.
type Message struct {
	Magic, Attributes byte
	Offset, Timestamp int64
	Key, Value        []byte
}

// Messages returns messages with these values, at the offsets and timestamps that count up from 0 and from timestamp.
func Messages(magic byte, timestamp int64, values ...string) (list []Message) {
	for i, value := range values {
		list = append(list, Message{Magic: magic, Offset: int64(i), Timestamp: timestamp + int64(i), Value: []byte(value)})
	}
	return list
}

// Wrapped returns the message that holds others compressed.
func Wrapped(codec int16, inner ...Message) Message {
	last := inner[len(inner)-1]
	return Message{Magic: last.Magic, Attributes: byte(codec), Offset: last.Offset, Timestamp: last.Timestamp,
		Value: Compress(codec, MessageSet(inner...))}
}

// MessageSet encodes messages.
func MessageSet(messages ...Message) []byte {
	be, set := binary.BigEndian, []byte{}
	for _, m := range messages {
		body := []byte{m.Magic, m.Attributes}
		if m.Magic > 0 {
			body = be.AppendUint64(body, uint64(m.Timestamp))
		}
		for _, field := range [][]byte{m.Key, m.Value} {
			if field == nil {
				body = be.AppendUint32(body, math.MaxUint32)
			} else {
				body = append(be.AppendUint32(body, uint32(len(field))), field...)
			}
		}
		set = be.AppendUint32(be.AppendUint64(set, uint64(m.Offset)), uint32(len(body)+4))
		set = append(be.AppendUint32(set, crc32.ChecksumIEEE(body)), body...)
	}
	return set
}

// DecodeMessages returns the messages of a set as a consumer sees them, without wrappers, and how many bytes of an incomplete
// message follow. The timestamp of magic 0 is -1.
func DecodeMessages(set []byte) (list []Message, incomplete int, err error) {
	be := binary.BigEndian
	for len(set) >= 12 && int(be.Uint32(set[8:])) <= len(set)-12 {
		m, body := Message{Offset: int64(be.Uint64(set)), Timestamp: -1}, set[12:12+be.Uint32(set[8:])]
		set = set[12+len(body):]
		if len(body) < 14 || body[4] > 1 || be.Uint32(body) != crc32.ChecksumIEEE(body[4:]) {
			return nil, 0, errors.New("not a message of magic 0 or 1 with its checksum")
		}
		m.Magic, m.Attributes, body = body[4], body[5], body[6:]
		if m.Magic == 1 {
			m.Timestamp, body = int64(be.Uint64(body)), body[8:]
		}
		for _, field := range []*[]byte{&m.Key, &m.Value} {
			n := int32(be.Uint32(body))
			if body = body[4:]; n >= 0 {
				*field, body = body[:n], body[n:]
			}
		}
		inner := []Message{m}
		if m.Attributes&7 != 0 {
			if inner, err = m.unwrap(); err != nil {
				return nil, 0, err
			}
		}
		list = append(list, inner...)
	}
	return list, len(set), nil
}

func (m *Message) unwrap() ([]Message, error) {
	const logAppendTime = 8
	content, err := Decompress(int16(m.Attributes&7), m.Value)
	if err != nil {
		return nil, err
	}
	inner, _, err := DecodeMessages(content)
	for i := 0; i < len(inner) && m.Magic == 1; i++ {
		inner[i].Offset += m.Offset - inner[len(inner)-1].Offset
		if m.Attributes&logAppendTime != 0 {
			inner[i].Attributes, inner[i].Timestamp = logAppendTime, m.Timestamp
		}
	}
	return inner, err
}
