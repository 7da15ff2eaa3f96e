package topics

import (
	"sort"

	"millrace/engine/model"
	"millrace/internal/fifo"
	"millrace/mqtt/eventloop"
	"millrace/node/partition"
)

const (
	pagesCached = 32
	fetchesMax  = 16 // The number of pages that one loop fetches at a time.
	// pageCacheBytesMax bounds a loop's cached pages, and those that it fetches, since a page holds a record of any size. One page
	// may exceed it. It is lower if memory is short.
	pageCacheBytesMax = 64 << 20
)

// Page is a run of records of one feed, in which readers can seek.
type Page struct {
	Next     int64 // The offset at which the following page begins.
	LogStart int64 // The log start offset when the page was read.
	// PackedEnd is that of partition.Page.
	PackedEnd int64

	feed  *Feed // nil in an unused slot of the cache
	from  int64
	end   int64 // The high watermark when the page was read.
	epoch int32
	bytes []byte
	index []pageEntry // It is built by the first call of From that needs it.
}

type pageEntry struct {
	offset int64
	at     int
}

func (p *Page) set(got partition.Page) {
	*p = Page{
		from: got.From, Next: got.Next, PackedEnd: got.PackedEnd, bytes: got.Records, index: p.index[:0],
		LogStart: got.LogStart, end: got.HighWatermark, epoch: got.LeaderEpoch,
	}
}

// From returns the encoded records from an offset on, for partition.NextRecord.
func (p *Page) From(offset int64) []byte {
	if offset <= p.from {
		return p.bytes
	}
	if len(p.index) == 0 {
		var r model.Record
		for rest, at := p.bytes, 0; partition.NextRecord(&rest, &r); at = len(p.bytes) - len(rest) {
			p.index = append(p.index, pageEntry{r.Offset, at})
		}
	}
	if i := sort.Search(len(p.index), func(i int) bool { return p.index[i].offset >= offset }); i < len(p.index) {
		return p.bytes[p.index[i].at:]
	}
	return nil
}

// pageCache holds the pages that were last read for subscribers that are not at the tail.
type pageCache struct {
	slots        [pagesCached]Page
	newest       int
	bytesMax     int
	fetchedBytes int // The size of the last page that was fetched.
	fetching     int
	waiting      fifo.Queue[func()] // The retries of readers that found too many pages being fetched.
}

// evict returns the slot of the oldest page, which becomes the newest.
func (c *pageCache) evict() *Page {
	c.newest = (c.newest + pagesCached - 1) % pagesCached
	return &c.slots[c.newest]
}

// trim drops the older pages that do not fit into bytesMax.
func (c *pageCache) trim() {
	bytes := cap(c.slots[c.newest].bytes)
	for i := 1; i < pagesCached; i++ {
		p := &c.slots[(c.newest+i)%pagesCached]
		if bytes+cap(p.bytes) > c.bytesMax {
			*p = Page{}
		}
		bytes += cap(p.bytes)
	}
}

// mayFetch reports whether another page may be fetched now. It expects pages like the last one.
func (c *pageCache) mayFetch() bool {
	return c.fetching == 0 || (c.fetching < fetchesMax && c.fetching*c.fetchedBytes < c.bytesMax)
}

// Cached returns the cached page that covers an offset, or nil.
func (f *Feed) Cached(offset int64) *Page {
	c := &f.catalog.pages
	for i := range pagesCached {
		if p := &c.slots[(c.newest+i)%pagesCached]; p.feed == f && p.from <= offset && offset < p.Next {
			return p
		}
	}
	return nil
}

// TryPage returns the page that covers a committed offset if it is cached or can be read without blocking, and nil
// otherwise. The page is valid until the next call.
func (f *Feed) TryPage(offset int64) *Page {
	if p := f.Cached(offset); p != nil {
		return p
	}
	c := f.catalog
	if _, leads := c.partitions.TryEnd(f.ID); !leads {
		return nil
	}
	p := c.pages.evict()
	got, ok := c.partitions.TryRead(f.ID, offset, Isolation, p.bytes)
	p.set(got)
	c.pages.trim()
	if !ok || p.Next <= offset {
		return nil
	}
	p.feed = f
	f.Note(p.end, p.epoch)
	return p
}

// FetchPage loads the page that covers an offset in the background. It calls retry when the page is in the cache, or when
// another attempt is due.
func (f *Feed) FetchPage(offset int64, retry func()) {
	c := &f.catalog.pages
	if !c.mayFetch() {
		c.waiting.Push(retry)
		return
	}
	c.fetching++
	f.read(offset, false, oneAttempt(), func(got partition.Page, err error) {
		switch {
		case err == nil && got.Next > offset:
			p := c.evict()
			p.set(got)
			p.feed = f
			c.fetchedBytes = len(p.bytes)
			c.trim()
			f.Note(p.end, p.epoch)
			retry()
		case err == nil && got.Limit <= offset && offset < got.HighWatermark:
			f.hold(got.Limit, retry)
		default:
			if err == nil && got.HighWatermark <= offset {
				f.truncate(got.HighWatermark)
			}
			f.catalog.loop.After(eventloop.TickInterval, retry)
		}
		c.fetching--
		for c.mayFetch() && c.waiting.Len() > 0 {
			c.waiting.Take(0)()
		}
	})
}

// hold calls retry once the last stable offset has moved past stable. Subscribers read committed, so an open Kafka
// transaction holds up the records after it. All readers that wait for it share one long poll.
func (f *Feed) hold(stable int64, retry func()) {
	f.held = append(f.held, retry)
	if len(f.held) == 1 {
		f.awaitStable(stable)
	}
}

func (f *Feed) awaitStable(stable int64) {
	f.read(stable, true, nil, func(p partition.Page, err error) {
		if err == nil && p.Limit == stable && stable < p.HighWatermark {
			f.awaitStable(stable)
			return
		}
		held := f.held
		f.held = nil
		for _, retry := range held {
			retry()
		}
	})
}
