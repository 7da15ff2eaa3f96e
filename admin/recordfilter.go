package admin

import (
	"bytes"
	"context"
	"errors"
	"time"

	"millrace/admin/schemas"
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

// sieve decodes and searches the records of one request, and counts the work done.
type sieve struct {
	ctx     context.Context
	schemas *schemas.Registry
	search  []byte
	most    int // The most bytes of a key or value to show.

	read               int // Bytes processed, both stored and decoded.
	scanned, undecoded int64
}

func (v *view) newSieve(ctx context.Context, search string, most int) *sieve {
	return &sieve{ctx: ctx, schemas: v.Schemas, search: []byte(search), most: most}
}

// sift converts a record for the response, and reports whether it matches the search.
func (s *sieve) sift(number int32, r *partition.Record) (record, bool) {
	s.scanned++
	s.read += r.StoredBytes
	found := len(s.search) == 0 || holds(&r.Record, s.search)
	var parts [2]*schemas.Decoded
	failed := false
	for i, raw := range [2][]byte{r.Key, r.Value} {
		if s.schemas == nil || r.Append.Kind == model.KindControl || !schemas.Framed(raw) {
			continue
		}
		d := s.schemas.Decode(s.ctx, bytes.Clone(raw)) // mapped bytes may fault
		parts[i], s.read = d, s.read+d.Work
		found, failed = found || bytes.Contains(d.JSON, s.search), failed || d.Err != nil
	}
	if failed {
		s.undecoded++
	}
	if !found {
		return record{}, false
	}
	out := recordOf(r, s.most)
	out.Partition, out.Key.Decoded, out.Value.Decoded = number, decodedOf(parts[0], s.most), decodedOf(parts[1], s.most)
	s.read += matchBytes * (1 + len(out.Headers))
	return out, true
}

// size estimates the size of a record in a response, in bytes.
func (r *record) size() int {
	n := 512 * len(r.Headers)
	for _, c := range []*content{&r.Key, &r.Value} {
		if c.Text != nil {
			n += len(*c.Text)
		} else if c.Base64 != nil {
			n += len(*c.Base64) * 3 / 4
		}
		if c.Decoded != nil {
			n += len(c.Decoded.JSON)
		}
	}
	return n
}
