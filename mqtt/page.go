package mqtt

import (
	"sort"

	"millrace/engine/model"
	"millrace/internal/fifo"
	"millrace/node/partition"
)

const (
	pagesCached = 32
	fetchesMax  = 16 // pages that one loop waits for at a time
)

// page is a partition.Page in which subscribers can seek.
type page struct {
	feed       *feed // nil: an unused slot of the cache
	from, next int64
	start, end int64 // the log start and the high watermark at the time
	epoch      int32
	bytes      []byte
	index      []pageEntry
}

type pageEntry struct {
	offset int64
	at     int
}

func (p *page) set(got partition.Page) {
	*p = page{from: got.From, next: got.Next, start: got.LogStart, end: got.HighWatermark, epoch: got.LeaderEpoch, bytes: got.Records, index: p.index[:0]}
}

// seek returns the records from an offset on.
func (p *page) seek(offset int64) []byte {
	if offset <= p.from {
		return p.bytes
	}
	if len(p.index) == 0 {
		var r model.Record
		for rest, at := p.bytes, 0; nextRecord(&rest, &r); at = len(p.bytes) - len(rest) {
			p.index = append(p.index, pageEntry{r.Offset, at})
		}
	}
	if i := sort.Search(len(p.index), func(i int) bool { return p.index[i].offset >= offset }); i < len(p.index) {
		return p.bytes[p.index[i].at:]
	}
	return nil
}

// pageCache holds the pages last read by subscribers that are not at the tail.
type pageCache struct {
	slots    [pagesCached]page
	newest   int
	fetching int
	waiting  fifo.Queue[func()]
}

func (c *pageCache) find(f *feed, offset int64) *page {
	for i := range pagesCached {
		if p := &c.slots[(c.newest+i)%pagesCached]; p.feed == f && p.from <= offset && offset < p.next {
			return p
		}
	}
	return nil
}

func (c *pageCache) evict() *page {
	c.newest = (c.newest + pagesCached - 1) % pagesCached
	return &c.slots[c.newest]
}

// page returns the page with a committed offset, valid until the next call. If that takes time it returns nil, sets
// *loading, and runs the reader again when it has cleared it.
func (r *reader) page(f *feed, offset int64, loading *bool) *page {
	l := r.loop
	if p := l.pages.find(f, offset); p != nil {
		return p
	}
	if _, leads := l.partitions.TryEnd(f.id); leads {
		p := l.pages.evict()
		got, ok := l.partitions.TryRead(f.id, offset, isolation, p.bytes)
		p.set(got)
		if ok && p.next > offset {
			p.feed = f
			f.note(p.end, p.epoch)
			return p
		}
	}
	*loading = true
	l.fetch(f, offset, func() {
		*loading = false
		r.sink.run()
	})
	return nil
}

// fetch calls retry when the page is in the cache or another attempt is due.
func (l *loop) fetch(f *feed, offset int64, retry func()) {
	c := &l.pages
	if c.fetching >= fetchesMax {
		c.waiting.Push(retry)
		return
	}
	c.fetching++
	f.read(offset, false, oneAttempt(), func(got partition.Page, err error) {
		if err == nil && got.Next > offset {
			p := c.evict()
			p.set(got)
			p.feed = f
			f.note(p.end, p.epoch)
			retry()
		} else if err == nil && got.Limit <= offset && offset < got.HighWatermark {
			f.hold(got.Limit, retry)
		} else {
			if err == nil && got.HighWatermark <= offset {
				f.truncate(got.HighWatermark)
			}
			l.after(tickInterval, retry)
		}
		for c.fetching--; c.fetching < fetchesMax && c.waiting.Len() > 0; {
			c.waiting.Take(0)()
		}
	})
}
