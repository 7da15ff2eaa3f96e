package tier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"

	"millrace/engine"
	"millrace/engine/chunkcache"
	"millrace/engine/chunkformat"
	"millrace/engine/tierformat"
	"millrace/meta/cluster"
	"millrace/packed"
)

// These are the lookups by timestamp of ListOffsets. Each searches the local log, and then the object store if evicted records may hold
// the answer.

// Found is the result of a lookup by timestamp.
type Found struct {
	Offset, Timestamp int64
	LeaderEpoch       int32
}

// Evicted reports whether a lookup by timestamp may have to wait for the store.
func (l Log) Evicted() bool { return l.Remote(l.State().LogStart) }

// OffsetForTimestamp returns the first record at or after a timestamp, or nil if there is none. It blocks. A match in the store precedes
// any local one. If the local log is damaged and the store has the same records (hasCopy), all uploaded records are searched there, not
// only the evicted ones.
func (l Log) OffsetForTimestamp(ctx context.Context, timestamp int64) (*Found, error) {
	local, err := foundLocally(l.Shard.Reader().OffsetForTimestamp(l.Tier().Start, timestamp))
	q, remote := l.evicted(timestamp)
	// A rebuilt index omits damaged appends, so the local search may have skipped them without an error.
	if l.tiers != nil && (unreadable(err) || len(l.Shard.Damage()) > 0) {
		if at, leads := l.tiers.leading(l.Shard.ID()); leads && l.tiers.hasCopy(at, at.tier.Start) {
			q = search{l, at.tier, at.tier.End}
			remote = true
		}
	}
	if !remote {
		return local, err
	}

	ctx, cancel := l.tiers.withReadTimeout(ctx)
	defer cancel()
	if found, err := q.first(ctx, timestamp); q.overtaken(err) {
		return l.OffsetForTimestamp(ctx, timestamp)
	} else if found != nil || err != nil {
		return found, storeFailed(err)
	}
	if errors.Is(err, engine.ErrOffsetOutOfRange) { // it raced with an eviction
		return l.OffsetForTimestamp(ctx, timestamp)
	}
	return local, err
}

// MaxTimestamp finds the first record with the largest timestamp, or returns nil. It blocks.
func (l Log) MaxTimestamp(ctx context.Context) (*Found, error) {
	local, err := foundLocally(l.Shard.Reader().MaxTimestamp(l.Tier().Start))
	least := int64(0) // -1 means that a record has no timestamp
	if local != nil {
		least = local.Timestamp
	}
	q, remote := l.evicted(least)
	if !remote || err != nil {
		return local, err
	}

	ctx, cancel := l.tiers.withReadTimeout(ctx)
	defer cancel()
	var found *Found
	largest, err := q.largest(ctx)
	// On a tie the store wins, since its records come first.
	if err == nil && largest >= least {
		found, err = q.first(ctx, largest)
	}
	if q.overtaken(err) {
		return l.MaxTimestamp(ctx)
	}
	return cmp.Or(found, local), storeFailed(err) // The record may be in an object's part that is still local.
}

// foundLocally converts the result of a search in the shard. That begins at the tier's start, since the shard deletes records later.
func foundLocally(offset, timestamp int64, epoch int32, found bool, err error) (*Found, error) {
	if !found {
		return nil, err
	}
	return &Found{offset, timestamp, epoch}, nil
}

// storeFailed turns a store error into one that clients retry. A lookup that has run out of time, or that a stop has ended, is none.
func storeFailed(err error) error {
	ended := errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
	if err == nil || ended || errors.Is(err, engine.ErrShardDeleted) {
		return err
	}
	return fmt.Errorf("%w: %v", engine.ErrStorage, err)
}

// search looks through the evicted offsets of a log.
type search struct {
	Log
	tier cluster.Tier
	upTo int64 // the local log start or, if the local log is damaged, the end of the tier
}

