package delivery

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"millrace/kafka/sharestate"
	"millrace/meta/config"
	"millrace/node"
	"millrace/node/queue"
)

const (
	// sealsMax is how many share-partitions are loaded in one batch.
	sealsMax    = 256
	loadTimeout = 5 * time.Second
	loadRetry   = 100 * time.Millisecond
)

var errOutdated = errors.New("a newer leader or a reset has taken over")

// loader queues the share-partitions whose state must be loaded. One goroutine loads them in batches.
type loader struct {
	repairing atomic.Bool

	mu      sync.Mutex
	pending []*Partition
	running bool
}

func (s *Service) load(partitions ...*Partition) {
	l := &s.loader
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pending = append(l.pending, partitions...)
	if !l.running {
		l.running = true
		s.spawn(s.loadPending)
	}
}

func (s *Service) loadPending() {
	for l := &s.loader; s.ctx.Err() == nil; {
		l.mu.Lock()
		n := min(len(l.pending), sealsMax)
		batch := slices.Clone(l.pending[:n])
		l.pending, l.running = slices.Delete(l.pending, 0, n), n > 0
		l.mu.Unlock()
		if n == 0 {
			return
		}
		if failed := s.loadBatch(slices.DeleteFunc(batch, (*Partition).isDropped)); len(failed) > 0 {
			time.AfterFunc(loadRetry, func() { s.load(failed...) })
		}
	}
}

func (s *Service) loadBatch(batch []*Partition) (failed []*Partition) {
	if len(batch) == 0 {
		return nil
	}
	seals := make([]sharestate.Entry, len(batch))
	for i, p := range batch {
		seals[i] = sharestate.Entry{Key: p.key, StateEpoch: p.entry.StateEpoch, Fence: p.found.LeaderEpoch}
	}
	ctx, cancel := context.WithTimeout(s.ctx, loadTimeout)
	defer cancel()
	sealing := s.state.Seal(ctx, seals)
	for i, p := range batch {
		err := sealing
		if err == nil {
			err = p.begin(&seals[i])
		}
		if err == nil {
			continue
		}
		failed = append(failed, p)
		p.mu.Lock()
		p.problem = "its state cannot be loaded: " + strings.ReplaceAll(err.Error(), "\n", ": ")
		if sealing == nil && err != errOutdated {
			p.endAttemptLocked() // Other failures are transient or affect all share-partitions.
		}
		p.mu.Unlock()
		if err != errOutdated {
			s.warn("a share group gets no records, because its state cannot be loaded", "group", p.group.Name, "topic", p.found.Topic.Name,
				"partition", p.id.Partition, "err", err)
		}
	}
	return failed
}

// repairState recreates the state topic, in case it was deleted. A writer calls it when it keeps failing.
func (s *Service) repairState() {
	if s.loader.repairing.Swap(true) {
		return
	}
	s.spawn(func() {
		defer s.loader.repairing.Store(false)
		ctx, cancel := context.WithTimeout(s.ctx, loadTimeout)
		defer cancel()
		_, err := s.state.Prepare(ctx)
		s.warn("share group acknowledgements are delayed: no partition of the state topic accepts writes",
			"topic", node.ShareStateTopic, "err", err)
	})
}

func (p *Partition) endAttemptLocked() {
	select {
	case <-p.attempted:
	default:
		close(p.attempted)
	}
}

func (p *Partition) isDropped() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.dropped
}

// begin puts p into service with the state that sharestate.Log.Seal returned. It may block on the disk.
func (p *Partition) begin(stored *sharestate.Entry) error {
	if stored.Refused {
		return errOutdated
	}
	window, err := p.restore(stored)
	if err != nil {
		return err
	}
	// A clean restart keeps the leader epoch, so new sequence numbers must continue above the stored one.
	for sequence := &p.service.sequence; sequence.Load() < stored.Sequence; {
		sequence.Add(max(stored.Sequence-sequence.Load(), 0))
	}
	p.mu.Lock()
	if p.dropped {
		p.mu.Unlock()
		return nil
	}
	p.window, p.begun, p.problem = window, len(stored.Window) > 0 || p.entry.Start >= 0, ""
	p.config = new(config.Share) // lock replaces it
	p.timer = time.AfterFunc(queue.Never, p.onTimer)
	p.endAttemptLocked()
	p.mu.Unlock()

	defer p.unlock()
	if p.lock() {
		p.signalLocked()
		p.startLettersLocked()
	}
	return nil
}

// restore returns the stored window, or an initial one. Offsets that a log truncation removed are cut from it; otherwise the
// new records at those offsets would count as finished. Only an offset that an operator set may lie beyond the log end.
func (p *Partition) restore(stored *sharestate.Entry) (window *queue.Window, err error) {
	shard := p.found.Shard
	end := shard.NextOffset()
	if len(stored.Window) == 0 {
		window, err = p.firstWindow()
	} else {
		window, err = queue.ParseState(stored.Window)
		if _, epochEnd := shard.EndOffsetForEpoch(stored.LeaderEpoch); epochEnd >= 0 && stored.LeaderEpoch < p.found.LeaderEpoch {
			end = min(end, epochEnd)
		}
	}
	if err != nil {
		return nil, err
	}
	if p.entry.Altered {
		end = max(end, p.entry.Start)
	}
	window.Cut(end)
	return window, nil
}

func (p *Partition) firstWindow() (*queue.Window, error) {
	c, state, since := p.group.Config(), p.logState(), p.entry.Since
	switch {
	case p.entry.Start >= 0:
		return queue.New(p.entry.Start), nil
	case c.Reset == config.ResetEarliest:
		return queue.New(state.LogStart), nil
	case c.Reset == config.ResetByDuration:
		since -= c.ResetDuration.Milliseconds()
	}
	// Keep the lookup short, because other share-partitions are waiting to load. Data that arrives from the object store too
	// late is cached for the next attempt.
	ctx, cancel := context.WithTimeout(p.service.ctx, loadRetry)
	defer cancel()
	offset := state.HighWatermark
	found, err := p.log().OffsetForTimestamp(ctx, max(since, 0))
	if found != nil {
		offset = found.Offset
	}
	return queue.New(min(offset, state.HighWatermark)), err
}
