package sample

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// RepeatedBytesMin exceeds a chunk of 1 MiB and its last append, so no chunk has a record twice when a corpus is repeated.
	RepeatedBytesMin = 2 << 20
	// BatchBytesMax keeps a batch below the default of max.message.bytes. It also limits a record of a stream.
	BatchBytesMax = 900_000
)

// Corpus is a list of records. Only their keys, values and headers count.
type Corpus struct {
	Name    string
	Records []*kgo.Record
	Bytes   int64 // of keys, values and headers

	format   string
	comments int  // Lines that were skipped.
	cut      bool // The file has more records.
}

// Size returns the bytes of a record's key, value and headers, without their encoding.
func Size(r *kgo.Record) int {
	n := len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		n += len(h.Key) + len(h.Value)
	}
	return n
}

// Add appends records.
func (c *Corpus) Add(records ...*kgo.Record) {
	c.Records = append(c.Records, records...)
	for _, r := range records {
		c.Bytes += int64(Size(r))
	}
}

// Shorten drops the records that follow once enough holds for the number and the bytes of those before.
func (c *Corpus) Shorten(enough func(records int, bytes int64) bool) {
	var bytes int64
	for i, r := range c.Records {
		if enough(i, bytes) {
			c.Records = c.Records[:i]
			c.Bytes = bytes
			c.cut = true
			return
		}
		bytes += int64(Size(r))
	}
}

// CheckRepeatable returns an error unless a stream of the corpus would compress as real records do, and fit a topic's default limits.
func (c *Corpus) CheckRepeatable() error {
	for i, r := range c.Records {
		if size := Size(r); size > BatchBytesMax {
			return fmt.Errorf("record %d has %d bytes, and at most %d fit in a batch: remove it", i+1, size, BatchBytesMax)
		}
	}
	if c.Bytes < RepeatedBytesMin {
		needed := int64(len(c.Records)) * RepeatedBytesMin / max(c.Bytes, 1)
		return fmt.Errorf("its %d records have %d bytes, and repeats of so few would shrink better than real data: "+
			"take at least 2 MiB of records, which is about %d of these", len(c.Records), c.Bytes, needed+needed/10)
	}
	return nil
}

// Describe says how the file was understood.
func (c *Corpus) Describe() string {
	text := "the sample has " + count(len(c.Records), "record")
	if c.cut {
		text = "the sample is the file's first " + count(len(c.Records), "record")
	}
	if c.comments > 0 {
		text += " (beside " + count(c.comments, "comment line") + ")"
	}

	keyed, headed := 0, 0
	for _, r := range c.Records {
		if r.Key != nil {
			keyed++
		}
		if len(r.Headers) > 0 {
			headed++
		}
	}
	switch {
	case c.format == formatJSON:
		return fmt.Sprintf("%s as JSON, %d with a key and %d with headers", text, keyed, headed)
	case c.format == formatPrefixed:
		return fmt.Sprintf("%s, %d with a key", text, keyed)
	case isRecord(c.Records[0].Value):
		return text + ", a value on each line; if the lines are records for produce, add --sample-format json"
	}
	return text + ", a value on each line"
}

func count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
