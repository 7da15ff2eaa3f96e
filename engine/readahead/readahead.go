// Package readahead keeps the disk busy while fast sequential readers encode and send.
//
// It loads at most 8 MiB beyond a file's reader, and for at most 8 files at a time.
package readahead

import (
	"sync"
	"time"
)

const (
	// A read that crosses a multiple of stepBytes queues a background load of the next windowBytes.
	stepBytes   = 2 << 20
	windowBytes = 8 << 20
	// pauseMax is the longest time between two crossings of a step in a file that still triggers read-ahead. Slower
	// readers gain little from it, and thousands of them would evict each other's pages from the page cache.
	pauseMax = 500 * time.Millisecond
	// workersMax limits the files that are loaded at once. Any other is considered again at its next step.
	workersMax = 8
)

// File is what a Pool loads.
type File interface {
	// Hold keeps the file open until Release. It must not block.
	Hold()
	Release()
	// Load brings a range into the page cache.
	Load(from, to int64)
}

// Pool is the goroutines that read ahead on one disk. It is safe for concurrent use, and the zero value is ready.
type Pool struct {
	workers sync.WaitGroup

	mu      sync.Mutex // also guards the windows
	running int
	stopped bool
}

// Window is the read-ahead state of one file, which is used with one Pool. The zero value is ready.
type Window struct {
	step     int64 // the last multiple of stepBytes that a read crossed, as a count of steps
	crossed  time.Time
	from, to int64 // positions still to load
	running  bool
}

// Due reports whether a read of the positions [start, end), in a file that may be read up to limit, is to be passed to Follow. The
// read-ahead would end at to. It is of no use if [lastStep, to) is cached.
func Due(start, end, limit int64) (lastStep, to int64, due bool) {
	to = min(end+windowBytes, limit)
	return max(end, to-stepBytes), to, end/stepBytes != start/stepBytes && to > end
}

// Follow starts or extends the loading of [end, to), if the file's reader is fast. It does not block.
func (p *Pool) Follow(w *Window, f File, end, to int64, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()

	step := end / stepBytes
	fast := step != w.step && now.Sub(w.crossed) < pauseMax
	w.step = step
	w.crossed = now
	if !fast {
		return
	}

	w.to = to
	if w.from < end || w.from > to {
		w.from = end
	}

	if !w.running && !p.stopped && p.running < workersMax {
		w.running = true
		p.running++
		f.Hold()
		p.workers.Go(func() { p.run(w, f) })
	}
}

// run loads a window step by step, and then releases the file.
func (p *Pool) run(w *Window, f File) {
	defer f.Release()
	for {
		from, to := p.next(w)
		if from >= to {
			return
		}
		f.Load(from, to)
	}
}

// next returns the next range to load. If it is empty, the worker must exit.
func (p *Pool) next(w *Window) (from, to int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if w.from >= w.to || p.stopped {
		w.running = false
		p.running--
		return 0, 0
	}

	from, to = w.from, min(w.from+stepBytes, w.to)
	w.from = to
	return from, to
}

// Wait waits for the loads in progress.
func (p *Pool) Wait() { p.workers.Wait() }

// Stop ends read-ahead for good, and waits for the loads in progress.
func (p *Pool) Stop() {
	p.mu.Lock()
	p.stopped = true
	p.mu.Unlock()
	p.Wait()
}
