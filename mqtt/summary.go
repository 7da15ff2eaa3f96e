package mqtt

import (
	"math"
	"slices"

	"millrace/mqtt/filter"
)

// Readers that are far behind share one scan: each page that one of them has searched is added to the summary of its
// block of offsets, and the others skip what a summary rules out.
const (
	summaryRecords  = 4096
	summaryBytesMax = 64 << 20 // per loop; beyond it arbitrary summaries are dropped
	summaryOverhead = 96
	pageBlocksMax   = 16 // summarized from one page, which compaction may have stretched over many
)

// summary describes the names in a range of offsets within one block.
type summary struct {
	from, next int64
	keys       filter.Summary
}

// query is what a reader looks for in the summaries, below some offset.
type query struct {
	filters [][]uint32 // the keys of each
	end     int64
}

// query returns nil if summaries are of no use to a cursor.
func (r *reader) query(c *cursor) *query {
	if c.feed.end-c.next <= summaryRecords || len(r.subscriptions) == 0 {
		return nil
	}
	q, away := &query{end: math.MaxInt64}, c.next < c.present
	if away {
		q.end = c.present
	}
	for _, s := range r.subscriptions {
		topic, viaKafka := kafkaTopic(s.filter)
		if s.share != nil || (away || r.offline) && !s.queues() || viaKafka && (c.feed.topic == nil || topic != c.feed.topic.Name) {
			continue
		}
		keys := filter.AppendKeys(nil, s.filter)
		if viaKafka || len(keys) == 0 {
			return nil
		}
		q.filters = append(q.filters, keys)
	}
	return q
}

// skip returns the first offset, from the given one on, that no summary rules out.
func (f *feed) skip(offset int64, q *query) int64 {
	for q != nil && offset < q.end {
		s := f.summaries[offset/summaryRecords]
		if s == nil || offset < s.from || offset >= s.next || slices.ContainsFunc(q.filters, s.keys.MayMatch) {
			break
		}
		offset = min(s.next, q.end)
	}
	return offset
}

// summarize adds a page to the summaries that it continues or begins.
func (f *feed) summarize(p *page) {
	if f.summaries == nil {
		f.summaries = map[int64]*summary{}
	}
	l := f.loop
	m, record := &l.message, &l.matcher.record
	for from, n := max(p.from, p.start), 0; from < p.next && n < pageBlocksMax; n++ {
		block := from / summaryRecords
		s, end := f.summaries[block], min((block+1)*summaryRecords, p.next)
		if s == nil || from < s.from {
			f.forgetSummary(block)
			s = &summary{from: from, next: from}
			f.summaries[block] = s
			l.summaryBytes += summaryOverhead
		}
		if from <= s.next && s.next < end {
			keys := l.matcher.keys[:0]
			for rest := p.seek(s.next); nextRecord(&rest, record) && record.Offset < end; {
				m.load(f, record)
				keys = filter.AppendKeys(keys, m.name)
			}
			before := len(s.keys)
			s.keys, s.next, l.matcher.keys = s.keys.With(keys), end, keys
			l.summaryBytes += 4 * (len(s.keys) - before)
		}
		from = end
	}
	if l.summaryBytes > summaryBytesMax {
		l.trimSummaries()
	}
}

func (l *loop) trimSummaries() {
	for _, f := range l.feeds {
		for block := range f.summaries {
			if l.summaryBytes <= summaryBytesMax {
				return
			}
			f.forgetSummary(block)
		}
	}
}

func (f *feed) forgetSummary(block int64) {
	if s := f.summaries[block]; s != nil {
		f.loop.summaryBytes -= summaryOverhead + 4*len(s.keys)
		delete(f.summaries, block)
	}
}

func (f *feed) forgetSummaries() {
	for block := range f.summaries {
		f.forgetSummary(block)
	}
}
