package engine

import (
	"slices"
	"sort"
	"sync"
	"time"

	"millrace/perf"
)

// janitor is the goroutine that closes files nobody uses, removes files whose delay is over and gives back
// what sealed segments had preallocated.
type janitor struct {
	store *Store
	wake  chan struct{}
	stop  chan struct{}

	mu       sync.Mutex
	removals []removal // by time; the next start finds those left at a stop by their names
	seals    []*segment
}

// removalsPerRound keeps a long list of removals from delaying the closing of files.
const removalsPerRound = 256

// removal is a path to be removed at a time.
type removal struct {
	path string
	tree bool
	at   time.Time
}

func newJanitor(s *Store) *janitor {
	return &janitor{store: s, wake: make(chan struct{}, 1), stop: make(chan struct{})}
}

// kick wakes the janitor. It does not block.
func (j *janitor) kick() {
	signal(j.wake)
}

// sealed takes note of a segment that gets no more appends.
func (j *janitor) sealed(s *segment) {
	j.mu.Lock()
	j.seals = append(j.seals, s)
	j.mu.Unlock()
	j.kick()
}

// remove deletes a file or a tree after the delay.
func (j *janitor) remove(path string, tree bool, delay time.Duration) {
	j.mu.Lock()
	at := time.Now().Add(max(delay, 0))
	j.removals = slices.Insert(j.removals, j.dueLocked(at), removal{path, tree, at})
	j.mu.Unlock()
	j.kick()
}

// dueLocked returns how many removals are due at a time.
func (j *janitor) dueLocked(at time.Time) int {
	return sort.Search(len(j.removals), func(i int) bool { return j.removals[i].at.After(at) })
}

func (j *janitor) run() {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		select {
		case <-j.stop:
			return
		case <-j.wake:
		case <-timer.C:
		}
		timer.Reset(j.round(time.Now()))
	}
}

// round does what is due and returns the time to the next removal.
func (j *janitor) round(now time.Time) time.Duration {
	j.store.handles.closeRetired()
	j.mu.Lock()
	seals := j.seals
	j.seals = nil
	due := j.removals[:min(j.dueLocked(now), removalsPerRound)]
	j.removals = j.removals[len(due):]
	next := time.Hour
	if len(j.removals) > 0 {
		next = j.removals[0].at.Sub(now)
	} else {
		j.removals = nil
	}
	j.mu.Unlock()
	for _, s := range seals {
		j.giveBack(s)
	}
	if len(due) > 0 {
		j.store.opts.Lender.During(func() {
			_ = perf.Aside(func() error {
				for i := 0; i < len(due) && !stopped(j.stop); i++ {
					j.carryOut(&due[i])
				}
				return nil
			})
		})
	}
	return next
}

func (j *janitor) carryOut(r *removal) {
	remove := j.store.fs.Remove
	if r.tree {
		remove = j.store.fs.RemoveAll
	}
	if err := remove(r.path); err != nil {
		j.store.log.Warn("removal failed", "path", r.path, "err", err)
	}
}

// giveBack releases the preallocated tail of a sealed segment.
func (j *janitor) giveBack(s *segment) {
	if s.allocated.Load() == 0 {
		return
	}
	h := s.acquire()
	if h == nil {
		return
	}
	defer h.release()
	if err := h.file.ReleasePreallocated(); err != nil {
		j.store.log.Debug("preallocated space stays", "segment", s.path, "err", err)
	}
}
