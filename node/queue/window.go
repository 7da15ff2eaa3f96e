package queue

import (
	"math"
	"slices"
	"sort"
	"time"
)

// A window stops acquiring new offsets at RunsMax runs, or at RunsGranted runs if it is Cramped. Acknowledgements can still
// split runs, adding at most two for each lock. A record that waits between finished ones, for its dead letter or its backoff,
// costs two runs.
const (
	RunsMax     = 1 << 17
	RunsGranted = 4096
)

// Never is the deadline of a window in which nothing will expire.
const Never = time.Duration(math.MaxInt64)

// Range is the offsets [First, Next).
type Range struct{ First, Next int64 }

// Len returns the number of offsets.
func (r Range) Len() int64 { return r.Next - r.First }

// state is the delivery state of a run. The values are persisted.
type state uint8

const (
	available state = iota
	finished
	rejected  // rejected by the consumer; its dead letter is not yet written
	exhausted // reached the delivery limit; its dead letter is not yet written
	acquired
)

// run is a range of offsets that all have the same status.
type run struct {
	Range
	status
	earliest time.Duration // the earliest deadline of the window's runs up to this one, or Never
}

type status struct {
	state      state
	deliveries int16
	owner      string        // if acquired
	deadline   time.Duration // when the lock, or the backoff of an available run, expires; 0 if neither applies
}

// Rules are a group's settings.
type Rules struct {
	LockDuration  time.Duration
	Backoff       time.Duration // after the first release; it doubles with each further delivery
	DeliveriesMax int16
	LocksMax      int64
	Renew         bool // locks may be renewed
	DeadLetters   bool // rejected and exhausted records wait for Archived
}

// Tally counts records by what has happened to them.
type Tally struct {
	Acknowledged [Renew + 1]int64
	TimedOut     int64
	Exhausted    int64 // reached the delivery limit
	Removed      int64 // deleted from the log before they were finished
}

// Add adds another tally.
func (t *Tally) Add(more Tally) {
	for i, n := range more.Acknowledged {
		t.Acknowledged[i] += n
	}
	t.TimedOut, t.Exhausted, t.Removed = t.TimedOut+more.TimedOut, t.Exhausted+more.Exhausted, t.Removed+more.Removed
}

// Counts holds the number of a window's offsets in each state.
type Counts struct {
	Locked    int64
	Retrying  int64 // available after a delivery, now or after a backoff
	Archiving int64 // waiting for their dead letters
	Finished  int64 // above the start offset
}

func (c *Counts) add(s status, offsets int64) {
	switch {
	case s.state == finished:
		c.Finished += offsets
	case s.state == acquired:
		c.Locked += offsets
	case s.archiving():
		c.Archiving += offsets
	case s.deliveries > 0:
		c.Retrying += offsets
	}
}

// Window is the delivery state of one partition for one group.
type Window struct {
	Rules Rules // see SetRules
	Tally Tally
	// Unreachable is set while consumers cannot acknowledge, through no fault of theirs. A delivery that ends unacknowledged is
	// then not counted.
	Unreachable bool
	// Cramped says that the owner has no memory for more than RunsGranted runs.
	Cramped bool

	start    int64
	runs     []run // begin at start; the first is never finished, the last is never fresh
	unready  int   // the number of leading runs that cannot be acquired
	spare    []run
	piece    run // scratch space for rewrite; a local variable would escape to the heap
	counts   Counts
	deadline time.Duration

	abandoned int64 // no delivery at or above this offset is known to have ended unacknowledged
}

// New returns a window in which everything from start on is available.
func New(start int64) *Window { return &Window{start: start, deadline: Never} }

// Start returns the start offset. All offsets below it are finished.
func (w *Window) Start() int64 { return w.start }

// End returns the offset after the last one that was delivered or finished.
func (w *Window) End() int64 {
	if len(w.runs) == 0 {
		return w.start
	}
	return w.runs[len(w.runs)-1].Next
}

// Counts returns the number of offsets in each state.
func (w *Window) Counts() Counts { return w.counts }

// Runs returns the number of runs, which determines the window's memory use.
func (w *Window) Runs() int { return len(w.runs) }

// Paused reports whether there are too many runs to acquire new offsets.
func (w *Window) Paused() bool {
	return len(w.runs) >= RunsMax || w.Cramped && len(w.runs) >= RunsGranted
}

// Deadline returns the time at which Expire next needs to be called.
func (w *Window) Deadline() time.Duration { return w.deadline }

// Lag returns how many offsets below the log's high watermark are not finished (KIP-1226).
func (w *Window) Lag(highWatermark int64) int64 {
	return max(highWatermark-w.start-w.counts.Finished, 0)
}

// Oldest returns the consumer that holds the record at the start offset, if any, and the record's delivery count.
func (w *Window) Oldest() (owner string, deliveries int16) {
	if len(w.runs) == 0 {
		return "", 0
	}
	return w.runs[0].owner, w.runs[0].deliveries
}

