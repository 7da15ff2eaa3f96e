package admin

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"millrace/admin/recordjson"
	"millrace/admin/schemas"
	"millrace/admin/search"
	"millrace/admin/serdes"
	"millrace/engine/model"
	"millrace/node/partition"
)

// decodeTimeMax limits the time that one request for records spends on schemas. The request ends when it runs out.
const decodeTimeMax = 6 * time.Second

// matchBytes estimates the memory of a matching record, apart from its contents.
const matchBytes = 512

// withDecodeTimeout applies decodeTimeMax. If another node waits with a deadline, it leaves half the remaining time for the
// response.
func withDecodeTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	timeout := decodeTimeMax
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline)/2)
	}
	return context.WithTimeoutCause(ctx, timeout, errors.New("the time for decoding ran out: try again"))
}

// decoded is a key or value decoded by its schema.
type decoded struct {
	SchemaID int32  `json:"schema_id"`
	Format   string `json:"format,omitempty"`
	JSON     string `json:"json,omitempty"` // A string, so that no JSON parser rounds its numbers.
	Cut      bool   `json:"cut,omitempty"`
	Error    string `json:"error,omitempty"`
}

func decodedOf(d *schemas.Decoded, most int) *decoded {
	if d == nil {
		return nil
	}
	out := &decoded{SchemaID: d.SchemaID, Format: d.Format}
	if d.Err != nil {
		out.Error = d.Err.Error()
	} else if c := contentOf(d.JSON, most); c.Text != nil {
		out.JSON, out.Cut = *c.Text, c.Cut
	}
	return out
}

// typed is a key or value in one of the formats of package serdes, or the reason why it is not in the one that was asked for.
type typed struct {
	Format  string `json:"format,omitempty"`
	Text    string `json:"text,omitempty"`
	Guessed bool   `json:"guessed,omitempty"`
	Cut     bool   `json:"cut,omitempty"`
	Error   string `json:"error,omitempty"`
}

func typedOf(f serdes.Format, v *serdes.Value, err error) *typed {
	switch {
	case err != nil:
		return &typed{Error: err.Error()}
	case v != nil:
		return &typed{Format: v.Format, Text: v.Text, Guessed: !f.Named()}
	}
	return nil
}

// formatNames holds the parameters key_format and value_format.
type formatNames [2]string

func formatsOf(p *parameters) (names formatNames) {
	for i, parameter := range [2]string{"key_format", "value_format"} {
		if !p.has(parameter) {
			continue
		}
		names[i] = p.text(parameter)
		if _, err := serdes.Parse(names[i], i == 0); err != nil && p.fault == nil {
			p.fault = refusef(http.StatusBadRequest, "%s=%v", parameter, err)
		}
	}
	return names
}

// sieve decodes and searches the records of one request, and counts the work done.
type sieve struct {
	ctx     context.Context
	schemas *schemas.Registry
	formats [2]serdes.Format // of keys and of values
	search  *search.Query
	most    int // The most bytes of a key or value to show.

	tombstones bool // Only records whose value is null match.

	read    int // Bytes processed, both stored and decoded.
	counted tally
}

// tally counts records. The markers of transactions are none.
type tally struct {
	Scanned   int64
	Undecoded int64 // Those that have failed to decode, or that a search has left out without being able to read them.
}

func (t tally) plus(o tally) tally  { return tally{t.Scanned + o.Scanned, t.Undecoded + o.Undecoded} }
func (t tally) minus(o tally) tally { return tally{t.Scanned - o.Scanned, t.Undecoded - o.Undecoded} }

func (v *view) newSieve(ctx context.Context, wanted *search.Query, names formatNames, most int) *sieve {
	s := &sieve{ctx: ctx, schemas: v.Schemas, search: wanted, most: most}
	for i, name := range names {
		s.formats[i], _ = serdes.Parse(cmp.Or(name, serdes.Auto), i == 0) // formatsOf has checked it.
	}
	return s
}

// sift converts a record for the response, and reports whether it matches the search.
func (s *sieve) sift(number int32, r *partition.Record) (record, bool) {
	isMarker := r.Append.Kind == model.KindControl
	s.read += r.StoredBytes
	if !isMarker {
		s.counted.Scanned++
	}
	if s.tombstones && (r.Value != nil || isMarker) {
		return record{}, false
	}

	var key, value recordjson.Part
	if !isMarker {
		key, value = s.decode(s.formats[0], r.Key), s.decode(s.formats[1], r.Value)
	}
	matches, unread := value.Match(s.search, r.Value, s.inKeyOrHeaders(&r.Record) || s.search.In(key.Text()))
	if (unread && !isMarker) || key.Failure() != nil || value.Failure() != nil {
		s.counted.Undecoded++
	}
	if !matches {
		return record{}, false
	}

	out := recordOf(r, s.most)
	out.Partition = number
	for i, c := range [2]*content{&out.Key, &out.Value} {
		part := [2]recordjson.Part{key, value}[i]
		c.Decoded, c.Typed = decodedOf(part.Schema, s.most), typedOf(s.formats[i], part.Typed, part.Err)
		if t := c.Typed; t != nil && len(t.Text) > s.most {
			t.Text, t.Cut = strings.ToValidUTF8(strings.Clone(t.Text[:s.most]), ""), true
		}
	}
	s.read += matchBytes * (1 + len(out.Headers))
	return out, true
}

func (s *sieve) decode(format serdes.Format, raw []byte) recordjson.Part {
	part := recordjson.Decode(s.ctx, s.schemas, format, raw)
	s.read += part.Work
	return part
}

// inKeyOrHeaders reports whether the stored key or headers contain the text of the search.
func (s *sieve) inKeyOrHeaders(r *model.Record) bool {
	if s.search.In(r.Key) {
		return true
	}
	var h model.Header
	for headers := model.ReadHeaders(r.Headers); headers.Next(&h); {
		if s.search.In(h.Name) || s.search.In(h.Value) {
			return true
		}
	}
	return false
}

// size estimates the size of a record in a response, in bytes.
func (r *record) size() int {
	n := 512*len(r.Headers) + len(r.Exported)
	for _, c := range []*content{&r.Key, &r.Value} {
		if c.Text != nil {
			n += len(*c.Text)
		} else if c.Base64 != nil {
			n += len(*c.Base64) * 3 / 4
		}
		if c.Decoded != nil {
			n += len(c.Decoded.JSON)
		}
		if c.Typed != nil {
			n += len(c.Typed.Text)
		}
	}
	return n
}
