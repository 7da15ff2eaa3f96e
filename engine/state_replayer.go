package engine

import (
	"errors"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"millrace/engine/marks"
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

// requestReplay wakes the replayer, which replays the log if that can improve its state. It does not block.
func (sh *Shard) requestReplay() {
	p := sh.store.replayer
	sh.replayMark.due.Store(true)
	if sh.replayMark.Spans() != nil {
		p.urgent.Store(true)
	}
	signal(p.wake)
}

// mayNeedReplay reports whether the shard's state is incomplete, or was never checked.
func (sh *Shard) mayNeedReplay() bool {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	return !sh.replayMark.Checked() || sh.replayMark.Spans() != nil
}

// run starts a round at each request, and repeats one that has left work, with exponential backoff.
func (p *replayer) run() {
	var retry <-chan time.Time
	backoff := replayRetryMin
	for {
		select {
		case <-p.wake:
		case <-retry:
		case <-p.stop:
			return
		}

		done := p.round()
		if done {
			retry = nil
			backoff = replayRetryMin
		} else {
			retry = time.After(backoff)
			backoff = min(2*backoff, replayRetryMax)
		}
	}
}

// round replays the logs that are due, and reports whether none is left. An urgent request ends it early, so that the next round
// takes that shard first. A shard whose replay fails stays due.
func (p *replayer) round() (done bool) {
	defer p.io.Close()
	p.urgent.Store(false)
	due := p.due()
	began := time.Now()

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
		}
		_, allowed := p.progress.Allow(time.Now(), replayLogEvery)
		if allowed || i == len(due)-1 {
			p.store.log.Info("checking transactions and producers against the logs", "dir", p.store.opts.Dir, "shards", i+1, "of", len(due))
		}
	}
	return done
}

// due lists the shards to replay. Those with unread spans come first, because they refuse readers; then those with transactions.
func (p *replayer) due() []*Shard {
	var unread, transactional, others []*Shard
	for _, sh := range p.store.all() {
		if !sh.replayMark.due.Load() || p.store.Shard(sh.id) != sh {
			continue
		}

		sh.mu.Lock()
		switch {
		case sh.replayMark.Spans() != nil:
			unread = append(unread, sh)
		case sh.transactions.Used():
			transactional = append(transactional, sh)
		default:
			others = append(others, sh)
		}
		sh.mu.Unlock()
	}
	return slices.Concat(unread, transactional, others)
}

// replay derives a shard's state from its log again, and corrects the state in use where that is incomplete or wrong. It does nothing
// if the state was checked before and none of the unread offsets has become readable.
func (p *replayer) replay(sh *Shard) error {
	sh.mu.Lock()
	checked := sh.replayMark.Checked()
	unread := sh.replayMark.Spans()
	sh.mu.Unlock()

	readable, err := p.anyReadable(sh, unread)
	if err != nil {
		return err
	}
	if checked && !readable {
		return nil // A replay would find nothing new.
	}

	r, err := sh.newReplay()
	if err != nil {
		return err
	}

	// A mere check is paced, and yields to urgent replays. With unread spans, consumers may be waiting.
	hurried := func() bool { return !stopped(p.stop) }
	pause := func() bool { return p.io.Rest(p.stop) && !p.urgent.Load() }
	if unread != nil {
		pause = hurried
	}
	err = r.advance(p.io.fromDevice, r.end, pause)
	if err := errors.Join(err, sh.store.markUnclean()); err != nil {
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
		}
		if r.next == before {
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

	if sh.truncations.Load() != r.truncations || sh.deleted.Load() {
		return errLogChanged
	}
	r.correctLocked()
	sh.replayMark.Set(nil)
	return nil
}

// anyReadable reports whether some of the offsets that could not be read have been repaired, or put back. The repair from a
// compacted replica may leave no append at all for them.
func (p *replayer) anyReadable(sh *Shard, unread []marks.Span) (readable bool, err error) {
	for _, u := range unread {
		if u.Base >= u.End {
			continue
		}

		next := u.Base
		err = sh.scanBy(p.io.fromCache, u.Base, func(_ *segment, e *ondisk.Extent, stored []byte) bool {
			compactedAway := e.Base > next
			inSpan := e.End > u.Base && e.Base < u.End
			readable = compactedAway || (inSpan && replayable(e, stored) != nil)
			next = max(next, e.End)
			return !readable && e.End < u.End
		})
		if readable || err != nil {
			return readable, err
		}
	}
	return false, nil
}
