// Package removal deletes files and directories after a delay.
//
// No path is removed before its time unless space is needed, and none is forgotten because descriptors, memory or space were short.
package removal

import (
	"errors"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"sort"
	"sync"
	"time"

	"millrace/diskio"
	"millrace/internal/logs"
)

const (
	// roundMax keeps a long list of removals from delaying the caller's other work.
	roundMax = 256
	// retryDelay is the pause after a removal that failed for lack of descriptors, memory or space.
	retryDelay = time.Second
)

// Removal is a path that is scheduled for deletion.
type Removal struct {
	Path string
	Tree bool
	Due  time.Time
}

// Queue holds the removals of one data directory. One goroutine carries them out in rounds, at a pace of its own: Begin, CarryOut for
// each, and End. The other methods are safe for concurrent use, and only Bytes waits for the disk.
type Queue struct {
	fs       diskio.FS
	log      *slog.Logger
	urgent   func() bool
	warnings logs.Limiter

	mu      sync.Mutex
	waiting []Removal // ordered by time
	begun   []Removal // those of the present round
}

// NewQueue returns an empty queue, which ignores the delays of new removals while urgent returns true. That must not block. Whoever makes
// it true calls Hurry afterwards.
func NewQueue(fsys diskio.FS, log *slog.Logger, urgent func() bool) *Queue {
	return &Queue{fs: fsys, log: log, urgent: urgent}
}

// Add schedules the removal of a file or a tree.
func (q *Queue) Add(path string, tree bool, delay time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.urgent() { // Under the lock, so that either this or Hurry cuts the delay.
		delay = 0
	}
	q.scheduleLocked(path, tree, delay)
}

func (q *Queue) scheduleLocked(path string, tree bool, delay time.Duration) {
	due := time.Now().Add(max(delay, 0))
	q.waiting = slices.Insert(q.waiting, q.dueLocked(due), Removal{Path: path, Tree: tree, Due: due})
}

// dueLocked returns how many removals are due at a time.
func (q *Queue) dueLocked(at time.Time) int {
	return sort.Search(len(q.waiting), func(i int) bool { return q.waiting[i].Due.After(at) })
}

// Hurry makes all scheduled removals due.
func (q *Queue) Hurry() {
	q.mu.Lock()
	defer q.mu.Unlock()
	now := time.Now()
	for i := q.dueLocked(now); i < len(q.waiting); i++ {
		q.waiting[i].Due = now
	}
}

// Busy reports whether removals are due or in progress.
func (q *Queue) Busy() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.begun) > 0 || q.dueLocked(time.Now()) > 0
}

// Bytes returns the size of the files that are still to be removed.
func (q *Queue) Bytes() (bytes int64) {
	q.mu.Lock()
	all := slices.Concat(q.begun, q.waiting)
	q.mu.Unlock()

	for _, r := range all {
		names := []string{""} // For a single file, this joins to its own path.
		if r.Tree {
			names, _ = q.fs.List(r.Path) // What has been removed meanwhile counts as nothing.
		}
		for _, name := range names {
			if size, err := q.fs.Size(filepath.Join(r.Path, name)); err == nil {
				bytes += size
			}
		}
	}
	return bytes
}

// Begin starts a round, and returns the oldest of the removals that are due.
func (q *Queue) Begin(now time.Time) []Removal {
	q.mu.Lock()
	defer q.mu.Unlock()

	n := min(q.dueLocked(now), roundMax)
	q.begun = q.waiting[:n]
	q.waiting = q.waiting[n:]
	if len(q.waiting) == 0 {
		q.waiting = nil
	}
	return slices.Clone(q.begun)
}

// CarryOut removes a file or a tree. A removal that fails for a shortage of resources is scheduled again. It blocks.
func (q *Queue) CarryOut(r Removal) {
	remove := q.fs.Remove
	if r.Tree {
		remove = q.fs.RemoveAll
	}

	err := remove(r.Path)
	if diskio.Short(err) {
		if suppressed, ok := q.warnings.Allow(time.Now(), retryDelay); ok {
			q.log.Warn("removal will be retried", "path", r.Path, "err", err, "suppressed", suppressed)
		}
		q.mu.Lock()
		q.scheduleLocked(r.Path, r.Tree, retryDelay)
		q.mu.Unlock()
	} else if err != nil && !errors.Is(err, fs.ErrNotExist) { // A file may have gone with its directory.
		q.log.Warn("removal failed", "path", r.Path, "err", err)
	}
}

// End ends a round. It returns the time until the next removal is due, or an hour if there is none.
func (q *Queue) End() time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()

	q.begun = nil
	if len(q.waiting) == 0 {
		return time.Hour
	}
	return time.Until(q.waiting[0].Due)
}
