package engine

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"millrace/engine/iosched"
)

// throttlePoll is how often the limit is checked while shards wait.
const throttlePoll = time.Millisecond

// dirtyThrottle is the backpressure of a saturated disk. While many pages are dirty, it limits the writes of the busy
// shards, and only those. The kernel would pause every writer, also a light one, for up to 200 ms at a time.
type dirtyThrottle struct {
	store   *Store
	limited atomic.Bool

	mu    sync.Mutex
	rule  iosched.Throttle
	held  []*Shard
	since time.Time // when the wait of the held shards began, or was last renewed
	timer *time.Timer
}

// sample updates the limit. Writeback calls it for each piece.
func (t *dirtyThrottle) sample() {
	io := t.store.io
	metrics := t.store.metrics
	t.mu.Lock()
	defer t.mu.Unlock()

	sample := iosched.WriteSample{
		At:          io.Now(),
		Appended:    metrics.AppendBytes.Load(),
		WrittenBack: metrics.WritebackBytes.Load(),
		Paused:      time.Duration(metrics.PausedWriteNanos.Load()),
		Lagging:     io.Lags(),
	}
	limited := t.rule.Update(sample, float64(metrics.DiskSpeed.Load()))
	t.limited.Store(limited)

	if t.burstSpent() {
		t.since = time.Now() // Writeback does not hang, so the held shards go on waiting for it.
	}
}

// burstSpent reports whether the dirty pages exceed Options.BurstBytesMax.
func (t *dirtyThrottle) burstSpent() bool {
	most := t.store.opts.BurstBytesMax
	return most > 0 && t.store.metrics.DirtyBytes.Estimate() > most
}

// allowance is the amount of dirty pages up to which nobody waits. It keeps the disk busy, and is too little to wake the kernel's flusher.
func (t *dirtyThrottle) allowance() int64 { return t.store.writeback.dirtyMax() / 2 }

// overLimitLocked reports whether busy shards must wait: the burst is spent, or the allowance is, and appends exceed their rate.
func (t *dirtyThrottle) overLimitLocked() bool {
	if t.burstSpent() {
		return true
	}
	s := t.store
	return s.metrics.DirtyBytes.Estimate() > t.allowance() && t.rule.Exceeded(s.io.Now(), s.metrics.AppendBytes.Load())
}

// busy reports whether a shard waits for writeback with about its share of the allowance, or more.
func (t *dirtyThrottle) busy(sh *Shard) bool {
	active := sh.list.Load().active()
	sharers := int64(len(t.store.writeback.queue) + writebackWorkers)
	return active != nil && active.writingBack.Load() && active.dirtyBytes.Load()*sharers > t.allowance()*2/3
}

// holdLocked takes over a shard that is to wait, and reports whether it has. Each write waits once at most. The caller holds the
// shard's mu, and after true must leave the write alone until poll queues the shard again.
func (t *dirtyThrottle) holdLocked(sh *Shard) bool {
	limited := t.limited.Load() || t.burstSpent()
	if sh.throttled || !limited || !t.busy(sh) {
		sh.throttled = false
		return false
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.overLimitLocked() {
		return false
	}
	if c := sh.gather; c != nil {
		// Small appends, such as offset commits and markers, may use a share of the limit without waiting.
		exempt := t.rule.Exempts(c.bytes, len(c.entries))
		if exempt {
			return false
		}
	}

	if s := sh.active; s != nil {
		s.suspendPadding(s.tail) // The disk is the limit, and would have to write the zeros as well.
	}

	sh.throttled = true
	t.store.metrics.ThrottledWrites.Add(1)
	t.held = append(t.held, sh)
	if len(t.held) > 1 {
		return true // The first held shard has started the timer.
	}

	t.since = time.Now()
	if t.timer == nil {
		t.timer = time.AfterFunc(throttlePoll, t.poll)
	} else {
		t.timer.Reset(throttlePoll)
	}
	return true
}

// poll queues the shards again once the limit has room. It does not wait long for a writeback that hangs.
func (t *dirtyThrottle) poll() {
	t.mu.Lock()
	saturated := t.overLimitLocked() && slices.ContainsFunc(t.held, t.busy)
	if saturated && time.Since(t.since) < iosched.Patience && !t.store.closing.Load() {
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
