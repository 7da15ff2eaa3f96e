package engine

import (
	"cmp"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"millrace/engine/retention"
	"millrace/internal/logs"
)

// retention.bytes applies in two ways:
//
//   - At the expirer's checks, to the segments that have their final size (retention.Log.Excess).
//   - At once and to the sizes as they are, while the bytes beyond the limits exceed the disk's spare room. Only leaders delete: a
//     follower may just be slower to compress, and would lack records that fit the limit when it comes to lead.

// RetainedFrom returns the offset below which a limit of bytes deletes at a check, or 0. It does not block.
func (sh *Shard) RetainedFrom(limit int64) int64 {
	segments := sh.list.Load().segments
	if n := sh.finalExcess(segments, limit); n > 0 {
		return segments[n-1].next.Load()
	}
	return 0
}

// finalExcess returns how many of the oldest segments a limit deletes at a check.
func (sh *Shard) finalExcess(segments []*segment, limit int64) int {
	if limit <= 0 {
		return 0
	}
	return retention.Describe(sh.describeSizes(segments), retention.Limits{Bytes: limit}).Excess()
}

// presentExcess returns how many of the oldest committed segments lie beyond retention.bytes at their present sizes, and their space. It
// stops once that is enough. It does not block.
func (sh *Shard) presentExcess(enough int64) (segments int, bytes int64) {
	config := sh.config.Load()
	if !config.LimitsBytes() || sh.unusable() != nil {
		return 0, 0
	}

	list := sh.list.Load()
	beyond := list.diskBytes() - config.RetentionBytes
	for _, s := range list.segments { // The active one is never within beyond, since the limit is positive.
		if bytes >= enough || bytes+s.diskBytes() > beyond || s.next.Load() > sh.highWatermark.Load() {
			break
		}
		segments++
		bytes += s.diskBytes()
	}
	return segments, bytes
}

// shed deletes whole segments of a leader's presentExcess until they add up to bytes. It blocks.
func (sh *Shard) shed(bytes int64) error {
	sh.maintain.Lock()
	defer sh.maintain.Unlock()
	if sh.following.Load() || sh.store.closing.Load() {
		return nil
	}
	excess, _ := sh.presentExcess(bytes)
	return sh.deleteWhile(func(i int, _ *segment) bool { return i < excess })
}

// sizeLimiter is the goroutine that keeps the bytes beyond retention.bytes from filling the disk between two checks. It looks whenever
// the free space has been measured.
type sizeLimiter struct {
	store   *Store
	wake    chan struct{}
	stop    chan struct{}
	pressed atomic.Bool // the excess of leaders and followers together exceeds the spare room, so compression is urgent
	notices logs.Limiter
}

func newSizeLimiter(s *Store) *sizeLimiter {
	return &sizeLimiter{store: s, wake: make(chan struct{}, 1), stop: make(chan struct{})}
}

func (l *sizeLimiter) run() {
	for {
		select {
		case <-l.stop:
			return
		case <-l.wake:
			l.look()
		}
	}
}

// shardBytes is a shard's presentExcess, or the part of it that is to go.
type shardBytes struct {
	shard *Shard
	bytes int64
}

// look compares the bytes beyond the limits with the spare room.
func (l *sizeLimiter) look() {
	store := l.store
	var leaders []shardBytes
	var all, freeable int64
	for _, sh := range store.all() {
		_, bytes := sh.presentExcess(math.MaxInt64)
		all += bytes
		if bytes > 0 && !sh.following.Load() {
			leaders = append(leaders, shardBytes{sh, bytes})
			freeable += bytes
		}
	}

	spare, _ := store.LastSpace()
	if all > max(spare, 0) { // Files that wait for file.delete.delay.ms go first.
		waiting := store.Reclaimable()
		measured, err := store.Spare()
		if err != nil {
			return
		}
		spare = measured + waiting
		store.fileReaper.hurry()
	}

	pressed := all > max(spare, 0)
	if wasPressed := l.pressed.Swap(pressed); pressed && !wasPressed {
		signal(store.compressor.wake)
	}
	threatened := freeable > max(spare, 0)
	if threatened && !store.retentionHeld() { //rule: the bytes beyond the limits fill no disk; off: false
		l.relieve(leaders, freeable, spare)
	}
}

// relieve deletes from the largest excesses until they are no more than the spare room. Each deleted byte counts on both sides.
func (l *sizeLimiter) relieve(leaders []shardBytes, freeable, spare int64) {
	store := l.store
	if suppressed, ok := l.notices.Allow(time.Now(), time.Minute); ok {
		store.log.Info("the disk is filling up: retention.bytes applies at once, also to records that are not compressed yet",
			"dir", store.opts.Dir, "excess_bytes", freeable, "spare_bytes", spare, "suppressed", suppressed)
	}

	slices.SortStableFunc(leaders, func(a, b shardBytes) int { return cmp.Compare(b.bytes, a.bytes) })
	needed := (freeable - spare + 1) / 2
	n := 0
	for ; n < len(leaders) && needed > 0; n++ {
		leaders[n].bytes = min(leaders[n].bytes, needed)
		needed -= leaders[n].bytes
	}

	together(leaders[:n], func(part shardBytes) { part.shard.warnUnretained(part.shard.shed(part.bytes)) })
	store.fileReaper.hurry()
}
