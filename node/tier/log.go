package tier

import (
	"context"
	"errors"
	"fmt"

	"millrace/engine"
	"millrace/engine/chunkcache"
	"millrace/engine/chunkformat"
	"millrace/engine/model"
	"millrace/engine/tierformat"
	"millrace/meta/cluster"
)

// Log is a partition's whole log: the records in the object store, followed by those in the shard. It is a small value, and
// safe for concurrent use. Its methods mirror those of the shard and its reader, but may also return ErrLoading. Only methods
// that take a context wait for the store. A Log with only Shard set is the log of a topic that is not tiered.
type Log struct {
	Shard *engine.Shard
	tiers *Service
}

// Log returns the whole log of a shard. tiered says whether the shard's topic is tiered.
func (s *Service) Log(shard *engine.Shard, tiered bool) Log {
	if !tiered {
		return Log{Shard: shard}
	}
	return Log{shard, s}
}

// State returns the shard's state, with the log start offset of the whole log. It does not block or allocate.
func (l Log) State() engine.State {
	state := l.Shard.State()
	if l.tiers != nil {
		// A committed start was below the high watermark at the time, but a new leader's high watermark may not have reached it
		// yet.
		start := l.Tier().LogStart(state.LogStart)
		state.LogStart = start
		state.LastStable = max(state.LastStable, start)
		state.HighWatermark = max(state.HighWatermark, start)
		state.LogEnd = max(state.LogEnd, start)
	}
	return state
}

// Tier returns the partition's committed tier. Call it after reading the shard's state, since eviction follows the commit.
func (l Log) Tier() cluster.Tier {
	if l.tiers == nil {
		return cluster.Tier{}
	}
	return l.tiers.image().Tier(l.Shard.ID())
}

// Remote reports whether the topic is tiered and offset is read from the store: it is below the local log, or damaged there.
func (l Log) Remote(offset int64) bool {
	return l.tiers != nil && (offset < l.Shard.State().LogStart || l.substituted(offset))
}

// StoreFails reports whether this node's reads from the store have failed lately, or those of this log are overdue, so that
// ErrLoading may last.
func (l Log) StoreFails() bool {
	if l.tiers == nil {
		return false
	}
	return l.tiers.objects.failure() != nil || l.tiers.cache.Waited(logKey{l.Shard, l.Shard.State().LeaderEpoch}.cached()) >= overdueAfter
}

// Read leases bytes like engine.Reader.Read, but they are always resident in memory. Unless block is set, it fails with engine.ErrNeedsLoad
// if local bytes are not resident. A span is either entirely remote or entirely local. A reader that finds a local span damaged should call
// FallBack. If the store has the records, that makes the offset "substituted": it is read from the store instead.
func (l Log) Read(sp *engine.Span, offset, upTo int64, maxBytes int, block bool) error {
	if l.tiers == nil || !l.substituted(offset) {
		err := l.readLocal(sp, offset, upTo, maxBytes, block)
		// Check Remote after the read, because an eviction may overtake it.
		if !l.Remote(offset) && !l.FallBack(sp, offset, err) {
			return err
		}
	}

	sp.Release()
	if offset >= upTo {
		return nil
	}

	c, err := l.lease(offset)
	if err != nil {
		return err
	}
	// The store was to stand in for damaged local records, but has no records here either. The reader gets the local error.
	if e := l.tiers.substitutes.find(l.Shard, offset); e != nil && c.Empty() && offset >= l.Shard.State().LogStart {
		c.Release()
		l.giveUpSubstitute(*e)
		return l.Read(sp, offset, upTo, maxBytes, block)
	}

	part := chunkformat.Seek(c.Appends(), l.Shard.Identity(), offset, maxBytes)
	sp.Header = part.Header
	// With a Form, maxBytes counts bytes in the reader's encoding. The first Seek has found the header that converts it to stored bytes.
	if sp.Form != nil && part.End < len(c.Appends()) {
		part = chunkformat.Seek(c.Appends(), l.Shard.Identity(), offset, sp.Form.Stored(&sp.Header, maxBytes))
	}
	sp.AtBlock = part.AtBlock
	sp.Offset = max(offset, part.Header.BaseOffset)
	sp.LogEnd = l.Shard.State().LogEnd
	sp.BorrowRemote(c, c.Appends(), part.Start, part.End)
	return nil
}

// ReadUnlessStalled is Read for a request that a client waits for. It fails with engine.ErrStalled rather than wait for a disk
// whose reads hang.
func (l Log) ReadUnlessStalled(sp *engine.Span, offset, upTo int64, maxBytes int, block bool) error {
	stalled := l.Shard.Store().ReadsStalled()
	err := l.Read(sp, offset, upTo, maxBytes, block && !stalled)
	if stalled && errors.Is(err, engine.ErrNeedsLoad) {
		return engine.ErrStalled
	}
	return err
}

