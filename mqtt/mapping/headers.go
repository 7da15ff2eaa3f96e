package mapping

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"net/url"
	"strconv"

	"millrace/engine/model"
	"millrace/mqtt/packet"
)

// These prefixes and property names escape data that the other protocol cannot express or would misread.
const (
	userPrefix        = "mqtt.user."
	binaryPrefix      = "kafka.b64."
	nullPrefix        = "kafka.null."
	keyProperty       = "kafka.key"
	tombstoneProperty = "kafka.tombstone" // With the value 1, it turns an empty payload into a null value.
)

// These are the meanings of the known headers that do not stand for an MQTT property.
const (
	meansRetain = 10
	meansName   = 11
)

// knownHeaders lists the Kafka headers that have a meaning in MQTT. The index is the meaning, which for a header that
// stands for a property is the property's identifier.
var knownHeaders = [...]string{
	packet.PayloadFormat:   "mqtt.payload-format",
	packet.MessageExpiry:   "mqtt.expires-at",
	packet.ContentType:     "mqtt.content-type",
	packet.ResponseTopic:   "mqtt.response-topic",
	packet.CorrelationData: "mqtt.correlation-data",
	meansRetain:            "mqtt.retain",
	meansName:              "mqtt.topic",
}

func hasPrefix(b []byte, prefix string) bool {
	return len(b) >= len(prefix) && string(b[:len(prefix)]) == prefix
}

func isReservedHeader(name []byte) bool { return hasPrefix(name, "mqtt.") || hasPrefix(name, "kafka.") }

// meaning returns the index in knownHeaders of a known header with a valid value, and 0 for any other header.
func meaning(h *model.Header) byte {
	if h.Value == nil || !hasPrefix(h.Name, "mqtt.") {
		return 0
	}
	for id, name := range knownHeaders[:] {
		if name == string(h.Name) && isValid(id, h.Value) {
			return byte(id)
		}
	}
	return 0
}

func isValid(meaning int, value []byte) bool {
	switch meaning {
	case packet.PayloadFormat:
		return string(value) == "0" || string(value) == "1"
	case packet.MessageExpiry:
		return parseTime(value) > 0
	case packet.ContentType:
		return packet.IsText(value)
	case packet.CorrelationData:
		return len(value) <= packet.FieldBytesMax
	case meansRetain:
		return string(value) == "1"
	}
	return packet.IsName(value)
}

func parseTime(text []byte) int64 {
	ms, _ := strconv.ParseInt(string(text), 10, 64) // 0 if the text is not a number
	return ms
}

// asUserProperty reports whether a header without a meaning can be sent as a plain user property, and under which name.
func asUserProperty(h *model.Header) ([]byte, bool) {
	name, escaped := bytes.CutPrefix(h.Name, []byte(userPrefix))
	if h.Value == nil || escaped != isReservedHeader(name) || !packet.IsText(name) || !packet.IsText(h.Value) {
		return nil, false
	}
	if escaped {
		_, ambiguous := unescape(name, h.Value)
		return name, !ambiguous
	}
	return name, true
}

// appendEscaped appends the name and the value of an escaped user property, which can carry any header.
func appendEscaped(name, value []byte, h *model.Header) (_, _ []byte) {
	if h.Value == nil {
		name = append(name, nullPrefix...)
	} else {
		name = append(name, binaryPrefix...)
	}
	const digits = "0123456789ABCDEF"
	text := packet.IsText(h.Name)
	for _, c := range h.Name {
		if c == '%' || !text && (c < ' ' || c > '~') {
			name = append(name, '%', digits[c>>4], digits[c&15])
		} else {
			name = append(name, c)
		}
	}
	return name, base64.StdEncoding.AppendEncode(value, h.Value)
}

// unescape reverses appendEscaped. It accepts only what the server would send for the resulting header, so the mapping
// is one to one and a client cannot forge a known header.
func unescape(name, value []byte) (h model.Header, ok bool) {
	rest, ok := bytes.CutPrefix(name, []byte(binaryPrefix))
	if ok {
		h.Value, _ = base64.StdEncoding.AppendDecode([]byte{}, value) // A decoding error makes the comparison below fail.
	} else {
		rest, ok = bytes.CutPrefix(name, []byte(nullPrefix))
	}
	if !ok {
		return h, false
	}
	decoded, _ := url.PathUnescape(string(rest))
	h.Name = []byte(decoded)
	// Each level of nested escapes costs a pass over the name, so only short names may nest.
	if len(name) > 256 && hasPrefix(h.Name, userPrefix) {
		return h, false
	}
	wantName, wantValue := appendEscaped(nil, nil, &h)
	_, plain := asUserProperty(&h)
	return h, !plain && meaning(&h) == 0 && bytes.Equal(name, wantName) && bytes.Equal(value, wantValue)
}

