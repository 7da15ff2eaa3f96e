// Package recordjson has the JSON form of a record, which consume, inspect, produce and the admin page share, and decodes
// keys and values for it.
package recordjson

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Record is the JSON form of a record, which consume writes and produce reads. Valid UTF-8 appears in key, value and so on;
// other bytes appear in the field with the suffix _base64, and the plain field is omitted. A null key or value differs from "".
// Headers keep their order and duplicates. Times are milliseconds since 1970.
type Record struct {
	Topic           string   `json:"topic,omitempty"`
	Partition       *int32   `json:"partition,omitempty"`
	Offset          *int64   `json:"offset,omitempty"`
	LeaderEpoch     *int32   `json:"leader_epoch,omitempty"`
	TopicPartitions int      `json:"topic_partitions,omitempty"` // The count among which Partition was chosen.
	Timestamp       *int64   `json:"timestamp,omitempty"`
	TimestampType   string   `json:"timestamp_type,omitempty"`
	Key             Optional `json:"key,omitzero"`
	KeyBase64       *string  `json:"key_base64,omitempty"`
	Value           Optional `json:"value,omitzero"`
	ValueBase64     *string  `json:"value_base64,omitempty"`
	Headers         []Header `json:"headers,omitempty"`

	DeliveryCount int32 `json:"delivery_count,omitempty"` // Set by consume --share; produce ignores it.

	// These are set by consume where it decodes; produce ignores them.
	KeySchemaID   int32           `json:"key_schema_id,omitempty"`
	KeyFormat     string          `json:"key_format,omitempty"`
	KeyDecoded    json.RawMessage `json:"key_decoded,omitempty"`
	KeyError      string          `json:"key_error,omitempty"`
	ValueSchemaID int32           `json:"value_schema_id,omitempty"`
	ValueFormat   string          `json:"value_format,omitempty"`
	ValueDecoded  json.RawMessage `json:"value_decoded,omitempty"`
	ValueError    string          `json:"value_error,omitempty"`
}

// Header is the JSON form of a record's header.
type Header struct {
	Key         *string  `json:"key,omitempty"`
	KeyBase64   *string  `json:"key_base64,omitempty"`
	Value       Optional `json:"value,omitzero"`
	ValueBase64 *string  `json:"value_base64,omitempty"`
}

// Optional is a JSON string that may also be null or absent.
type Optional struct {
	there bool
	text  []byte // nil for null
}

// IsZero reports whether the field is absent, so that omitzero leaves it out.
func (o Optional) IsZero() bool { return !o.there }

// MarshalJSON implements json.Marshaler.
func (o Optional) MarshalJSON() ([]byte, error) { return o.appendTo(nil), nil }

func (o Optional) appendTo(b []byte) []byte {
	if o.text == nil {
		return append(b, "null"...)
	}
	return appendQuoted(b, o.text)
}

// UnmarshalJSON implements json.Unmarshaler. A null counts as present.
func (o *Optional) UnmarshalJSON(b []byte) error {
	p := Parser{rest: b}
	if *o = p.optional(); !p.declined {
		return nil
	}

	var text string
	err := json.Unmarshal(b, &text)
	o.text = []byte(text)
	return err
}

// ToText converts bytes to a plain field, which refers to them, or else, if they are not UTF-8, to a base64 field.
func ToText(b []byte) (Optional, *string) {
	if utf8.Valid(b) {
		return Optional{there: true, text: b}, nil
	}
	encoded := base64.StdEncoding.EncodeToString(b)
	return Optional{}, &encoded
}

// toBytes is the inverse of ToText. It returns nil for a null or absent value.
func toBytes(name string, text Optional, encoded *string) ([]byte, error) {
	switch {
	case text.there && encoded != nil:
		return nil, fmt.Errorf("%s and %s_base64 are both given", name, name)
	case encoded != nil:
		b, err := base64.StdEncoding.DecodeString(*encoded)
		if err != nil {
			return nil, fmt.Errorf("%s_base64: %w", name, err)
		}
		return NotNil(b), nil
	}
	return text.text, nil
}

// NotNil turns nil, which would be a null key or value, into an empty slice.
func NotNil(b []byte) []byte {
	if b == nil {
		return []byte{}
	}
	return b
}

// LogAppendTime is the TimestampType of a record whose time the broker has set.
const LogAppendTime = "append"

// New converts a consumed record. The result refers to r and its bytes.
func New(r *kgo.Record) Record {
	timestamp := r.Timestamp.UnixMilli()
	j := Record{Topic: r.Topic, Partition: &r.Partition, Offset: &r.Offset, Timestamp: &timestamp, TimestampType: "create"}
	if r.LeaderEpoch >= 0 {
		j.LeaderEpoch = &r.LeaderEpoch
	}
	if r.Attrs.TimestampType() == 1 {
		j.TimestampType = LogAppendTime
	}
	j.Key, j.KeyBase64 = ToText(r.Key)
	j.Value, j.ValueBase64 = ToText(r.Value)
	for _, h := range r.Headers {
		j.Headers = append(j.Headers, NewHeader([]byte(h.Key), h.Value))
	}
	return j
}

// NewHeader converts a header.
func NewHeader(name, value []byte) Header {
	var h Header
	if utf8.Valid(name) {
		text := string(name)
		h.Key = &text
	} else {
		encoded := base64.StdEncoding.EncodeToString(name)
		h.KeyBase64 = &encoded
	}
	h.Value, h.ValueBase64 = ToText(value)
	return h
}

// Kafka returns the record to produce. It ignores the fields that only a consumed record has, such as topic and offset, so
// that the output of consume can be produced again.
func (j *Record) Kafka() (*kgo.Record, error) {
	r := &kgo.Record{Partition: -1}
	if !j.Value.there && j.ValueBase64 == nil {
		return nil, errors.New(`neither value nor value_base64 is given (a null value is "value":null)`)
	}
	var err error
	r.Key, err = toBytes("key", j.Key, j.KeyBase64)
	if err != nil {
		return nil, err
	}
	r.Value, err = toBytes("value", j.Value, j.ValueBase64)
	if err != nil {
		return nil, err
	}
	if j.Partition != nil {
		r.Partition = *j.Partition
	}
	if j.Timestamp != nil {
		r.Timestamp = time.UnixMilli(*j.Timestamp)
	}
	for i, h := range j.Headers {
		var header kgo.RecordHeader
		switch {
		case h.Key != nil && h.KeyBase64 != nil:
			return nil, fmt.Errorf("header %d: key and key_base64 are both given", i)
		case h.Key != nil:
			header.Key = *h.Key
		case h.KeyBase64 != nil:
			b, err := base64.StdEncoding.DecodeString(*h.KeyBase64)
			if err != nil {
				return nil, fmt.Errorf("header %d: key_base64: %w", i, err)
			}
			header.Key = string(b)
		default:
			return nil, fmt.Errorf("header %d has no key", i)
		}
		header.Value, err = toBytes("value", h.Value, h.ValueBase64)
		if err != nil {
			return nil, fmt.Errorf("header %d: %w", i, err)
		}
		r.Headers = append(r.Headers, header)
	}
	return r, nil
}
