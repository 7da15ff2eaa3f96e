package engine

import (
	"time"

	"millrace/diskio"
	"millrace/engine/readahead"
)

// prefetchSpeedMin is the disk speed, in bytes per second, from which the kernel's read-ahead is used too. It saves CPU, but
// adds megabytes (read_ahead_kb) that the I/O scheduler cannot count, behind which a slow disk starves all other readers.
const prefetchSpeedMin = 500e6

// readAhead starts or extends the read-ahead past the end of a leased span, unless the bytes there are cached. It does not block.
func (sp *Span) readAhead(pool *readahead.Pool) {
	lastStep, to, due := readahead.Due(sp.start, sp.end, sp.walk.limit)
	if !due {
		return
	}
	if _, canPrefetch := sp.mapping.(diskio.Prefetcher); canPrefetch && !sp.mapping.Cached(lastStep, to) {
		pool.Follow(&sp.handle.ahead, aheadFile{sp.handle}, sp.end, to, time.Now())
	}
}

// aheadFile is a mapped handle as a readahead.File.
type aheadFile struct{ handle *handle }

func (f aheadFile) Hold()    { f.handle.refs.Add(1) }
func (f aheadFile) Release() { f.handle.release() }

func (f aheadFile) Load(from, to int64) {
	m := f.handle.mapped(to)
	sh := f.handle.segment.shard
	scheduler := sh.store.io

	sh.throughput.noteLoad(m, from, to)
	_ = scheduler.LoadInBackground(m, from, to, func(from, to int64) error { // The reader reports errors.
		if scheduler.Speed() < prefetchSpeedMin {
			return m.Load(from, to)
		}
		m.(diskio.Prefetcher).Prefetch(from, to)
		return nil
	})
}
