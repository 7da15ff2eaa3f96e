package mqtt

import (
	"slices"
	"strings"

	"millrace/mqtt/filter"
)

// Nothing is kept for an offline session but its position, so on its return it must search the log. To keep a fleet of
// devices from reading the same records over and over, the first scan of each block of offsets leaves a summary: the
// sorted hashes of all prefixes of its names. Later scans skip the blocks that lack their filters' prefixes.
const (
	summaryRecords  = 4096
	summaryLevels   = 8
	summaryBytesMax = 64 << 20 // per loop; beyond it arbitrary summaries are dropped
	summaryOverhead = 64
	draftsMax       = 16 // per feed
)

type summaryDraft struct {
	next   int64
	hashes []uint32
}

// appendPrefixHashes appends the FNV-1a hashes of a name's first level, its first two levels, and so on.
func appendPrefixHashes[T string | []byte](dst []uint32, name T) []uint32 {
	h, levels := uint32(2166136261), 1
	for i := range len(name) {
		if name[i] == '/' {
			if levels++; levels > summaryLevels {
				break
			}
			dst = append(dst, h)
		}
		h = (h ^ uint32(name[i])) * 16777619
	}
	return append(dst, h)
}

// prefixes returns the hashes of which a block must have one to concern the reader, or nil if any block may.
func (r *reader) prefixes() (hashes []uint32) {
	for _, s := range r.subscriptions {
		prefix := filter.Prefix(s.filter)
		if prefix == "" || strings.HasPrefix(prefix, kafkaPrefix) {
			return nil
		}
		all := appendPrefixHashes(make([]uint32, 0, summaryLevels), prefix)
		hashes = append(hashes, all[len(all)-1])
	}
	return hashes
}

// skip returns the first offset, from the given one on, that no summary rules out.
func (f *feed) skip(offset int64, prefixes []uint32) int64 {
	for block := offset / summaryRecords; prefixes != nil; block++ {
		summary, ok := f.summaries[block]
		for _, h := range prefixes {
			if _, found := slices.BinarySearch(summary, h); found || !ok {
				return offset
			}
		}
		offset = (block + 1) * summaryRecords
	}
	return offset
}

// summarize adds a page to the drafts that it continues or begins.
func (f *feed) summarize(p *page) {
	if f.drafts == nil {
		f.drafts, f.summaries = map[int64]*summaryDraft{}, map[int64][]uint32{}
	}
	m, record := &f.loop.message, &f.loop.matcher.record
	for block, n := p.from/summaryRecords, 0; block*summaryRecords < p.next && n < draftsMax; block, n = block+1, n+1 {
		d, start, end := f.drafts[block], block*summaryRecords, (block+1)*summaryRecords
		if _, done := f.summaries[block]; d == nil && !done && start >= p.from {
			if len(f.drafts) == draftsMax {
				clear(f.drafts)
			}
			d = &summaryDraft{next: start}
			f.drafts[block] = d
		}
		if d == nil || d.next < p.from || d.next >= p.next {
			continue
		}
		for rest := p.seek(d.next); nextRecord(&rest, record) && record.Offset < end; {
			m.load(f, record)
			d.hashes = appendPrefixHashes(d.hashes, m.name)
		}
		if d.next = p.next; d.next >= end {
			delete(f.drafts, block)
			slices.Sort(d.hashes)
			f.keepSummary(block, slices.Clone(slices.Compact(d.hashes)))
		}
	}
}

func (f *feed) keepSummary(block int64, hashes []uint32) {
	l := f.loop
	f.summaries[block] = hashes
	l.summaryBytes += summaryOverhead + 4*len(hashes)
	for _, other := range l.feeds {
		for block := range other.summaries {
			if l.summaryBytes <= summaryBytesMax {
				return
			}
			other.forgetSummary(block)
		}
	}
}

func (f *feed) forgetSummary(block int64) {
	f.loop.summaryBytes -= summaryOverhead + 4*len(f.summaries[block])
	delete(f.summaries, block)
}

func (f *feed) forgetSummaries() {
	for block := range f.summaries {
		f.forgetSummary(block)
	}
	clear(f.drafts)
}
