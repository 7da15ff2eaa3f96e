package datadir

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"millrace/engine"
	"millrace/engine/model"
)

// moves runs the moves of shards between directories, one at a time. It must be started with beginMoves. Requests are kept only in
// memory: a stop cancels all moves, and the shards stay where they were.
type moves struct {
	mu      sync.Mutex
	due     []*move
	of      map[model.ShardID]*move // moves that are queued or running
	running *move
	begun   atomic.Int64 // counts the moves that were carried out or are running
	rate    atomic.Int64 // bytes per second; 0 means unlimited
	wake    chan struct{}
	stop    context.CancelFunc
	ended   sync.WaitGroup
}

type move struct {
	shard    *engine.Shard
	to       *engine.Store
	progress engine.MoveProgress
	rate     atomic.Int64 // bytes per second; if 0, moves.rate applies
	ctx      context.Context
	cancel   context.CancelFunc
}

// StartMoves resolves the moves that a crash interrupted, and then runs new ones until StopMoves.
func (d *Set) StartMoves(log *slog.Logger) error {
	if err := engine.ResolveMoves(d.Stores()); err != nil {
		return err
	}
	d.layBallast(log)
	d.beginMoves(log)
	return nil
}

func (d *Set) beginMoves(log *slog.Logger) {
	m := &d.moves
	ctx, stop := context.WithCancel(context.Background())
	m.of, m.wake, m.stop = make(map[model.ShardID]*move), make(chan struct{}, 1), stop
	m.ended.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-m.wake:
			}
			for next := m.next(); next != nil && ctx.Err() == nil; next = m.next() {
				moving, source := next.ctx, next.shard.Store()
				m.ended.Go(func() { d.watchBallast(moving, source, log) })
				m.carryOut(ctx, next, log)
			}
			if ctx.Err() == nil {
				d.layBallast(log)
			}
		}
	})
}

// StopMoves cancels the moves under way and waits for them.
func (d *Set) StopMoves() {
	if m := &d.moves; m.stop != nil {
		m.stop()
		m.ended.Wait()
	}
}

func (m *moves) next() *move {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.running = nil
	if len(m.due) == 0 {
		return nil
	}
	next := m.due[0]
	m.due = m.due[1:]
	next.shard = next.shard.Current() // an earlier move may have relocated it
	m.running = next
	m.begun.Add(1)
	return next
}

func (m *moves) carryOut(ctx context.Context, next *move, log *slog.Logger) {
	defer context.AfterFunc(ctx, next.cancel)()
	fields := []any{"shard", next.shard.ID().String(), "from", next.shard.Store().Dir(), "to", next.to.Dir()}
	var err error
	if next.ctx.Err() == nil && next.shard.Store() != next.to {
		log.Info("shard is being moved", append(fields, "bytes", next.shard.Reader().DiskBytes())...)
		rate := func() int64 { return cmp.Or(next.rate.Load(), m.rate.Load()) }
		err = next.shard.Move(next.ctx, next.to, rate, &next.progress)
		switch {
		case err == nil:
			log.Info("shard moved", append(fields, "bytes", next.progress.Bytes.Load())...)
		case next.ctx.Err() != nil || errors.Is(err, engine.ErrShardDeleted):
			log.Info("shard move stopped: it was cancelled, or the shard was deleted", fields...)
		default:
			log.Error("shard not moved", append(fields, "err", err)...)
		}
	}
	next.cancel()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.of[next.shard.ID()] == next {
		delete(m.of, next.shard.ID())
	}
}

// swappingLocked reports whether the shard is about to change stores, in a move that may be too far along to cancel.
func (m *moves) swappingLocked(id model.ShardID) bool {
	r := m.running
	return r != nil && r.shard.ID() == id && r.progress.Swapping.Load() && !r.shard.Gone()
}

// Move requests that a shard be moved to a store. It supersedes any earlier request, and works even if the shard has moved
// since the caller looked it up. It does not block. A rate other than 0 limits this move in place of the broker's setting.
func (d *Set) Move(sh *engine.Shard, to *engine.Store, rate int64) {
	m := &d.moves
	m.mu.Lock()
	defer m.mu.Unlock()
	before := m.of[sh.ID()]
	if before != nil && before.to == to && before.shard.Current() == sh.Current() {
		before.rate.Store(cmp.Or(rate, before.rate.Load()))
		return
	}
	if before != nil {
		before.cancel()
		delete(m.of, sh.ID())
		m.due = slices.DeleteFunc(m.due, func(o *move) bool { return o == before })
	}
	if !m.swappingLocked(sh.ID()) && sh.Current().Store() == to {
		return
	}
	next := &move{shard: sh, to: to}
	next.rate.Store(rate)
	next.ctx, next.cancel = context.WithCancel(context.Background())
	m.of[sh.ID()] = next
	m.due = append(m.due, next)
	select {
	case m.wake <- struct{}{}:
	default:
	}
}

// Moving returns the destination and progress of a shard's move, or nils if the shard is not being moved.
func (d *Set) Moving(id model.ShardID) (*engine.Store, *engine.MoveProgress) {
	d.moves.mu.Lock()
	defer d.moves.mu.Unlock()
	next := d.moves.of[id]
	if d.moves.swappingLocked(id) {
		next = d.moves.running
	}
	if next != nil {
		return next.to, &next.progress
	}
	return nil, nil
}