// Holds reports whether a consumer has a lock.
func (w *Window) Holds(owner string) bool {
	return w.counts.Locked > 0 && slices.ContainsFunc(w.runs, func(r run) bool { return r.state == acquired && r.owner == owner })
}

// fresh reports whether a run is available and was never delivered, like the offsets beyond the window.
func (s status) fresh() bool { return s == status{} }

// ready reports whether a run can be acquired.
func (s status) ready() bool { return s.state == available && s.deadline == 0 }

func (s status) archiving() bool { return s.state == rejected || s.state == exhausted }

// rewrite splits the runs at the boundaries of n ascending ranges, and calls change for each piece that lies within a range.
// The ranges may extend beyond the window on both sides.
func (w *Window) rewrite(n int, rangeAt func(i int) Range, change func(i int, piece *run)) {
	if n == 0 {
		return
	}
	beyond := Range{w.End(), rangeAt(n - 1).Next}
	old := w.detach(w.indexOf(rangeAt(0).First))
	if beyond.Len() > 0 {
		old = append(old, run{Range: beyond})
	}
	i, at, piece := 0, rangeAt(0), &w.piece
	for _, rest := range old {
		for rest.Len() > 0 {
			for i < n && at.Next <= rest.First {
				i++
				if i < n {
					at = rangeAt(i)
				}
			}
			*piece = rest
			switch {
			case i == n:
			case rest.First < at.First:
				piece.Next = min(rest.Next, at.First)
			default:
				piece.Next = min(rest.Next, at.Next)
				change(i, piece)
			}
			w.push(*piece)
			rest.First = piece.Next
		}
	}
	w.finishRewrite(old)
}

// indexOf returns the index of the first run that ends after an offset, or the number of runs.
func (w *Window) indexOf(offset int64) int {
	return sort.Search(len(w.runs), func(i int) bool { return w.runs[i].Next > offset })
}

// detach removes the runs starting at index from, and returns them for push to add back. Earlier runs are not visited, so
// records that wait for a long time do not slow down the work at the window's end.
func (w *Window) detach(from int) []run {
	tail := append(w.spare[:0], w.runs[from:]...)
	for i := range tail {
		w.counts.add(tail[i].status, -tail[i].Len())
	}
	w.runs, w.unready, w.deadline = w.runs[:from], min(w.unready, from), Never
	if from > 0 {
		w.deadline = w.runs[from-1].earliest
	}
	return tail
}

// finishRewrite completes a rewrite of the window's runs. A last run of never-delivered records is dropped, since records beyond the
// window have that state anyway. The slice from detach is kept for the next rewrite, unless it is far larger than needed.
func (w *Window) finishRewrite(detached []run) {
	if last := len(w.runs) - 1; last >= 0 && w.runs[last].fresh() {
		w.runs = w.runs[:last]
	}
	w.spare = detached
	if cap(w.runs) > 4*max(len(w.runs), RunsGranted) {
		w.runs, w.spare = slices.Clone(w.runs), nil
	}
}

// rewriteBelow is rewrite for all offsets below next.
func (w *Window) rewriteBelow(next int64, change func(piece *run)) {
	below := Range{w.start, next}
	w.rewrite(1, func(int) Range { return below }, func(_ int, piece *run) { change(piece) })
}

// push appends a run that begins at the window's end.
func (w *Window) push(r run) {
	if r.state == finished && len(w.runs) == 0 {
		w.start = r.Next
		return
	}
	w.counts.add(r.status, r.Len())
	if r.deadline != 0 {
		w.deadline = min(w.deadline, r.deadline)
	}
	if last := len(w.runs) - 1; last >= 0 && w.runs[last].status == r.status {
		w.runs[last].Next = r.Next
		return
	}
	if w.unready == len(w.runs) && !r.ready() {
		w.unready++
	}
	r.earliest = w.deadline
	w.runs = append(w.runs, r)
}

// Trim finishes the available offsets that are no longer in the log. Acquired ones can still be accepted.
func (w *Window) Trim(logStart int64) {
	if logStart <= w.start {
		return
	}
	if logStart <= w.End() && w.counts.Retrying == 0 && w.unready == len(w.runs) {
		return // Nothing to trim. Pending dead letters can keep w.start below logStart for a long time.
	}
	w.rewriteBelow(logStart, func(piece *run) {
		if piece.state == available {
			w.Tally.Removed += piece.Len()
			piece.status = status{state: finished}
		}
	})
}

// Cut discards the state of the offsets at and above end, which a truncated log reassigns to other records.
func (w *Window) Cut(end int64) {
	if end >= w.End() {
		return
	}
	old := w.detach(0)
	w.start = min(w.start, end)
	for _, r := range old {
		r.Next = min(r.Next, end)
		if r.Len() > 0 {
			w.push(r)
		}
	}
	w.finishRewrite(old)
}
