// Package schemas turns keys and values in Confluent's wire format into JSON, by the Avro, Protobuf or JSON schemas of a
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
	// A few bytes can stand for any number of empty values with long names, so each value is charged against
	// expandedBytesMax before the next is decoded: valueBytes, and the name that it is written with.
	expandedBytesMax = 8 << 20
	valueBytes       = 32
)

var errExpands = fmt.Errorf("the value expands to more than %d MiB", expandedBytesMax>>20)

// Decoded is a key or value as JSON, or the reason why it is not.
type Decoded struct {
	SchemaID int32
	Format   string // empty where the schema is unknown
	JSON     []byte // on one line, with fields in the order of the schema; nil with Err
	Err      error
	Work     int // about how many bytes decoding went through, also where it failed
}

// decoder turns what follows the header into JSON. It is safe for concurrent use.
type decoder func(payload []byte, left *budget) ([]byte, error)

// Framed reports whether data begins like the wire format. No registry gives out the id 0, with which small binary
// integers would pass.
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

// guarded keeps a library's panic on hostile input, and its quotes of that input, from reaching far.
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

// compile makes the decoder of the last source; those before it are what it refers to.
func compile(ctx context.Context, format string, sources []source) (decoder, error) {
	switch format {
	case Avro:
		return compileAvro(sources)
	case Protobuf:
		return compileProtobuf(ctx, sources)
	case JSON:
		return func(payload []byte, _ *budget) ([]byte, error) { return compactJSON(payload) }, nil
	}
	return nil, fmt.Errorf("the schema type %q is none of AVRO, PROTOBUF and JSON", format)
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

// budget is what is left of expandedBytesMax.
type budget int

func (b *budget) charge(bytes int) error {
	*b -= budget(bytes)
	if *b < 0 {
		return errExpands
	}
	return nil
}
