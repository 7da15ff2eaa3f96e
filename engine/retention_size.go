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
//   - At once, while the bytes beyond the limits exceed the disk's spare room. A leader then counts the sizes as they are. A follower
//     counts only final ones: it may just be slower to compress, and would lack records that fit the limit when it comes to lead.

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

// excess returns how many of the oldest committed segments lie beyond retention.bytes, and their space. It counts their present sizes, or
// only the final ones, and stops once the space is enough. It does not block.
func (sh *Shard) excess(enough int64, final bool) (segments int, bytes int64) {
	config := sh.config.Load()
	if !config.LimitsBytes() || sh.unusable() != nil {
		return 0, 0
	}

	list := sh.list.Load()
	candidates := list.segments
	if final {
		candidates = candidates[:sh.finalExcess(candidates, config.RetentionBytes)]
	}
	beyond := list.diskBytes() - config.RetentionBytes
	for _, s := range candidates { // The active one is never within beyond, since the limit is positive.
		if bytes >= enough || bytes+s.diskBytes() > beyond || s.next.Load() > sh.highWatermark.Load() {
			break
		}
		segments++
		bytes += s.diskBytes()
	}
	return segments, bytes
}

// sheddable returns the excess that a threatened disk may take. It does not block.
func (sh *Shard) sheddable(enough int64) (segments int, bytes int64) {
	final := sh.following.Load() //rule: a follower sheds only what a check would delete; off: false
	return sh.excess(enough, final)
}

// shed deletes whole segments that are sheddable until they add up to bytes. It blocks.
func (sh *Shard) shed(bytes int64) error {
	sh.maintain.Lock()
	defer sh.maintain.Unlock()
	if sh.store.closing.Load() {
		return nil
	}
	excess, _ := sh.sheddable(bytes)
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

// shardBytes is what is sheddable of a shard, or the part of it that is to go.
type shardBytes struct {
	shard *Shard
	bytes int64
}

// look compares the bytes beyond the limits with the spare room.
func (l *sizeLimiter) look() {
	store := l.store
	var leaders, followers []*Shard
	var all int64
	for _, sh := range store.all() {
		_, bytes := sh.excess(math.MaxInt64, false /* final */)
		all += bytes
		switch {
		case bytes == 0:
		case sh.following.Load():
			followers = append(followers, sh)
		default:
			leaders = append(leaders, sh)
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
	l.pressed.Store(pressed)
	if !pressed {
		return
	}
	signal(store.compressor.wake)
	if !store.retentionHeld() { //rule: the bytes beyond the limits fill no disk; off: false
		// The two are judged apart, so that the bytes of followers cost no leader records that fit its limit.
		spare += l.relieve(followers, spare)
		l.relieve(leaders, spare)
	}
}

// relieve deletes from the largest excesses of some shards until they are no more than the spare room. Each deleted byte counts on both
// sides. It returns how many were to go.
func (l *sizeLimiter) relieve(shards []*Shard, spare int64) (freed int64) {
	store := l.store
	var parts []shardBytes
	var freeable int64
	for _, sh := range shards {
		_, bytes := sh.sheddable(math.MaxInt64)
		parts = append(parts, shardBytes{sh, bytes})
		freeable += bytes
	}
	if freeable <= max(spare, 0) {
		return 0
	}
	if suppressed, ok := l.notices.Allow(time.Now(), time.Minute); ok {
		store.log.Info("the disk is filling up: retention.bytes applies at once, at leaders also to records that are not compressed yet",
			"dir", store.opts.Dir, "excess_bytes", freeable, "spare_bytes", spare, "suppressed", suppressed)
	}

	slices.SortStableFunc(parts, func(a, b shardBytes) int { return cmp.Compare(b.bytes, a.bytes) })
	needed := min((freeable-spare+1)/2, freeable)
	n := 0
	for ; freed < needed; n++ {
		parts[n].bytes = min(parts[n].bytes, needed-freed)
		freed += parts[n].bytes
	}

	together(parts[:n], func(part shardBytes) { part.shard.warnUnretained(part.shard.shed(part.bytes)) })
	store.fileReaper.hurry()
	return freed
}