func (l Log) readLocal(sp *engine.Span, offset, upTo int64, maxBytes int, block bool) error {
	if block {
		return l.Shard.Reader().ReadLoaded(sp, offset, upTo, maxBytes)
	}
	err := l.Shard.Reader().Read(sp, offset, upTo, maxBytes)
	if err == nil && !sp.Resident() {
		sp.Release()
		return engine.ErrNeedsLoad
	}
	return err
}

// AppendAborted is like engine.Shard.AppendAborted. Call it before the corresponding Read, which must not go beyond end.
func (l Log) AppendAborted(dst []model.Aborted, from, upTo int64, block bool) (_ []model.Aborted, end int64, err error) {
	if !l.Remote(from) {
		if all, end, err := l.Shard.AppendAborted(dst, from, upTo, block); !l.Remote(from) { // an eviction shortens the list
			return all, end, err
		}
	}

	c, err := l.lease(from)
	if err != nil {
		return dst, upTo, err
	}
	defer c.Release()
	end = min(upTo, c.End)
	return tierformat.AppendAborted(dst, c.Aborted(), from, end), end, nil
}

// lease returns the chunk of a remote offset, which the caller must release. If it is not cached, lease
// starts to load it and returns ErrLoading.
func (l Log) lease(offset int64) (*chunkcache.Chunk, error) {
	switch state, t := l.Shard.State(), l.Tier(); {
	case state.Deleted:
		return nil, engine.ErrShardDeleted
	case offset < t.LogStart(state.LogStart):
		return nil, engine.ErrOffsetOutOfRange
	case offset >= t.End:
		return nil, fmt.Errorf("%w: the object store is known to hold the offsets below %d, and the local log begins at %d",
			engine.ErrStorage, t.End, state.LogStart)
	default:
		return l.tiers.leaseChunk(logKey{l.Shard, state.LeaderEpoch}, offset, min(state.LogStart, t.End))
	}
}

// NextGoodOffset is like engine.Reader.NextGoodOffset. Remote records are never skipped, since a lost object can be put back.
func (l Log) NextGoodOffset(offset int64) (int64, error) {
	if !l.Remote(offset) {
		if next, err := l.Shard.Reader().NextGoodOffset(offset); !l.Remote(offset) {
			return next, err
		}
	}
	return offset, nil
}

// Await calls read until it returns anything but ErrLoading, for at most remote.list.offsets.request.timeout.ms.
func (l Log) Await(ctx context.Context, read func() error) error {
	err := read()
	if !errors.Is(err, ErrLoading) {
		return err
	}

	ctx, cancel := l.tiers.withReadTimeout(ctx)
	defer cancel()
	for {
		changed := l.tiers.cache.NextChange()
		if err := read(); !errors.Is(err, ErrLoading) {
			return err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("read from the object store: %w", l.tiers.objects.gaveUp(ctx))
		}
	}
}

func (s *Service) withReadTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, s.settings().ListOffsetsTimeout)
}

// DeleteRecords is like engine.Shard.DeleteRecords, and must be called on the leader. It needs Raft, but not the store. The new log start
// of a tiered topic is committed to the tier before the shard deletes anything, since readers take it from there. An offset that is out of
// range is left for the shard to judge.
func (l Log) DeleteRecords(ctx context.Context, before int64) (logStart int64, err error) {
	if state := l.State(); l.tiers != nil && before > state.LogStart && before <= state.HighWatermark {
		if !l.Shard.Leads() {
			return -1, engine.ErrNotLeader
		}
		if err := l.tiers.raiseStart(ctx, l.Shard.ID(), state.LeaderEpoch, before); errors.Is(err, errOvertaken) {
			return -1, fmt.Errorf("%w: %w", engine.ErrNotLeader, err)
		} else if err != nil {
			return -1, err
		}
	}

	logStart, err = l.Shard.DeleteRecords(before)
	if err != nil {
		return -1, err
	}
	return l.Tier().LogStart(logStart), nil
}

// FollowLogStart is like engine.Shard.FollowLogStart, for a leader that mirrors another log.
func (l Log) FollowLogStart(ctx context.Context, offset int64) error {
	state := l.State()
	offset = min(offset, state.HighWatermark)
	if l.tiers != nil && offset > state.LogStart {
		if err := l.tiers.raiseStart(ctx, l.Shard.ID(), state.LeaderEpoch, offset); err != nil {
			return err
		}
	}
	return l.Shard.FollowLogStart(offset)
}
