// Package scrubplan says when and how fast a data directory is verified, and remembers how far that has got.
//
// A pass begins every half period and is paced to end within that time. So on a disk that keeps up, no byte waits longer than a period,
// wherever it lies in two successive passes.
package scrubplan

import (
	"sync"
	"time"

	"millrace/diskio"
)

const (
	// firstDelay keeps the first pass over a directory away from the load of a start.
	firstDelay = 10 * time.Minute
	// rateMin, in bytes per second, lets a small directory finish early at no noticeable cost.
	rateMin = 1 << 20
)

// Status is the progress of a directory's scrubber.
type Status struct {
	PeriodSeconds float64 `json:"period_seconds"` // 0 if the scrubber is off
	Running       bool    `json:"running"`
	Progress      float64 `json:"progress"` // of the pass that is running, from 0 to 1
	// AgeSeconds is the longest time for which a stored byte may have gone without verification.
	AgeSeconds float64 `json:"age_seconds"`
	Passes     int64   `json:"passes"` // completed, also in earlier runs
	// DamagedTables are files of Pebble stores, relative to the directory.
	DamagedTables []string `json:"damaged_tables,omitempty"`
}

// Place is an offset in a shard, which has the name of its directory.
type Place struct {
	Shard  string `json:"shard"`
	Offset int64  `json:"offset"`
}

// Plan is the schedule of one directory. Any goroutine may call Status, and the other methods belong to one. Times are in milliseconds.
type Plan struct {
	fs      diskio.FS
	dir     string
	opened  int64
	unsaved bool

	mu    sync.Mutex // is held for changes, and by Status
	state state
	left  int64 // bytes that the pass has yet to verify
}

// New returns the plan of a directory that was opened now, and never verified. It reads no file.
func New(fsys diskio.FS, dir string, now int64) *Plan {
	return &Plan{fs: fsys, dir: dir, opened: now, state: state{Since: now}}
}

// change calls f with p.mu held, and marks the state as unsaved.
func (p *Plan) change(f func(*state)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f(&p.state)
	p.unsaved = true
}

// Status returns the progress. It does not block.
func (p *Plan) Status(now int64, period time.Duration) Status {
	p.mu.Lock()
	defer p.mu.Unlock()

	status := Status{
		PeriodSeconds: period.Seconds(),
		Running:       p.state.Running && period > 0,
		Passes:        p.state.Passes,
		AgeSeconds:    max(float64(now-p.state.Since)/1000, 0),
		DamagedTables: p.state.Tables,
	}
	if status.Running {
		status.Progress = float64(p.state.Bytes) / float64(max(p.state.Bytes+p.left, 1))
	}
	return status
}

// UntilDue returns how long there is nothing to do. Without a period that is an hour.
func (p *Plan) UntilDue(now int64, period time.Duration) time.Duration {
	half := period / 2
	if half <= 0 {
		return time.Hour
	}

	due := p.state.Began + half.Milliseconds()
	if p.state.Began == 0 {
		due = p.opened + min(half, firstDelay).Milliseconds()
	}
	wait := time.Duration(due-now) * time.Millisecond
	if p.state.Running || wait > half { // A wait above half a period means that the clock was wrong.
		return 0
	}
	return wait
}

// Begin starts a pass, unless one was interrupted. That one continues at At.
func (p *Plan) Begin(now int64) {
	if p.state.Running {
		return
	}
	p.change(func(s *state) {
		s.Running = true
		s.Began = now
		s.Bytes = 0
		s.At = Place{}
	})
}

// SetLeft records how many bytes the pass has yet to verify.
func (p *Plan) SetLeft(bytes int64) { p.change(func(*state) { p.left = bytes }) }

// At returns how far the pass has got.
func (p *Plan) At() Place { return p.state.At }

// OffsetIn returns the offset at which the pass begins or resumes in a shard.
func (p *Plan) OffsetIn(shard string) int64 {
	if p.state.At.Shard == shard {
		return p.state.At.Offset
	}
	return 0
}

// Enter moves the pass to OffsetIn of a shard.
func (p *Plan) Enter(shard string) {
	at := Place{Shard: shard, Offset: p.OffsetIn(shard)}
	p.change(func(s *state) { s.At = at })
}

// Verified moves the pass over so many bytes, to an offset of its shard.
func (p *Plan) Verified(offset, bytes int64) {
	p.change(func(s *state) {
		s.At.Offset = offset
		s.Bytes += bytes
		p.left = max(p.left-bytes, 0)
	})
}

// TimeFor returns how long the pass may spend on so many bytes. A tenth of its time is kept in reserve.
func (p *Plan) TimeFor(bytes, now int64, period time.Duration) time.Duration {
	budget := period / 20 * 9 // nine tenths of half a period
	elapsed := time.Duration(now-p.state.Began) * time.Millisecond
	nanosPerByte := float64(budget-elapsed) / float64(max(p.left, 1))
	return time.Duration(float64(bytes) * min(nanosPerByte, float64(time.Second)/rateMin))
}

// End completes the pass. It returns when that began, and how much it has verified.
func (p *Plan) End() (began, bytes int64) {
	p.change(func(s *state) {
		s.Running = false
		s.Since = s.Began
		s.Passes++
		s.At = Place{}
	})
	return p.state.Began, p.state.Bytes
}

// DamagedTables returns what SetDamagedTables has recorded, which the caller must not change.
func (p *Plan) DamagedTables() []string { return p.state.Tables }

// SetDamagedTables records the files of Pebble that fail verification.
func (p *Plan) SetDamagedTables(names []string) { p.change(func(s *state) { s.Tables = names }) }
