package gate

import (
	"sync"
	"sync/atomic"
	"time"

	"millrace/diskio"
	"millrace/engine/iosched"
	"millrace/perf"
)

const (
	// A store counts as serving producers for appendsMemory after an append.
	appendsMemory = time.Second
	// writebackLagMax is how long a segment may wait for its writeback before throughput matters more than latency.
	writebackLagMax = time.Second
)

// Gate makes a store's bulk I/O wait for its turn, and paces its background fsyncs, by the rules of iosched. Appends, and
// the fsyncs that clients wait for, never wait for it.
type Gate struct {
	meters Meters
	began  time.Time
	piece  atomic.Int64 // the size of a piece while latency matters

	mu          sync.Mutex
	queue       *iosched.Queue[chan iosched.Ticket]
	pace        iosched.Pace
	appended    int64 // Meters.Appended at the last look
	servesUntil time.Duration
	lagsUntil   time.Duration
}

// Meters are the counters that a Gate shares with its store.
type Meters struct {
	Appended  *perf.Counter // is read, to learn whether producers are at work
	Speed     *atomic.Int64 // receives the disk's bytes per second
	WaitNanos *atomic.Int64 // counts how long background requests have waited
}

// New returns a gate whose pieces have between pieceMin and pieceMax bytes.
func New(pieceMin, pieceMax int64, meters Meters) *Gate {
	g := &Gate{meters: meters, began: time.Now(), queue: iosched.New[chan iosched.Ticket](pieceMin, pieceMax)}
	g.publishLocked()
	return g
}

// Piece returns the size of a piece while latency matters. It takes no lock.
func (g *Gate) Piece() int64 { return g.piece.Load() }

// Now returns the time since the gate was made, which is the clock of iosched.
func (g *Gate) Now() time.Duration { return time.Since(g.began) }

// servesLocked reports whether an append was noticed within appendsMemory. It notices them itself, by polling their counter.
func (g *Gate) servesLocked(now time.Duration) bool {
	if appended := g.meters.Appended.Load(); appended != g.appended {
		g.appended = appended
		g.servesUntil = now + appendsMemory
	}
	return now < g.servesUntil
}

// ServesProducers reports whether there are producers whom a busy disk would delay.
func (g *Gate) ServesProducers() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.servesLocked(g.Now())
}

// relaxedLocked reports whether throughput matters more than latency: writeback lags on a disk with a high latency, or no producer
// is at work.
func (g *Gate) relaxedLocked(now time.Duration) bool {
	if now < g.lagsUntil && g.queue.Distant(now) {
		return true
	}
	return !g.servesLocked(now)
}

// publishLocked updates the piece size and the speed that others read without the lock.
func (g *Gate) publishLocked() {
	g.piece.Store(g.queue.Piece(false))
	g.meters.Speed.Store(int64(min(g.queue.Speed(), 1e12)))
}

// Speed returns the bytes per second that the disk has lately moved.
func (g *Gate) Speed() float64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.queue.Speed()
}

// NoteLag is told how long a segment has waited for its writeback. A disk with a high latency needs a wider window to keep up.
func (g *Gate) NoteLag(lag time.Duration) {
	if lag > writebackLagMax {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.lagsUntil = g.Now() + writebackLagMax/4
	}
}

// Lags reports whether writeback has lately been behind.
func (g *Gate) Lags() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.Now() < g.lagsUntil
}

// NextPiece returns how many of so many bytes to transfer with one request. It leaves no small remainder.
func (g *Gate) NextPiece(bytes int64) int64 {
	g.mu.Lock()
	defer g.mu.Unlock()

	relaxed := g.relaxedLocked(g.Now())
	piece := g.queue.Piece(relaxed)
	if bytes >= piece+piece/2 {
		return piece
	}
	return bytes
}

