package engine

import (
	"errors"
	"fmt"
	"math"

	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// storedOffsetsMax limits the offset gap that one AppendStored may skip, and thus the number of empty appends that fill it.
const storedOffsetsMax = 1 << 44

var errLeads = errors.New("the shard is the leader and does not accept appends from another replica")

// Completion receives the result of AppendStored.
type Completion interface {
	// Stored is called from any goroutine and must not block. After an error a prefix may have been stored.
	Stored(error)
}

// AppendStored appends to a follower what ReadStored returned on the leader for the follower's log end. Unless it returns
// an error, done is called once, when the appends are published. stored is not copied and must stay unchanged until then.
//
// Offsets that the leader's compaction removed are filled with empty appends, so the log stays contiguous. Such a gap is
// indistinguishable from skipped input, so after any error the caller must discard prefetched data and continue from Tail.
//
// Errors: ErrCorrupt for invalid bytes, ErrDiverged if they do not continue the log, and the storage and backpressure errors of
// Submit. Calls for one shard must not overlap. AppendStored blocks only if the first append straddles the log start.
func (sh *Shard) AppendStored(stored []byte, done Completion) error {
	return sh.appendStored(stored, done, nil)
}

// appendStored implements AppendStored. With a round, the write may wait until Round.End. If the first append straddles the start of an
// empty log that still has segments, the log is reset first.
func (sh *Shard) appendStored(stored []byte, done Completion, round *Round) error {
	if err := sh.store.refusal(); err != nil {
		return err
	}

	run, err := verifyStored(stored, sh.identity)
	if err != nil {
		return fmt.Errorf("appends for shard %s: %w: %w", sh.id, ErrCorrupt, err)
	}
	if run.placeholdersEnd > 0 {
		done = placeholderCompletion{Completion: done, shard: sh, at: suspicion{from: run.first.BaseOffset, end: run.placeholdersEnd}}
	}

	start := sh.logStart.Load()
	if run.straddles(start) && !sh.Leads() && sh.list.Load().active() != nil {
		// The append begins below the log start, so it needs a segment with a lower base offset than those left in the empty
		// log.
		end, _, idle := sh.Tail()
		if end == start && idle {
			if err := sh.Restart(start, sh.ProducersBelow(start)); err != nil {
				return err
			}
		}
	}

	sh.mu.Lock()
	err = sh.admitStoredLocked(&run)
	if err == nil {
		sh.dateAppend(&run.firstFilled) // The gap before it has no timestamp of its own.
		sh.gatherStoredLocked(stored, done)
	}
	if err == nil && round != nil && !sh.queued {
		sh.queued = true
		sh.noteQueuedLocked()
		round.shards = append(round.shards, sh)
	}
	sh.unlockAndQueue(err == nil)
	return err
}

// storedRun summarises verified appends.
type storedRun struct {
	first       model.AppendHeader
	firstFilled model.AppendHeader // the first that is not empty, or else the last
	lastBase    int64              // the base offset of the last append
	epoch       int32              // of the first append with records

	placeholdersEnd int64 // the offset after the last placeholder, or 0
}

// placeholderCompletion wraps the Completion of appends that include placeholders. It reports them as suspected damage, so that they
// are repaired if the records turn up.
type placeholderCompletion struct {
	Completion
	shard *Shard
	at    suspicion
}

// Stored implements Completion.
func (c placeholderCompletion) Stored(err error) {
	c.shard.suspect(c.at)
	if c.shard.replayMark.Spans() != nil {
		c.shard.requestReplay()
	}
	c.Completion.Stored(err)
}

// straddles reports whether the first append has records and offset lies inside it.
func (r *storedRun) straddles(offset int64) bool {
	return r.first.Kind != model.KindEmpty && r.first.BaseOffset < offset && offset <= r.first.LastOffset
}

// verifyStored checks the checksums and the order of one or more whole appends. Records are not parsed, and placeholders pass.
func verifyStored(b []byte, identity uint32) (run storedRun, err error) {
	if len(b) == 0 || len(b) > math.MaxInt32 {
		return run, fmt.Errorf("%w: %d bytes", model.ErrMalformed, len(b))
	}

	run.epoch = math.MaxInt32
	next := int64(0)              // the offset after the previous append
	epoch := int32(math.MinInt32) // the highest epoch so far
	var h model.AppendHeader
	for len(b) > 0 {
		if err := h.Verify(b, identity); err != nil {
			if !ondisk.IsPlaceholder(b, identity) {
				return run, err
			}
			run.placeholdersEnd = h.LastOffset + 1
		}

		epochFalls := h.LeaderEpoch < epoch && h.Kind != model.KindEmpty
		if h.BaseOffset < next || epochFalls {
			return run, fmt.Errorf("%w: offset %d in epoch %d after offset %d in epoch %d",
				model.ErrOrder, h.BaseOffset, h.LeaderEpoch, next-1, epoch)
		}

		if next == 0 {
			run.first = h
		}
		if next == 0 || run.firstFilled.Kind == model.KindEmpty {
			run.firstFilled = h
		}
		if h.Kind != model.KindEmpty {
			run.epoch = min(run.epoch, h.LeaderEpoch)
		}
		run.lastBase = h.BaseOffset

		next = h.LastOffset + 1
		epoch = max(epoch, h.LeaderEpoch)
		b = b[h.Length:]
	}
	return run, nil
}

// admitStoredLocked returns nil if the shard is a follower that accepts appends, and the run continues its log.
func (sh *Shard) admitStoredLocked(run *storedRun) error {
	if err := sh.refusalLocked(); err != nil {
		return err
	}
	if !sh.following.Load() {
		return errLeads
	}

	empty := sh.next == sh.logStart.Load()
	overlaps := run.first.LastOffset < sh.next
	if run.straddles(sh.next) {
		// Only an empty log without segments can take records that begin below its end.
		overlaps = !empty || sh.list.Load().active() != nil
	}

	skipsTooFar := run.lastBase-sh.next > storedOffsetsMax
	epoch := sh.epochsLocked().Latest()
	if overlaps || run.epoch < epoch || skipsTooFar {
		return fmt.Errorf("%w: shard %s ends at offset %d in epoch %d and got offset %d in epoch %d", ErrDiverged, sh.id,
			sh.next, epoch, run.first.BaseOffset, run.first.LeaderEpoch)
	}
	return nil
}

// gatherStoredLocked adds verified appends to the gathered bundle, and fills the offset gaps before them with empty appends. It raises
// the shard's leader epoch to the newest among them.
func (sh *Shard) gatherStoredLocked(stored []byte, done Completion) {
	c := sh.bundleLocked()
	history := sh.epochsLocked()
	now := sh.store.nowMillis()
	buffer := c.borrow(stored, done)
	sh.loop = noLoop

	_, hasPlaceholders := done.(placeholderCompletion)
	var h model.AppendHeader
	for position := 0; position < len(stored); position += int(h.Length) {
		_ = h.Parse(stored[position:], sh.identity) // verifyStored has checked it.
		epoch := max(h.LeaderEpoch, history.Latest())
		if h.Kind == model.KindEmpty && (h.BaseOffset < sh.next || h.LeaderEpoch < epoch) {
			// This empty append fills a gap in the leader's log, but this replica still has some of those offsets.
			sh.coverLocked(c, h.LastOffset+1, epoch, h.Lost())
			continue
		}

		// Compaction keeps the last append of each epoch, so a gap belongs to the epoch of what follows it.
		sh.coverLocked(c, h.BaseOffset, epoch, false /* lost */)
		straddles := h.BaseOffset < sh.next
		// A placeholder without a producer may stand for any appends and markers, so the derived state is incomplete here.
		if hasPlaceholders && h.ProducerID < 0 && ondisk.IsPlaceholder(stored[position:], sh.identity) {
			sh.noteUnreadLocked(h.BaseOffset, h.LastOffset+1)
		}
		c.header = h
		sh.addLocked(c, nil, &c.header, buffer, position, now)
		// The append begins below the log start, and the state derived from it must not.
		if straddles {
			sh.states.Trim(sh.logStart.Load())
		}
	}

	sh.leaderEpoch.Store(max(sh.leaderEpoch.Load(), history.Latest()))
}

// coverLocked adds empty appends to c that fill the offsets up to end. lost marks their records as lost rather than compacted away.
func (sh *Shard) coverLocked(c *bundle, end int64, epoch int32, lost bool) {
	for sh.next < end {
		c.header = ondisk.GapHeader(sh.identity, epoch, sh.next, end)
		if lost {
			c.header.MaxTimestamp = model.LostTimestamp
		}

		buffer, index := c.room(sh.store.pool, model.HeaderSize)
		position := len(buffer.B)
		buffer.B = buffer.B[:position+model.HeaderSize]
		c.header.Put(buffer.B[position:])
		sh.addLocked(c, nil, &c.header, index, position, 0 /* now */)
	}
}

// Loss encodes what stands for records that were given up, for AppendStored.
type Loss = ondisk.Loss

// Outcome is the end of a transaction in a Loss.
type Outcome = ondisk.Outcome
