package mqtt

import (
	"sort"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/packed"
)

const (
	pageReadBytes = 32 << 10
	// pageBytesMax cuts a page short, after at least one record.
	pageBytesMax   = 512 << 10
	unpackBytesMax = 1 << 20 // decompressed on a loop
	pagesCached    = 32
	fetchesMax     = 16 // pages that one loop waits for at a time
)

// page is a copy of all records in a range of offsets. A copy can come from another node, and cannot fault in the middle
// of a delivery as mapped bytes can.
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

func (p *page) response() *response {
	return &response{Records: p.bytes, LogStart: p.start, Offset: p.next, End: p.end, Epoch: p.epoch}
}

func (p *page) set(from int64, r *response) {
	*p = page{from: from, next: r.Offset, start: r.LogStart, end: r.End, epoch: r.Epoch, bytes: r.Records, index: p.index[:0]}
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

// pageReader fills pages from local shards.
type pageReader struct {
	span    engine.Span
	source  packed.Source
	records packed.Reader
	page    *page
}

// read fills p from offset on. Unless blocking, it fails where it would have to wait or to decompress much.
func (r *pageReader) read(p *page, shard *engine.Shard, offset int64, blocking bool) (err error) {
	state := shard.State()
	if cap(p.bytes) > 4*pageBytesMax {
		p.bytes = nil
	}
	*p = page{from: offset, next: max(offset, state.LogStart), start: state.LogStart, end: state.HighWatermark, epoch: state.LeaderEpoch, bytes: p.bytes[:0], index: p.index[:0]}
	if p.next >= p.end {
		return nil
	}
	defer r.span.Release()
	r.page, r.source = p, packed.Source{Identity: shard.Identity(), From: p.next, UpTo: p.end}
	if blocking {
		err = shard.ReadLoaded(&r.span, p.next, p.end, pageReadBytes)
	} else {
		r.source.UnpackBytesMax = unpackBytesMax
		if err = shard.Read(&r.span, p.next, p.end, pageReadBytes); err == nil && !r.span.Resident() {
			err = engine.ErrNeedsLoad
		}
	}
	if err != nil {
		return err
	}
	if r.span.Len() == 0 {
		p.next = p.end
		return nil
	}
	if err = engine.Guard(r); len(p.bytes) > 0 {
		return nil // the next read meets the error again
	}
	return err
}

// RunGuarded implements engine.Guarded.
func (r *pageReader) RunGuarded() error {
	p := r.page
	r.source.Bytes, r.source.AtBlock, r.source.Header = r.span.Bytes(), r.span.AtBlock, r.span.Header
	r.records.Reset(r.source)
	defer r.records.Close()
	for r.records.Next() {
		if record := r.records.Record; r.records.Header.Kind == model.KindData {
			record.TimestampDelta = r.records.Timestamp()
			p.bytes = appendRecord(p.bytes, &record)
			if p.next = record.Offset + 1; len(p.bytes) >= pageBytesMax {
				return nil
			}
		}
	}
	if r.records.Err() == nil {
		p.next = min(max(p.next, r.span.Offset, r.records.NextOffset()), p.end)
	}
	return r.records.Err()
}

// pageCache holds the pages last read by subscribers that are not at the tail.
type pageCache struct {
	slots    [pagesCached]page
	newest   int
	fetching int
	waiting  fifo[func()]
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
	if shard := f.readable(); shard != nil {
		if p := l.pages.evict(); l.pageReader.read(p, shard, offset, false) == nil && p.next > offset {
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
		c.waiting.push(retry)
		return
	}
	c.fetching++
	l.call(&request{Op: opRead, Position: f.at(offset)}, func(r *response) {
		if r.Status == statusOK && r.Offset > offset {
			p := c.evict()
			p.set(offset, r)
			p.feed = f
			f.note(r.End, r.Epoch)
			retry()
		} else {
			if r.Status == statusOK && r.End <= offset {
				f.truncate(r.End)
			}
			l.after(tickInterval, retry)
		}
		for c.fetching--; c.fetching < fetchesMax && c.waiting.len() > 0; {
			c.waiting.take(0)()
		}
	})
}

// replay visits the records from a position up to the log end, waiting for those that are not yet committed, until
// visit returns false. Unless *cancelled, it then calls done.
func (f *feed) replay(from int64, cancelled *bool, visit func(*model.Record) bool, done func()) {
	l := f.loop
	var read func(offset, end int64, epoch int32)
	read = func(offset, end int64, epoch int32) {
		if *cancelled {
			return
		}
		if offset >= end {
			done()
			return
		}
		l.ask(&request{Op: opRead, Position: f.at(offset), Wait: true}, cancelled, func(r *response) {
			if r.Status == statusOK && r.Offset == offset { // the write that is awaited may have failed
				f.replay(offset, cancelled, visit, done)
				return
			}
			if r.Status != statusOK || r.Epoch != epoch { // a new leader may not have the uncommitted records
				end = min(end, r.End)
			}
			var record model.Record
			for !*cancelled && end > 0 && nextRecord(&r.Records, &record) {
				if !visit(&record) {
					end = 0
				}
			}
			l.post(func() { read(r.Offset, end, epoch) })
		})
	}
	l.ask(&request{Op: opLocate, Position: f.at(from)}, cancelled, func(r *response) { read(r.Offset, r.LogEnd, r.Epoch) })
}
