package topics

import (
	"slices"

	"millrace/mqtt/filter"
	"millrace/node/partition"
)

// Summaries let readers that are far behind share one scan. Each page that one of them has searched is added to the
// summary of its block of offsets, and the others skip the blocks in which the summary shows that nothing can match.
const (
	// SummaryRecords is the number of offsets in a block.
	SummaryRecords = 4096
	// summaryBytesMax limits the summaries of one loop, unless memory is short. Beyond it, arbitrary ones are dropped.
	summaryBytesMax = 64 << 20
	summaryOverhead = 96
	// pageBlocksMax limits the blocks that are summarized from one page, which can span many after compaction.
	pageBlocksMax = 16
)

// summary describes the names in a range of offsets within one block.
type summary struct {
	from, next int64
	keys       filter.Summary
}

// Query holds the topic filters of a reader. It lets Skip pass over ranges of the log whose summaries show that no message matches.
type Query struct {
	Filters [][]uint32 // The result of filter.AppendKeys for each filter.
	End     int64      // The query only applies below this offset.
}

// Skip returns the first offset, from the given one on, that the summaries do not rule out. q may be nil.
func (f *Feed) Skip(offset int64, q *Query) int64 {
	for q != nil && offset < q.End {
		s := f.summaries[offset/SummaryRecords]
		if s == nil || offset < s.from || offset >= s.next || slices.ContainsFunc(q.Filters, s.keys.MayMatch) {
			break
		}
		offset = min(s.next, q.End)
	}
	return offset
}

// Summarize adds a page to the summaries that it continues or begins.
func (f *Feed) Summarize(p *Page) {
	if f.summaries == nil {
		f.summaries = map[int64]*summary{}
	}
	c := f.catalog
	for from, n := max(p.from, p.LogStart), 0; from < p.Next && n < pageBlocksMax; n++ {
		block := from / SummaryRecords
		s, end := f.summaries[block], min((block+1)*SummaryRecords, p.Next)
		if s == nil || from < s.from {
			f.forgetSummary(block)
			s = &summary{from: from, next: from}
			f.summaries[block] = s
			c.summaryBytes += summaryOverhead
		}
		if from <= s.next && s.next < end {
			keys := c.keys[:0]
			for rest := p.From(s.next); partition.NextRecord(&rest, &c.record) && c.record.Offset < end; {
				c.message.Load(&c.record)
				keys = filter.AppendKeys(keys, c.message.Name)
			}
			before := len(s.keys)
			s.keys, s.next, c.keys = s.keys.With(keys), end, keys
			c.summaryBytes += 4 * (len(s.keys) - before)
		}
		from = end
	}
	if c.summaryBytes > c.summaryBytesMax {
		c.trimSummaries()
	}
}

func (c *Catalog) trimSummaries() {
	for _, f := range c.feeds {
		for block := range f.summaries {
			if c.summaryBytes <= c.summaryBytesMax {
				return
			}
			f.forgetSummary(block)
		}
	}
}

func (f *Feed) forgetSummary(block int64) {
	if s := f.summaries[block]; s != nil {
		f.catalog.summaryBytes -= summaryOverhead + 4*len(s.keys)
		delete(f.summaries, block)
	}
}

func (f *Feed) forgetSummaries() {
	for block := range f.summaries {
		f.forgetSummary(block)
	}
}
