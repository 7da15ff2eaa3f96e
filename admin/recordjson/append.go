package recordjson

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"
	"unicode/utf8"
)

// AppendLine appends the record and a line end. The bytes are those that encoding/json gives by the struct's tags when it does not
// escape HTML, but that takes several times as long. It fails if a decoded key or value is not JSON.
func (j *Record) AppendLine(b []byte) ([]byte, error) {
	o := objectWriter{b: append(b, '{')}
	o.string("topic", j.Topic)
	if j.Partition != nil {
		o.number("partition", int64(*j.Partition))
	}
	if j.Offset != nil {
		o.number("offset", *j.Offset)
	}
	if j.LeaderEpoch != nil {
		o.number("leader_epoch", int64(*j.LeaderEpoch))
	}
	o.nonzero("topic_partitions", int64(j.TopicPartitions))
	if j.Timestamp != nil {
		o.number("timestamp", *j.Timestamp)
	}
	o.string("timestamp_type", j.TimestampType)

	o.optional("key", j.Key)
	o.pointer("key_base64", j.KeyBase64)
	o.optional("value", j.Value)
	o.pointer("value_base64", j.ValueBase64)
	o.headers(j.Headers)
	o.nonzero("delivery_count", int64(j.DeliveryCount))

	o.nonzero("key_schema_id", int64(j.KeySchemaID))
	o.string("key_format", j.KeyFormat)
	o.raw("key_decoded", j.KeyDecoded)
	o.string("key_error", j.KeyError)
	o.nonzero("value_schema_id", int64(j.ValueSchemaID))
	o.string("value_format", j.ValueFormat)
	o.raw("value_decoded", j.ValueDecoded)
	o.string("value_error", j.ValueError)
	return append(o.b, '}', '\n'), o.err
}

// objectWriter appends members to an open object. It omits those that are empty or absent.
type objectWriter struct {
	b   []byte
	err error
}

func (o *objectWriter) name(name string) {
	if o.b[len(o.b)-1] != '{' {
		o.b = append(o.b, ',')
	}
	o.b = append(o.b, '"')
	o.b = append(o.b, name...)
	o.b = append(o.b, '"', ':')
}

func (o *objectWriter) number(name string, n int64) {
	o.name(name)
	o.b = strconv.AppendInt(o.b, n, 10)
}

func (o *objectWriter) nonzero(name string, n int64) {
	if n != 0 {
		o.number(name, n)
	}
}

func (o *objectWriter) string(name, text string) {
	if text != "" {
		o.pointer(name, &text)
	}
}

func (o *objectWriter) pointer(name string, text *string) {
	if text != nil {
		o.name(name)
		o.b = appendQuoted(o.b, []byte(*text))
	}
}

func (o *objectWriter) optional(name string, value Optional) {
	if value.there {
		o.name(name)
		o.b = value.appendTo(o.b)
	}
}

func (o *objectWriter) raw(name string, value json.RawMessage) {
	if len(value) > 0 && o.err == nil {
		o.name(name)
		compact := bytes.NewBuffer(o.b)
		o.err = json.Compact(compact, value)
		o.b = compact.Bytes()
	}
}

func (o *objectWriter) headers(headers []Header) {
	if len(headers) == 0 {
		return
	}

	o.name("headers")
	separator := byte('[')
	for _, h := range headers {
		o.b = append(o.b, separator, '{')
		o.pointer("key", h.Key)
		o.pointer("key_base64", h.KeyBase64)
		o.optional("value", h.Value)
		o.pointer("value_base64", h.ValueBase64)
		o.b = append(o.b, '}')
		separator = ','
	}
	o.b = append(o.b, ']')
}

// The characters that JSON escapes with one letter, and those letters.
const shortEscaped, shortEscapes = "\"\\\b\f\n\r\t", `"\bfnrt`

// plainRun returns how many bytes at the start of text are ASCII that a string of JSON has as it is.
func plainRun(text []byte) int {
	for i, c := range text {
		if c < ' ' || c >= utf8.RuneSelf || c == '"' || c == '\\' {
			return i
		}
	}
	return len(text)
}

func appendQuoted(b, text []byte) []byte {
	const digits = "0123456789abcdef"
	b = append(b, '"')
	for {
		n := plainRun(text)
		b = append(b, text[:n]...)
		if text = text[n:]; len(text) == 0 {
			return append(b, '"')
		}

		r, size := utf8.DecodeRune(text)
		switch short := strings.IndexByte(shortEscaped, text[0]); {
		case short >= 0:
			b = append(b, '\\', shortEscapes[short])
		case size == 1, r == '\u2028', r == '\u2029': // A control character, an invalid byte, or a line end of JavaScript.
			b = append(b, '\\', 'u', digits[r>>12], digits[r>>8&15], digits[r>>4&15], digits[r&15])
		default:
			b = append(b, text[:size]...)
		}
		text = text[size:]
	}
}
