package packet

import (
	"bytes"
	"encoding/binary"
	"unicode/utf8"
)

// reader parses the fields of a packet. It keeps its first error, after which every field reads as zero.
type reader struct {
	rest  []byte
	fault Reason
}

func (r *reader) require(ok bool, otherwise Reason) {
	if !ok && r.fault == Success {
		r.rest, r.fault = nil, otherwise
	}
}

func (r *reader) end() Reason {
	r.require(len(r.rest) == 0, Malformed)
	return r.fault
}

func (r *reader) take(n int) (b []byte) {
	r.require(n <= len(r.rest), Malformed)
	if r.fault == Success {
		b, r.rest = r.rest[:n:n], r.rest[n:]
	}
	return b
}

func (r *reader) number(size int) (n uint32) {
	for _, b := range r.take(size) {
		n = n<<8 | uint32(b)
	}
	return n
}

func (r *reader) varint() uint32 {
	n, size := binary.Uvarint(r.rest)
	r.require(n <= BodyBytesMax && size == varintSize(int(n)), Malformed)
	if r.fault != Success {
		return 0
	}
	r.take(size)
	return uint32(n)
}

func (r *reader) field() []byte { return r.take(int(r.number(2))) }

func (r *reader) text() []byte {
	b := r.field()
	r.require(IsText(b), Malformed)
	return b
}

func (r *reader) packetID() uint16 {
	id := uint16(r.number(2))
	r.require(id != 0, ProtocolError)
	return id
}

// IsText reports whether b can be sent as a string. Control characters and noncharacters are excluded because a receiver
// may disconnect on them (MQTT 5, 1.5.4), so one such message would lock a subscriber out for good.
func IsText(b []byte) bool {
	if len(b) > FieldBytesMax {
		return false
	}
	const ones = 0x0101010101010101
	for ; len(b) >= 8; b = b[8:] { // eight printable ASCII characters at a time
		if w := binary.LittleEndian.Uint64(b); (w|(w-' '*ones)|(w+ones))&(0x80*ones) != 0 {
			break
		}
	}
	for i := 0; i < len(b); {
		if b[i]-' ' < 0x7F-' ' {
			i++
			continue
		}
		c, size := utf8.DecodeRune(b[i:])
		if size == 1 || c < 0xA0 || c >= 0xFDD0 && c <= 0xFDEF || c&0xFFFE == 0xFFFE {
			return false
		}
		i += size
	}
	return true
}

// IsName reports whether b is a legal topic name.
func IsName(b []byte) bool {
	return len(b) > 0 && IsText(b) && bytes.IndexByte(b, '+') < 0 && bytes.IndexByte(b, '#') < 0
}