// evicted returns the search of the evicted records, and reports whether one of them may be at or after timestamp. Call it after the
// local search, so that records evicted meanwhile are not missed.
func (l Log) evicted(timestamp int64) (search, bool) {
	if l.tiers == nil {
		return search{}, false
	}
	local := l.Shard.State().LogStart
	t := l.Tier()
	largest := t.MaxTimestamp
	// EvictedTimestamp bounds the timestamps below Evicted only, and a restore can leave the local log start above that.
	if local <= t.Evicted {
		largest = min(largest, t.EvictedTimestamp)
	}
	return search{l, t, local}, t.Holds() && t.Start < local && timestamp <= largest
}

// overtaken reports whether a search has failed after records were deleted under it, and so must begin again at the new log start.
func (q search) overtaken(err error) bool { return err != nil && q.Tier().Start > q.tier.Start }

// first returns the first record at or after timestamp.
func (q search) first(ctx context.Context, timestamp int64) (found *Found, err error) {
	objects := q.tiers.objects
	id := q.Shard.ID()
	walked := objects.walk(ctx, id, q.tier, q.tier.Start, func(e tierformat.Entry) bool {
		if candidate := e.From < q.upTo && e.MaxTimestamp >= timestamp; e.Run {
			return candidate
		} else if !candidate {
			return e.From < q.upTo
		}

		var f *tierformat.Footer
		f, err = objects.footer(ctx, id, e.Ref)
		if err != nil {
			return false
		}
		for _, c := range listedPart(f, e).ChunksFrom(q.tier.Start) {
			if c.MaxTimestamp >= timestamp && found == nil && err == nil {
				err = q.scan(ctx, c, func(r Found) bool {
					if r.Timestamp >= timestamp {
						found = &r
					}
					return found == nil
				})
			}
		}
		return found == nil && err == nil
	})
	return found, errors.Join(err, walked)
}

// largest returns the largest timestamp from the log start on in the objects that begin below q.upTo, or math.MinInt64. Besides the
// newest manifest, it reads only the run and the object that straddle the log start.
func (q search) largest(ctx context.Context) (largest int64, err error) {
	objects := q.tiers.objects
	id := q.Shard.ID()
	start := q.tier.Start
	var cut *tierformat.Entry
	largest = math.MinInt64
	err = objects.walk(ctx, id, q.tier, start, func(e tierformat.Entry) bool {
		if e.From >= start && e.From < q.upTo {
			largest = max(largest, e.MaxTimestamp)
		} else if e.From < start && !e.Run {
			cut = &e
		}
		return !e.Run || e.From < start
	})
	if err != nil || cut == nil || cut.MaxTimestamp <= largest {
		return largest, err
	}

	f, err := objects.footer(ctx, id, cut.Ref)
	if err != nil {
		return largest, err
	}
	chunks := listedPart(f, *cut).ChunksFrom(start)
	for _, c := range chunks[1:] {
		largest = max(largest, c.MaxTimestamp)
	}
	if chunks[0].MaxTimestamp > largest {
		err = q.scan(ctx, chunks[0], func(r Found) bool {
			largest = max(largest, r.Timestamp)
			return true
		})
	}
	return largest, err
}

// scan visits the evicted records of a chunk until visit returns false.
func (q search) scan(ctx context.Context, of chunkformat.Chunk, visit func(Found) bool) error {
	from := max(of.Base, q.tier.Start)
	if from >= q.upTo {
		return nil
	}

	var c *chunkcache.Chunk
	if err := q.Await(ctx, func() (err error) {
		c, err = q.lease(from)
		return err
	}); err != nil {
		return err
	}
	defer c.Release()

	var r packed.Reader
	defer r.Close()
	r.Reset(packed.Source{Bytes: c.Appends(), Identity: q.Shard.Identity(), From: from, UpTo: min(of.End, q.upTo),
		Cache: q.Shard.Contents(), Shard: q.Shard.ID()})
	for r.Next() && visit(Found{r.Record.Offset, r.Timestamp(), r.Header.LeaderEpoch}) {
	}
	return r.Err()
}