// Mapper converts between MQTT properties and Kafka headers. Its results are valid until the next call.
type Mapper struct {
	headers, list []byte
	count         int64
	name, value   []byte
}

// SetHeaders sets the headers of a record from a PUBLISH. The record's key and timestamp must already be set.
func (m *Mapper) SetHeaders(r *model.Record, p *packet.Publish) {
	if len(p.Properties) == 0 && !p.Retain {
		return
	}
	m.list, m.count = m.list[:0], 0
	var e packet.Property
	for list := p.Properties; list.Next(&e); {
		switch e.ID {
		case packet.UserProperty:
			m.addUser(r, e.Name, e.Value)
		case packet.PayloadFormat:
			m.add(knownHeaders[e.ID], nil, m.number(int64(e.Number)))
		case packet.MessageExpiry:
			m.add(knownHeaders[e.ID], nil, m.number(r.TimestampDelta+1000*int64(e.Number)))
		case packet.ContentType, packet.ResponseTopic, packet.CorrelationData:
			m.add(knownHeaders[e.ID], nil, e.Value)
		}
	}
	if p.Retain {
		m.add(knownHeaders[meansRetain], nil, m.number(1))
	}
	if m.count > 0 {
		m.headers = append(binary.AppendVarint(m.headers[:0], m.count), m.list...)
		r.Headers = m.headers
	}
}

func (m *Mapper) addUser(r *model.Record, name, value []byte) {
	if r.Key == nil && string(name) == keyProperty {
		if key, err := base64.StdEncoding.AppendDecode([]byte{}, value); err == nil {
			r.Key = key
			return
		}
	}
	if len(r.Value) == 0 && string(name) == tombstoneProperty && string(value) == "1" {
		r.Value = nil
	} else if !isReservedHeader(name) {
		m.add("", name, value)
	} else if h, ok := unescape(name, value); ok {
		m.add("", h.Name, h.Value)
	} else {
		m.add(userPrefix, name, value)
	}
}

func (m *Mapper) add(prefix string, name, value []byte) {
	m.count++
	m.list = append(append(binary.AppendVarint(m.list, int64(len(prefix)+len(name))), prefix...), name...)
	if value == nil {
		m.list = binary.AppendVarint(m.list, -1)
	} else {
		m.list = append(binary.AppendVarint(m.list, int64(len(value))), value...)
	}
}

func (m *Mapper) number(n int64) []byte {
	m.value = strconv.AppendInt(m.value[:0], n, 10)
	return m.value
}

// AppendProperties appends the properties of a message that was read from the given partition, except for those that depend on
// the receiver or on the time.
func (m *Mapper) AppendProperties(dst packet.Properties, msg *Message, partition int32) packet.Properties {
	var h model.Header
	var omitted int64
	add := func(name, value []byte) {
		if max(len(name), len(value)) > packet.FieldBytesMax {
			omitted++
		} else {
			dst = dst.WithUser(name, value)
		}
	}
	for headers, seen := model.ReadHeaders(msg.Headers), 1; headers.Next(&h); {
		if id := meaning(&h); seen>>id&1 == 0 {
			seen |= 1 << id
			switch id {
			case packet.PayloadFormat:
				dst = dst.WithNumber(id, uint32(h.Value[0]-'0'))
			case packet.ContentType, packet.ResponseTopic, packet.CorrelationData:
				dst = dst.WithValue(id, h.Value)
			}
		} else if name, ok := asUserProperty(&h); ok {
			add(name, h.Value)
		} else {
			m.name, m.value = appendEscaped(m.name[:0], m.value[:0], &h)
			add(m.name, m.value)
		}
	}
	if msg.Value == nil {
		add([]byte(tombstoneProperty), m.number(1))
	}
	if msg.ViaKafka {
		add([]byte("kafka.partition"), m.number(int64(partition)))
		add([]byte("kafka.offset"), m.number(msg.Offset))
		add([]byte("kafka.timestamp"), m.number(msg.TimestampDelta))
		if msg.keyApart {
			m.value = base64.StdEncoding.AppendEncode(m.value[:0], msg.Key)
			add([]byte(keyProperty), m.value)
		}
	}
	if omitted > 0 {
		add([]byte("kafka.omitted"), m.number(omitted))
	}
	return dst
}
