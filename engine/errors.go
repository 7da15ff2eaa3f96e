package engine

import (
	"errors"
	"fmt"

	"millrace/engine/ondisk"
	"millrace/engine/producers"
)

// These errors are returned, possibly wrapped, by Submit, Read and the other methods of a shard.
var (
	// ErrStorage means that a read or write failed: the disk is full or has failed, or the shard's files are damaged or
	// missing. Nothing was appended.
	ErrStorage = ondisk.ErrStorage
	// ErrStalled means that the disk of the data directory does not respond. The append may still be written.
	ErrStalled = errors.New("the data directory is stalled")
	// ErrNotLeader means that the shard is a follower.
	ErrNotLeader = errors.New("this replica is not the leader")
	// ErrDiverged means that the leader's appends do not continue the follower's log.
	ErrDiverged = errors.New("log differs from the leader's")
	// ErrFencedEpoch means that the caller's leader epoch is older than the shard's.
	ErrFencedEpoch = errors.New("leader epoch is fenced")
	// ErrUnknownEpoch means that the caller's leader epoch is newer than the shard's.
	ErrUnknownEpoch = errors.New("leader epoch is not known yet")
	// ErrOutOfOrderSequence means that the sequence number does not follow the producer's last one.
	ErrOutOfOrderSequence = producers.ErrOutOfOrderSequence
	// ErrInvalidProducerEpoch means that the producer has already written with a newer epoch.
	ErrInvalidProducerEpoch = producers.ErrInvalidProducerEpoch
	// ErrUnknownProducer means that the batch of a producer without a state may have overtaken a refused one. The caller should retry
	// from its oldest batch.
	ErrUnknownProducer = producers.ErrUnknownProducer
	// ErrTooManyProducers means that the producers.Budget has no room for another producer. The caller should retry later.
	ErrTooManyProducers = producers.ErrTooManyProducers
	// ErrNotEnrolled means that the append would open a transaction but has no valid Ticket.
	ErrNotEnrolled = producers.ErrNotEnrolled
	// ErrOpenTransaction means that the append is not part of its producer's open transaction.
	ErrOpenTransaction = producers.ErrOpenTransaction
	// ErrCoordinatorFenced means that a newer transaction coordinator has written a marker for the producer.
	ErrCoordinatorFenced = producers.ErrCoordinatorFenced
	// ErrShardDeleted means that the shard was dropped.
	ErrShardDeleted = errors.New("shard is deleted")
	// ErrBackpressure means that too many bytes are waiting to be written, or that the shard is being truncated. The caller
	// should retry later.
	ErrBackpressure = errors.New("too much data is waiting to be written")
	// ErrClosed means that the store is closing.
	ErrClosed = errors.New("store is closed")
	// ErrOffsetOutOfRange means that the offset is below the log start or above the log end.
	ErrOffsetOutOfRange = errors.New("offset out of range")
	// ErrNeedsLoad means that the read would have to wait for the disk. Call ReadBlocking on a worker goroutine instead.
	ErrNeedsLoad = ondisk.ErrNeedsLoad
	// ErrCorrupt means that stored bytes failed verification. The wrapping error names the segment and the position.
	ErrCorrupt = ondisk.ErrCorrupt
	// ErrDamagedAppend means that an append was stored, but it or an earlier one was found damaged before it was acknowledged.
	ErrDamagedAppend = errors.New("unacknowledged records were damaged on the leader's disk")
	// ErrNoCopy means that no donor has offered any of the damaged records.
	ErrNoCopy = errors.New("no intact copy was found")
	// ErrUnreadableCopy means that no donor has offered the damaged records, and that some copy of them cannot be read.
	ErrUnreadableCopy = errors.New("a copy cannot be read, and no other is intact")
	// ErrStaleCopy means that a donor has the damaged records, and has been asked to compact them first.
	ErrStaleCopy = errors.New("a replica that has the records must first compact its log as far as this one")
	// ErrUnfitCopy means that a donor has the damaged records, but they do not fit into this log.
	ErrUnfitCopy = errors.New("a replica has the records, but this log can get them only by being copied again")
	// ErrUncommittedDamage means that a part of the damage has no copy and is not committed, so the rest is not repaired yet.
	ErrUncommittedDamage = errors.New("some of the damaged records are not committed, and no replica has them")
	// ErrClock means that the clock differs too much from the time of the newest append; see Options.CheckClock.
	ErrClock = errors.New("the clock is far off the newest records")
	// ErrNotEmpty means that the data directory holds files of something else.
	ErrNotEmpty = errors.New("directory is not empty")
)

// These errors indicate a fault in the index store rather than in the segment data.
var (
	errBadLanding = errors.New("index entry does not point to an append or block")
	errThinIndex  = errors.New("index entries are missing")
)

var errUnknownOutcome = fmt.Errorf("%w: transactions at this offset may have ended in records that are damaged, or not replayed yet",
	ErrCorrupt)

// errLogChanged ends work on a segment that was truncated, replaced or removed meanwhile.
var errLogChanged = errors.New("the log has changed")

// indexWrong reports whether err calls for rebuilding a segment's index. An unreadable segment does not.
func indexWrong(err error) bool {
	return (errors.Is(err, errBadLanding) || errors.Is(err, errThinIndex)) && !errors.Is(err, ErrStorage)
}

func isNeedsLoad(err error) bool { return errors.Is(err, ErrNeedsLoad) }
