package engine

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"millrace/engine/iosched"
)

// throttlePoll is how often the dirty pages are counted while shards wait.
const throttlePoll = time.Millisecond

// dirtyThrottle is the backpressure of a saturated disk. Above a ceiling of dirty pages it holds back the writes to the segments that
// wait for writeback, and only those. The kernel would pause every writer, also a light one, for up to 200 ms at a time.
type dirtyThrottle struct {
	store   *Store
	ceiling atomic.Int64

	mu    sync.Mutex
	rule  iosched.Ceiling
	held  []*Shard
	since time.Time
	timer *time.Timer
}

// sample updates the ceiling. Writeback calls it for each piece.
func (t *dirtyThrottle) sample() {
	s := t.store
	t.mu.Lock()
	defer t.mu.Unlock()
	now := iosched.DirtySample{At: s.io.now(), Dirty: s.metrics.DirtyBytes.Estimate(), WrittenBack: s.metrics.WritebackBytes.Load(),
		Lagging: s.io.lags()}
	t.ceiling.Store(t.rule.Update(now, float64(s.metrics.DiskSpeed.Load()), s.writeback.dirtyMax()))
}

func (t *dirtyThrottle) overLimit() bool {
	return t.store.metrics.DirtyBytes.Estimate() > t.ceiling.Load()
}

func (sh *Shard) awaitsWriteback() bool {
	active := sh.list.Load().active()
	return active != nil && active.writingBack.Load()
}

// holdLocked takes over a shard that is to wait, and reports whether it has. Each write waits once at most.
func (t *dirtyThrottle) holdLocked(sh *Shard) bool {
	if sh.throttled || !sh.awaitsWriteback() || !t.overLimit() {
		sh.throttled = false
		return false
	}
	sh.throttled = true
	t.store.metrics.ThrottledWrites.Add(1)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.held = append(t.held, sh); len(t.held) > 1 {
		return true
	}
	if t.since = time.Now(); t.timer == nil {
		t.timer = time.AfterFunc(throttlePoll, t.poll)
	} else {
		t.timer.Reset(throttlePoll)
	}
	return true
}

// poll queues the shards again once writeback has made room. It does not wait long for one that hangs.
func (t *dirtyThrottle) poll() {
	t.mu.Lock()
	if t.overLimit() && slices.ContainsFunc(t.held, (*Shard).awaitsWriteback) &&
		time.Since(t.since) < iosched.Patience && !t.store.closing.Load() {
		t.timer.Reset(throttlePoll)
		t.mu.Unlock()
		return
	}
	held := t.held
	t.held = nil
	t.mu.Unlock()
	for _, sh := range held {
		sh.release()
	}
}
