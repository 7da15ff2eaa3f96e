package packet

import "encoding/binary"

// The property identifiers in use.
const (
	PayloadFormat       = 0x01
	MessageExpiry       = 0x02
	ContentType         = 0x03
	ResponseTopic       = 0x08
	CorrelationData     = 0x09
	SubscriptionID      = 0x0B
	SessionExpiry       = 0x11
	AssignedClientID    = 0x12
	ServerKeepAlive     = 0x13
	AuthMethod          = 0x15
	AuthData            = 0x16
	RequestProblemInfo  = 0x17
	WillDelay           = 0x18
	RequestResponseInfo = 0x19
	ServerReference     = 0x1C
	ReasonString        = 0x1F
	ReceiveMaximum      = 0x21
	TopicAliasMaximum   = 0x22
	TopicAlias          = 0x23
	UserProperty        = 0x26
	MaximumPacketSize   = 0x27
)

// The properties that a client may send in each packet, as bit sets. User properties are allowed everywhere.
const (
	ofMessage    = 1<<PayloadFormat | 1<<MessageExpiry | 1<<ContentType | 1<<ResponseTopic | 1<<CorrelationData
	ofPublish    = ofMessage | 1<<TopicAlias
	ofDisconnect = 1<<SessionExpiry | 1<<ReasonString | 1<<ServerReference
	ofConnect    = 1<<SessionExpiry | 1<<AuthMethod | 1<<AuthData | 1<<RequestProblemInfo | 1<<RequestResponseInfo |
		1<<ReceiveMaximum | 1<<TopicAliasMaximum | 1<<MaximumPacketSize
)

// Properties is an encoded list of properties without its length.
type Properties []byte

// Property is one element of Properties.
type Property struct {
	ID     byte
	Number uint32
	Name   []byte // Only a user property has a name.
	Value  []byte
}

// Next removes the first property from the list and stores it in p. It reports whether there was one.
func (list *Properties) Next(p *Property) bool {
	if len(*list) == 0 {
		return false
	}
	r := reader{rest: *list}
	r.property(p)
	*list = r.rest
	return r.fault == Success
}

// Number returns the value of a numeric property, and whether a property with that id is present.
func (list Properties) Number(id byte) (uint32, bool) {
	var p Property
	for list.Next(&p) {
		if p.ID == id {
			return p.Number, true
		}
	}
	return 0, false
}

// WithNumber appends a numeric property.
func (list Properties) WithNumber(id byte, n uint32) Properties {
	list = append(list, id)
	if id == SubscriptionID {
		return binary.AppendUvarint(list, uint64(n))
	}
	for i := numberSize(id) - 1; i >= 0; i-- {
		list = append(list, byte(n>>(8*i)))
	}
	return list
}

// WithValue appends a string or binary property.
func (list Properties) WithValue(id byte, value []byte) Properties {
	return AppendField(append(list, id), value)
}

// WithUser appends a user property.
func (list Properties) WithUser(name, value []byte) Properties {
	return AppendField(list.WithValue(UserProperty, name), value)
}

func (list Properties) size() int { return varintSize(len(list)) + len(list) }

func (list Properties) appendTo(dst []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(list))), list...)
}

func numberSize(id byte) int {
	switch id {
	case PayloadFormat, RequestProblemInfo, RequestResponseInfo:
		return 1
	case ServerKeepAlive, ReceiveMaximum, TopicAliasMaximum, TopicAlias:
		return 2
	case MessageExpiry, SessionExpiry, WillDelay, MaximumPacketSize:
		return 4
	}
	return 0
}

func (r *reader) property(p *Property) {
	*p = Property{ID: byte(r.number(1))}
	switch size := numberSize(p.ID); {
	case size > 0:
		p.Number = r.number(size)
	case p.ID == SubscriptionID:
		p.Number = r.varint()
	case p.ID == UserProperty:
		p.Name, p.Value = r.field(), r.field()
	default:
		p.Value = r.field()
	}
}

// properties reads and validates a list, which only MQTT 5 has.
func (r *reader) properties(v Version, allowed uint64) Properties {
	if v < V5 {
		return nil
	}
	list := r.take(int(r.varint()))
	in := reader{rest: list}
	var p Property
	for seen := uint64(0); len(in.rest) > 0; seen |= 1 << p.ID {
		in.property(&p)
		if p.ID != UserProperty {
			// PUBLISH may carry a subscription identifier, but only from the server.
			in.require(p.ID != SubscriptionID || allowed != ofPublish, ProtocolError)
			in.require(allowed>>p.ID&1 == 1, Malformed)
			in.require(seen>>p.ID&1 == 0, ProtocolError)
		}
		switch p.ID {
		case CorrelationData, AuthData:
		case PayloadFormat, RequestProblemInfo, RequestResponseInfo:
			in.require(p.Number <= 1, ProtocolError)
		case ReceiveMaximum, MaximumPacketSize, SubscriptionID:
			in.require(p.Number > 0, ProtocolError)
		default:
			in.require(IsText(p.Name) && IsText(p.Value), Malformed)
			in.require(p.ID != ResponseTopic || IsName(p.Value), ProtocolError)
		}
	}
	r.require(in.fault == Success, in.fault)
	return list
}
