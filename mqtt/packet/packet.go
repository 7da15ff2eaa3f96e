// Package packet is the server's codec for MQTT 3.1, 3.1.1 and 5. Parsers work in place, so their results share the
// bytes of the packet, and return the reason code that the specification gives for invalid input. Encoders append.
package packet

import "encoding/binary"

// Version is the protocol level of CONNECT.
type Version byte

// The protocol levels.
const (
	V31  Version = 3
	V311 Version = 4
	V5   Version = 5
)

// The first byte of each packet type, with the flags that the type requires. The flags of PUBLISH vary.
const (
	TypeConnect     = 0x10
	TypeConnack     = 0x20
	TypePublish     = 0x30
	TypePuback      = 0x40
	TypePubrec      = 0x50
	TypePubrel      = 0x62
	TypePubcomp     = 0x70
	TypeSubscribe   = 0x82
	TypeSuback      = 0x90
	TypeUnsubscribe = 0xA2
	TypeUnsuback    = 0xB0
	TypePingreq     = 0xC0
	TypePingresp    = 0xD0
	TypeDisconnect  = 0xE0
	TypeAuth        = 0xF0
)

// Type normalizes the first byte of a packet to the constants above. That is needed for MQTT 3.1, which sets the DUP flag on a
// retransmitted PUBREL, SUBSCRIBE or UNSUBSCRIBE, and reserves no flags.
func Type(v Version, first byte) byte {
	switch kind := first & 0xF0; {
	case v != V31 || kind == TypePublish:
		return first
	case kind|2 == TypePubrel, kind|2 == TypeSubscribe, kind|2 == TypeUnsubscribe:
		return kind | 2
	default:
		return kind
	}
}

// Limits of the encoding.
const (
	BodyBytesMax  = 1<<28 - 1
	FieldBytesMax = 1<<16 - 1
)

// Reason is a reason code of MQTT 5.
type Reason byte

// The reason codes in use. Those from Unspecified on are failures.
const (
	Success              Reason = 0x00
	DisconnectWithWill   Reason = 0x04
	NoSubscribers        Reason = 0x10
	NoSubscription       Reason = 0x11
	Unspecified          Reason = 0x80
	Malformed            Reason = 0x81
	ProtocolError        Reason = 0x82
	UnsupportedVersion   Reason = 0x84
	InvalidClientID      Reason = 0x85
	BadCredentials       Reason = 0x86
	NotAuthorized        Reason = 0x87
	Unavailable          Reason = 0x88
	ShuttingDown         Reason = 0x8B
	BadAuthMethod        Reason = 0x8C
	KeepAliveTimeout     Reason = 0x8D
	TakenOver            Reason = 0x8E
	InvalidFilter        Reason = 0x8F
	InvalidName          Reason = 0x90
	ReceiveMaxExceeded   Reason = 0x93
	InvalidAlias         Reason = 0x94
	TooLarge             Reason = 0x95
	QuotaExceeded        Reason = 0x97
	WildcardsUnsupported Reason = 0xA2
)

// Framing returns the sizes of the fixed header at start and of the body after it. A header size of 0 means that more bytes are
// needed, and a negative body size that the length is malformed. A length may be padded with zeros: MQTT 3 allows that, and
// small clients reserve a fixed width for it.
func Framing(start []byte) (headBytes, bodyBytes int) {
	for i := 1; i < len(start); i++ {
		b := start[i]
		bodyBytes |= int(b&0x7F) << (7 * (i - 1))
		switch {
		case b >= 0x80 && i == 4:
			return i + 1, -1
		case b < 0x80:
			return i + 1, bodyBytes
		}
	}
	return 0, 0
}

// Size returns the size of a whole packet with a body of that size.
func Size(bodyBytes int) int { return 1 + varintSize(bodyBytes) + bodyBytes }

func varintSize(n int) int {
	size := 1
	for ; n >= 0x80; n >>= 7 {
		size++
	}
	return size
}

// AppendHead appends a fixed header.
func AppendHead(dst []byte, first byte, bodyBytes int) []byte {
	return binary.AppendUvarint(append(dst, first), uint64(bodyBytes))
}

// AppendField appends a string or binary field of at most FieldBytesMax bytes.
func AppendField[T string | []byte](dst []byte, field T) []byte {
	return append(binary.BigEndian.AppendUint16(dst, uint16(len(field))), field...)
}
