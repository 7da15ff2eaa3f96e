package lsm

import (
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// gate is a Pebble compaction scheduler that runs one compaction at a time, and none until pebble.Open has returned. Without
// it, replaying the write-ahead log can start a compaction during Open. If Open then fails, as on a failing disk, it closes
// resources that the compaction still uses, and that goroutine panics (Pebble 2.1.7). Pebble's own scheduler also leaks a
// goroutine in that case. The gate can also pause compactions after one has failed.
type gate struct {
	db pebble.DBForCompaction // set before all other calls

	mu       sync.Mutex
	idle     *sync.Cond // signalled when granting becomes false
	open     bool
	gone     bool
	busy     bool        // a compaction runs, or is about to
	granting bool        // grant is asking the DB for a compaction
	missed   bool        // a compaction was refused or has finished since grant last asked
	resting  *time.Timer // ends the pause; nil if compactions are not paused
}

// restTime is how long Rest pauses compactions.
const restTime = time.Minute

// newGate returns a closed gate, for the Options of one Pebble instance.
func newGate() *gate {
	g := &gate{}
	g.idle = sync.NewCond(&g.mu)
	return g
}

// Open allows compactions to start. Call it after pebble.Open has succeeded.
func (g *gate) Open() {
	g.mu.Lock()
	g.open = true
	g.mu.Unlock()
	g.grant()
}

// Rest keeps compactions from starting for restTime. Call it after one has failed: Pebble would retry at once, and on a damaged
// table forever.
func (g *gate) Rest() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.resting == nil && !g.gone {
		g.resting = time.AfterFunc(restTime, g.rested)
	}
}

func (g *gate) rested() {
	g.mu.Lock()
	g.resting = nil
	g.mu.Unlock()
	g.grant()
}

// freeLocked reports whether a compaction may begin.
func (g *gate) freeLocked() bool { return g.open && !g.gone && !g.busy && g.resting == nil }

// Register implements pebble.CompactionScheduler.
func (g *gate) Register(_ int, db pebble.DBForCompaction) { g.db = db }

// Unregister implements pebble.CompactionScheduler.
func (g *gate) Unregister() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.gone = true
	if g.resting != nil {
		g.resting.Stop()
	}
	for g.granting {
		g.idle.Wait()
	}
}

// TrySchedule implements pebble.CompactionScheduler. A refused compaction waits in the DB until grant schedules it.
func (g *gate) TrySchedule() (bool, pebble.CompactionGrantHandle) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.freeLocked() {
		g.missed = true
		return false, nil
	}
	g.busy = true
	return true, g
}

// UpdateGetAllowedWithoutPermission implements pebble.CompactionScheduler. The limit is always one, so it does nothing.
func (g *gate) UpdateGetAllowedWithoutPermission() {}

// Started implements pebble.CompactionGrantHandle.
func (g *gate) Started() {}

// MeasureCPU implements pebble.CompactionGrantHandle.
func (g *gate) MeasureCPU(pebble.CompactionGoroutineKind) {}

// CumulativeStats implements pebble.CompactionGrantHandle.
func (g *gate) CumulativeStats(pebble.CompactionGrantHandleStats) {}

// Done implements pebble.CompactionGrantHandle.
func (g *gate) Done() {
	g.mu.Lock()
	g.busy = false
	g.missed = true
	g.mu.Unlock()
	g.grant()
}

// grant lets the DB start a waiting compaction. It calls the DB without holding mu, because the DB calls the gate under its own
// lock.
func (g *gate) grant() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.granting {
		return // the goroutine that is granting will check again
	}
	for again := true; again && g.freeLocked(); again = g.missed {
		g.granting, g.busy, g.missed = true, true, false
		g.mu.Unlock()
		accepted := false
		if waiting, _ := g.db.GetWaitingCompaction(); waiting {
			accepted = g.db.Schedule(g)
		}
		g.mu.Lock()
		g.granting = false
		if !accepted {
			g.busy = false
		}
	}
	g.idle.Broadcast()
}
