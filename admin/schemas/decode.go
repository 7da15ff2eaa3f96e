// Package schemas converts keys and values in Confluent's wire format to JSON, using the Avro, Protobuf or JSON schemas of a
// schema registry.
//
// Neither records nor schemas are trusted. Requests go to the configured address alone, without redirects or proxies, and
// the cache, the time of a request, the size of a schema and the size of what a value expands to are all bounded.
package schemas

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"unicode/utf8"
)

// The formats of a schema, as a registry names them.
const (
	Avro     = "AVRO"
	Protobuf = "PROTOBUF"
	JSON     = "JSON"
)

const (
	headerBytes     = 5 // a zero and the schema id
	encodedBytesMax = 4 << 20
	// A few bytes can encode any number of empty values with long names. So each value is charged against expandedBytesMax
	// before the next is decoded: valueBytes plus the length of its name.
	expandedBytesMax = 8 << 20
	valueBytes       = 32
)

var errExpands = fmt.Errorf("the value expands to more than %d MiB", expandedBytesMax>>20)

// Decoded is a key or value as JSON, or the reason why it could not be decoded.
type Decoded struct {
	SchemaID int32
	Format   string // empty where the schema is unknown
	JSON     []byte // One line, with fields in schema order; nil if Err is set.
	Err      error
	Work     int // An estimate of the bytes processed, even if decoding failed.
}

// decoder converts the payload after the header to JSON. It is safe for concurrent use.
type decoder func(payload []byte, left *budget) ([]byte, error)

// Framed reports whether data begins with the wire format's header. It rejects the schema id 0, which no registry assigns and
// which small binary integers would match.
func Framed(data []byte) bool {
	return len(data) >= headerBytes && data[0] == 0 && schemaID(data) > 0
}

func schemaID(data []byte) int32 { return int32(binary.BigEndian.Uint32(data[1:])) }

// Decode returns nil if r is nil or data is not Framed. It blocks while it fetches a schema.
func (r *Registry) Decode(ctx context.Context, data []byte) *Decoded {
	if r == nil || !Framed(data) {
		return nil
	}
	d := &Decoded{SchemaID: schemaID(data)}
	if len(data) > encodedBytesMax {
		d.Err = fmt.Errorf("the value is larger than %d MiB", encodedBytesMax>>20)
		return d
	}
	s := r.schema(ctx, d.SchemaID)
	d.Format, d.Err = s.format, s.err
	if d.Err == nil {
		left := budget(expandedBytesMax)
		d.JSON, d.Err = guarded(func() ([]byte, error) { return s.decode(data[headerBytes:], &left) })
		d.Work = max(expandedBytesMax-int(left), len(d.JSON))
	}
	return d
}

// guarded calls f, turns a library's panic on hostile input into an error, and truncates errors, which may quote that input.
func guarded[T any](f func() (T, error)) (result T, err error) {
	defer func() {
		if fault := recover(); fault != nil {
			err = fmt.Errorf("the decoder failed: %v", fault)
		}
		if err != nil {
			var none T
			result, err = none, fmt.Errorf("%.300s", err.Error())
		}
	}()
	return f()
}

// compile returns the decoder for the last source. The earlier sources are the schemas that it references.
func compile(ctx context.Context, format string, sources []source) (decoder, error) {
	switch format {
	case Avro:
		return compileAvro(sources)
	case Protobuf:
		return compileProtobuf(ctx, sources)
	case JSON:
		return func(payload []byte, _ *budget) ([]byte, error) { return compactJSON(payload) }, nil
	}
	return nil, fmt.Errorf("the schema type %q is not AVRO, PROTOBUF or JSON", format)
}

// compactJSON keeps numbers and the order of keys as they are. It does not validate against the schema.
func compactJSON(payload []byte) ([]byte, error) {
	if !utf8.Valid(payload) {
		return nil, errors.New("the value is not UTF-8")
	}
	var out bytes.Buffer
	err := json.Compact(&out, payload)
	return out.Bytes(), err
}

// budget is the part of expandedBytesMax that a value has not used yet.
type budget int

func (b *budget) charge(bytes int) error {
	*b -= budget(bytes)
	if *b < 0 {
		return errExpands
	}
	return nil
}
