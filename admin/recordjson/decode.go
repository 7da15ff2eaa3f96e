package recordjson

import (
	"bytes"
	"context"
	"encoding/json"
	"unicode/utf8"

	"millrace/admin/schemas"
	"millrace/admin/search"
	"millrace/admin/serdes"
)

// Part is a key or a value, as far as a schema or a format has decoded it.
type Part struct {
	Schema *schemas.Decoded // Set if the bytes name a schema, even if that does not decode them.
	Typed  *serdes.Value    // Set if no schema decodes them, and a format was named or guessed.
	Err    error            // Why they are not in the named format.
	Work   int              // An estimate of the bytes processed.
}

// Decode decodes a key or a value by its schema, unless a format is named. registry may be nil. It blocks while it fetches a schema.
func Decode(ctx context.Context, registry *schemas.Registry, format serdes.Format, raw []byte) (p Part) {
	bySchema := func(raw []byte) *schemas.Decoded {
		if registry == nil || !schemas.Framed(raw) {
			return nil
		}
		d := registry.Decode(ctx, bytes.Clone(raw)) // Mapped bytes may fault.
		p.Work += d.Work
		return d
	}
	if !format.Named() {
		p.Schema = bySchema(raw)
	}
	if p.Schema != nil && p.Schema.Err == nil {
		return p
	}

	p.Typed, p.Err = format.Decode(raw, func(inner []byte) []byte {
		if d := bySchema(inner); d != nil {
			return d.JSON
		}
		return nil
	})
	if p.Typed != nil {
		p.Work += len(p.Typed.Text)
	}
	return p
}

// Text returns the part for people to read, or nil if it is not decoded.
func (p Part) Text() []byte {
	if p.Typed != nil {
		return []byte(p.Typed.Text)
	}
	return p.JSON()
}

// JSON returns nil if the part is not decoded.
func (p Part) JSON() json.RawMessage {
	switch {
	case p.Typed != nil:
		return p.Typed.JSON()
	case p.Schema != nil && p.Schema.Err == nil:
		return p.Schema.JSON
	}
	return nil
}

// Match reports whether a search selects the record whose value is p, stored as raw. hasText says whether the rest of the record has the
// search's text. unread is set for a record that is left out although the search could not read its value.
func (p Part) Match(q *search.Query, raw []byte, hasText bool) (matches, unread bool) {
	value, decoded := []byte(p.JSON()), true
	if value == nil {
		value, decoded = raw, false
	}

	if !hasText && !q.In(raw) && !q.In(p.Text()) {
		return false, !decoded && (schemas.Framed(raw) || !utf8.Valid(raw))
	}
	holds, readable := q.Holds(value)
	return holds, !readable && raw != nil
}

// Failure returns why the part is not decoded although it should be, or nil.
func (p Part) Failure() error {
	if p.SchemaID() != 0 {
		return p.Schema.Err
	}
	return p.Err
}

// SchemaID returns 0 if a format applies instead, since many numbers begin like the header of a schema.
func (p Part) SchemaID() int32 {
	if p.Schema == nil || p.Typed != nil || p.Err != nil {
		return 0
	}
	return p.Schema.SchemaID
}

// SetDecoded adds the decoded key and value to a record.
func (j *Record) SetDecoded(key, value Part) {
	j.KeySchemaID, j.KeyFormat, j.KeyDecoded, j.KeyError = key.fields()
	j.ValueSchemaID, j.ValueFormat, j.ValueDecoded, j.ValueError = value.fields()
}

func (p Part) fields() (schemaID int32, format string, decoded json.RawMessage, failure string) {
	if p.Typed != nil {
		format = p.Typed.Format
	}
	if err := p.Failure(); err != nil {
		failure = err.Error()
	}
	return p.SchemaID(), format, p.JSON(), failure
}