// Begin blocks until a request may start. End or Withdraw must follow.
func (g *Gate) Begin(class iosched.Class, bytes int64) iosched.Ticket {
	ready := make(chan iosched.Ticket, 1)
	g.change(func() { g.queue.Add(class, bytes, ready) })
	if len(ready) > 0 {
		return <-ready
	}

	if class == iosched.Background {
		defer func(since time.Time) { g.meters.WaitNanos.Add(int64(time.Since(since))) }(time.Now())
	}

	//path: write: writeback waits for its turn; if class == iosched.Writeback
	patience := time.NewTicker(iosched.Patience)
	//path: write: background work gives way; if class == iosched.Background
	defer patience.Stop()
	for {
		select {
		case t := <-ready:
			return t
		case <-patience.C:
			g.change(func() {}) // This lets the queue give up on requests that hang.
		}
	}
}

// End reports that a request has finished, which also measures the disk.
func (g *Gate) End(t iosched.Ticket) {
	g.change(func() {
		g.queue.End(g.Now(), t)
		g.publishLocked()
	})
}

// Withdraw gives a turn back without measuring the disk.
func (g *Gate) Withdraw(t iosched.Ticket) { g.change(func() { g.queue.Withdraw(t) }) }

// BeginCommit notes the start of a group commit, and returns the time for EndCommit and whether commits saturate the disk. It does not wait.
func (g *Gate) BeginCommit() (began time.Duration, saturated bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	began = g.Now()
	return began, g.queue.BeginCommit(began)
}

// EndCommit starts the background work that has waited for a group commit, and returns the longest rest that may follow.
func (g *Gate) EndCommit(began time.Duration) (restMax time.Duration) {
	g.change(func() { restMax = g.queue.EndCommit(began, g.Now()) })
	return restMax
}

// BackgroundBusy reports whether background work would use a rest between two group commits.
func (g *Gate) BackgroundBusy() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.queue.BackgroundBusy(g.Now())
}

// change applies a change to the queue, and starts the requests whose turn has come.
func (g *Gate) change(apply func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	apply()

	now := g.Now()
	for {
		ready, t, ok := g.queue.Next(now, g.relaxedLocked(now))
		if !ok {
			return
		}
		ready <- t
	}
}

// EachPiece calls load for each piece of a range of a mapping, until one fails. A range that is cached is a single piece.
func (g *Gate) EachPiece(m diskio.Mapping, from, to int64, load func(from, to int64) error) error {
	if m.Cached(from, to) {
		return load(from, to)
	}

	for from < to {
		end := from + g.NextPiece(to-from)
		if err := load(from, end); err != nil {
			return err
		}
		from = end
	}
	return nil
}

// LoadPiece calls load, which brings a piece of a mapping into memory. If that needs the disk, it waits for its turn first.
func (g *Gate) LoadPiece(m diskio.Mapping, from, to int64, load func(from, to int64) error) error {
	if !m.Cached(from, to) {
		ticket := g.Begin(iosched.Background, to-from)
		defer g.End(ticket)
	}
	return load(from, to)
}

// LoadInBackground brings a range of a mapping into memory with load, for work that no client waits for.
func (g *Gate) LoadInBackground(m diskio.Mapping, from, to int64, load func(from, to int64) error) error {
	return g.EachPiece(m, from, to, func(from, to int64) error { return g.LoadPiece(m, from, to, load) })
}

// Batch returns how many files a background job is to fsync in its next step.
func (g *Gate) Batch() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.servesLocked(g.Now()) {
		return iosched.BatchMax
	}
	return g.pace.Batch()
}

// PacedDuration estimates how long a background job takes to fsync so many files.
func (g *Gate) PacedDuration(files int) time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.pace.Duration(files)
}

// Step runs one step of a background job, which fsyncs a batch of files or, with 0, does other work on the disk. It returns how long
// the job is to rest unless it is in a hurry. No lock may be held during that rest.
func (g *Gate) Step(files int, work func()) (rest time.Duration) {
	began := g.Now()
	work()

	g.mu.Lock()
	defer g.mu.Unlock()
	now := g.Now()
	if !g.servesLocked(now) {
		return 0
	}

	g.pace.Measure(files, now-began)
	return g.pace.Step(began, now)
}
