package engine

import (
	"errors"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"millrace/engine/ondisk"
	"millrace/internal/logs"
)

const (
	// replayRestBytes is the most that may remain to be replayed when a replay blocks appends for its final step.
	replayRestBytes = 4 << 20
	replayRetryMin  = time.Second
	replayRetryMax  = time.Hour
	replayLogEvery  = time.Minute
)

// replayer is the goroutine that replays logs whose derived state may be incomplete: once the records that recovery could not read
// are repaired, and once for the state of an earlier release.
type replayer struct {
	store      *Store
	wake, stop chan struct{}
	urgent     atomic.Bool // consumers may be waiting for a shard that has become due
	io         backgroundIO
	progress   logs.Limiter
}

func newReplayer(s *Store) *replayer {
	return &replayer{store: s, wake: make(chan struct{}, 1), stop: make(chan struct{}), io: backgroundIO{store: s}}
}

// requestReplay has the log replayed if that can improve its state. It does not block.
func (sh *Shard) requestReplay() {
	p := sh.store.replayer
	sh.replayMark.due.Store(true)
	if sh.replayMark.spans() != nil {
		p.urgent.Store(true)
	}
	signal(p.wake)
}

// mayNeedReplay reports whether the shard's state is incomplete, or was never checked.
func (sh *Shard) mayNeedReplay() bool {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	return !sh.replayMark.checked || sh.replayMark.spans() != nil
}

func (p *replayer) run() {
	var retry <-chan time.Time
	for wait := replayRetryMin; ; {
		select {
		case <-p.wake:
		case <-retry:
		case <-p.stop:
			return
		}
		if p.round() {
			retry, wait = nil, replayRetryMin
		} else {
			retry, wait = time.After(wait), min(2*wait, replayRetryMax)
		}
	}
}

// round replays the logs that are due, and reports whether none is left.
func (p *replayer) round() (done bool) {
	defer p.io.Close()
	p.urgent.Store(false)
	due, began := p.due(), time.Now()
	done = true
	for i, sh := range due {
		if p.store.Failed() != nil || stopped(p.stop) || p.urgent.Load() {
			return false
		}
		sh.replayMark.due.Store(false)
		if err := p.replay(sh); err != nil && sh.unusable() == nil {
			p.store.log.Debug("log is not replayed yet", "shard", sh.id.String(), "err", err)
			sh.replayMark.due.Store(true)
			done = false
		}
		if time.Since(began) < replayLogEvery {
			continue
		} else if _, ok := p.progress.Allow(time.Now(), replayLogEvery); ok || i == len(due)-1 {
			p.store.log.Info("checking transactions and producers against the logs", "dir", p.store.opts.Dir, "shards", i+1, "of", len(due))
		}
	}
	return done
}

// due lists first the shards that refuse readers, and then those whose state matters most.
func (p *replayer) due() []*Shard {
	var ranks [3][]*Shard
	for _, sh := range p.store.all() {
		if !sh.replayMark.due.Load() || p.store.Shard(sh.id) != sh {
			continue
		}
		rank := 2
		sh.mu.Lock()
		if sh.replayMark.spans() != nil {
			rank = 0
		} else if sh.transactions.Used() {
			rank = 1
		}
		sh.mu.Unlock()
		ranks[rank] = append(ranks[rank], sh)
	}
	return slices.Concat(ranks[:]...)
}

func (p *replayer) replay(sh *Shard) error {
	sh.mu.Lock()
	checked, unread := sh.replayMark.checked, sh.replayMark.spans()
	sh.mu.Unlock()
	if readable, err := p.anyReadable(sh, unread); err != nil || checked && !readable {
		return err
	}
	r, err := sh.newReplay()
	if err != nil {
		return err
	}
	hurried := func() bool { return !stopped(p.stop) }
	pause := func() bool { return p.io.Rest(p.stop) && !p.urgent.Load() }
	if unread != nil {
		pause = hurried
	}
	if err := errors.Join(r.advance(p.io.fromDevice, r.end, pause), sh.store.markUnclean()); err != nil {
		return err
	}
	if unread != nil || r.wrong != "" {
		err = p.complete(r, hurried)
	} else {
		err = r.confirm()
	}
	if err != nil {
		return err
	}
	sh.noteChanged(0)
	fields := []any{"shard", sh.id.String(), "topic", sh.topic(), "partition", sh.id.Partition}
	if unread != nil {
		p.store.log.Info("log is replayed after its repair", append(fields, "still_unread", len(r.unread))...)
	} else if r.wrong != "" {
		p.store.log.Warn("the state of transactions, producers or epochs did not match the log, and is corrected: "+
			"read_committed consumers of this replica may have got aborted records, or missed committed ones",
			append(fields, "first_difference", r.wrong)...)
	}
	return nil
}

// complete catches up with the log, and installs the result.
func (p *replayer) complete(r *replay, pause func() bool) error {
	for r.shard.reader.Behind(r.next) > replayRestBytes {
		before := r.next
		if err := r.advance(p.io.fromCache, math.MaxInt64, pause); err != nil {
			return err
		} else if r.next == before {
			break
		}
	}
	return r.install()
}

// confirm records that the shard's transactions match its log.
func (r *replay) confirm() error {
	sh := r.shard
	sh.maintain.Lock()
	defer sh.maintain.Unlock()
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if sh.compaction.truncations.Load() != r.truncations || sh.deleted.Load() {
		return errLogChanged
	}
	r.correctLocked()
	sh.replayMark.set(nil)
	return nil
}

// anyReadable reports whether some of the offsets that could not be read have been repaired, or put back. The repair from a
// compacted replica may leave no append at all for them.
func (p *replayer) anyReadable(sh *Shard, unread []unreadSpan) (readable bool, err error) {
	for _, u := range unread {
		if u.base < u.end && !readable && err == nil {
			next := u.base
			err = sh.scanBy(p.io.fromCache, u.base, func(_ *segment, e *ondisk.Extent, stored []byte) bool {
				readable = e.Base > next || e.End > u.base && e.Base < u.end && replayable(e, stored) != nil
				next = max(next, e.End)
				return !readable && e.End < u.end
			})
		}
	}
	return readable, err
}
