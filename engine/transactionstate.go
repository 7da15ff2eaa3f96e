package engine

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"millrace/engine/indexstore"
	"millrace/engine/logstate"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// keyTransaction is the key prefix of transactions in the index store. For a completed transaction, the shard id is followed by
// the marker's offset (u64). The key without an offset holds the open and ending transactions and the bounds of the archive.
const keyTransaction = 't'

// transactionLog is the logstate.State that keeps a transactionTable in step with the log. Its checkpoints include pending appends,
// which recovery undoes in cut.
type transactionLog struct {
	// stable is an upper bound on the last stable offset. It is lowered before the high watermark can pass a new transaction.
	stable atomic.Int64

	// mu lets readers access the table without Shard.mu, which is held while records are encoded. Changes need both locks.
	mu sync.Mutex
	transactionTable
	archive archive

	store     *indexstore.Store
	shard     model.ShardID
	blockSize int

	changed bool    // since the last checkpoint
	saved   int     // at least ended[:saved] is in the index store
	deleted []int64 // marker offsets of the transactions to delete from the index store

	staleBlocks bool // the index store has blocks outside the archive
	cutting     bool // a truncation is prepared, so nothing is archived
}

// Init names the index store that has the shard's archive, and the number of transactions in a block of it. Reset must follow.
func (l *transactionLog) Init(store *indexstore.Store, shard model.ShardID, blockSize int) {
	l.store = store
	l.shard = shard
	l.blockSize = blockSize
}

// Reset makes the index that of an empty log.
func (l *transactionLog) Reset() {
	l.change(func() {
		l.transactionTable = transactionTable{}
		l.archive = archive{cuts: l.archive.cuts + 1}
	})

	l.changed = false
	l.saved = 0
	l.deleted = nil
	l.staleBlocks = false
	l.cutting = false
}

// StableBound returns an upper bound on the last stable offset, or math.MaxInt64 if no transaction holds that back. It needs no lock.
func (l *transactionLog) StableBound() int64 { return l.stable.Load() }

// Lookup is OpenOf for a caller that does not hold the shard's lock.
func (l *transactionLog) Lookup(producer int64) (_ openTxn, open bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.OpenOf(producer)
}

// Skip is Replay.Skip for recovery.
func (l *transactionLog) Skip(base, end int64) (unknownFrom int64) {
	l.change(func() { unknownFrom = l.skip(base, end) })
	return unknownFrom
}

func (l *transactionLog) change(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
	l.changed = true
	l.stable.Store(l.firstUnstable())
}

func (l *transactionLog) Note(a logstate.Append) {
	if a.Header.Flags&model.FlagTransactional != 0 {
		l.change(func() { l.apply(a.Header, a.Stored) })
	}
}

// SetHighWatermark releases the transactions whose markers are below high.
func (l *transactionLog) SetHighWatermark(high int64) {
	if len(l.ending) > 0 && l.ending[0].marker < high {
		l.change(func() { l.settle(high) })
	}
}

func (*transactionLog) Confirm(int64) {}

func (l *transactionLog) Undo(end int64) { l.takeBack(end, nil) }

func (l *transactionLog) takeBack(end int64, reopened []transaction) {
	if len(l.open)+len(l.ending)+len(l.ended) == 0 && l.forgottenEnd <= end {
		return
	}
	l.change(func() {
		l.delete(l.rewind(end))
		l.saved = min(l.saved, len(l.ended))
		for _, x := range reopened {
			l.reopen(x)
		}
	})
}

func (l *transactionLog) delete(list []transaction) {
	for _, x := range list {
		l.deleted = append(l.deleted, x.marker)
	}
}

// Replace takes the result of a replay of the whole log. The next checkpoint replaces what the index store has.
func (l *transactionLog) Replace(r *txnReplay) {
	l.change(func() {
		l.delete(l.ended)
		l.transactionTable, l.archive = r.transactionTable, archive{cuts: l.archive.cuts + 1}
		l.saved, l.staleBlocks = 0, true
	})
}

// Cut replays the log only if the truncation removes markers below the high watermark, as after an unclean election.
func (l *transactionLog) Cut(c *logstate.Cut) func() {
	l.cutting = true
	if err := l.unarchive(c.End, c.Unlocked); err != nil {
		c.Err, l.cutting = err, false
		return nil
	}
	var replayed txnReplay
	if c.End < l.forgottenEnd {
		from := l.ReplayStart(c.End)
		for i, s := range c.Segments {
			if i == len(c.Segments)-1 || s.End > from {
				s.Replay(func(h model.AppendHeader, stored []byte) {
					replayed.TrackOpen(&h, stored)
				})
			}
		}
	}
	return func() {
		l.takeBack(c.End, replayed.open)
		l.cutting = false
	}
}

// Trim forgets the transactions that ended below start, because their records were deleted or compacted away.
func (l *transactionLog) Trim(start int64) {
	l.trimArchive(start)
	if n := fromMarker(l.ended, start); n > 0 {
		l.change(func() {
			l.delete(l.ended[:n])
			l.forgottenEnd = max(l.forgottenEnd, l.ended[n-1].marker+1)
			l.ended, l.saved = slices.Clone(l.ended[n:]), max(l.saved-n, 0)
		})
	}
}

func (l *transactionLog) Checkpoint(c *logstate.Checkpoint) func() {
	if !l.changed {
		return nil
	}
	for _, marker := range l.deleted {
		c.Entries = append(c.Entries, indexstore.StateEntry{Key: markerKey(marker)})
	}
	after, moved := l.archiveOldest(c)
	for _, x := range l.ended[max(l.saved, moved):] {
		c.Entries = append(c.Entries, indexstore.StateEntry{Key: markerKey(x.marker), Value: x.append([]byte{ondisk.ValueVersion})})
	}
	head := []byte{ondisk.ValueVersion}
	for _, offset := range [...]int64{l.forgottenEnd, after.start, after.end} {
		head = binary.BigEndian.AppendUint64(head, uint64(offset))
	}
	for _, x := range slices.Concat(l.open, l.ending) {
		head = x.append(head)
	}
	c.Entries = append(c.Entries, indexstore.StateEntry{Value: head})
	deleted, staleBlocks := l.deleted, l.staleBlocks || moved > 0
	l.changed, l.saved, l.deleted, l.staleBlocks = false, len(l.ended), nil, false
	retry := func() {
		l.changed, l.saved, l.deleted, l.staleBlocks = true, 0, append(l.deleted, deleted...), l.staleBlocks || staleBlocks
	}
	if moved > 0 {
		c.Committed = func() {
			if !l.archived(after) {
				retry()
			}
		}
	}
	return retry
}

// Load relies on the order of the keys, which is that of the markers.
func (l *transactionLog) Load(c *logstate.Checkpoint) (err error) {
	if len(c.Entries) == 0 {
		return nil
	}
	l.change(func() {
		for _, e := range c.Entries {
			if err = l.loadEntry(e); err != nil {
				return
			}
		}
	})
	l.changed, l.saved = false, len(l.ended)
	return err
}

func (l *transactionLog) loadEntry(e indexstore.StateEntry) error {
	const headSize = 1 + 3*8
	isHead := len(e.Key) == 0 && len(e.Value) >= headSize && (len(e.Value)-headSize)%transactionSize == 0
	if !isHead && (len(e.Key) != 8 || len(e.Value) != 1+transactionSize) || e.Value[0] != ondisk.ValueVersion {
		return fmt.Errorf("transaction: %w", ErrCorrupt)
	}
	if !isHead {
		l.ended = append(l.ended, parseTransaction(e.Value[1:]))
		return nil
	}
	for i, offset := range [...]*int64{&l.forgottenEnd, &l.archive.start, &l.archive.end} {
		*offset = int64(binary.BigEndian.Uint64(e.Value[1+8*i:]))
	}
	for b := range slices.Chunk(e.Value[headSize:], transactionSize) {
		if x := parseTransaction(b); x.marker == 0 {
			l.reopen(x)
		} else {
			l.ending = append(l.ending, x)
		}
	}
	return nil
}

func (l *transactionLog) Inspect() (lines []string) {
	aborted, err := l.AllAborted(math.MaxInt64)
	if err != nil {
		lines = append(lines, err.Error())
	}
	for _, a := range aborted {
		lines = append(lines, fmt.Sprintf("producer %d: aborted at offsets %d-%d", a.ProducerID, a.First, a.Last))
	}
	for _, x := range l.open {
		lines = append(lines, fmt.Sprintf("producer %d epoch %d: open from offset %d", x.producer, x.epoch, x.first))
	}
	return lines
}

const transactionSize = 4*8 + 2 + 1

// startedOfAborted stands for the start time of an aborted transaction, which is not stored. It matches no decision, so the
// transaction is aborted again if a truncation removes its marker.
const startedOfAborted = -2

// append encodes a transaction. An open one has its start time in the place of stableAfter.
func (x transaction) append(dst []byte) []byte {
	fourth := x.stableAfter
	if x.marker == 0 {
		fourth = x.started
	}
	for _, n := range [...]int64{x.producer, x.first, x.marker, fourth} {
		dst = binary.BigEndian.AppendUint64(dst, uint64(n))
	}
	return append(binary.BigEndian.AppendUint16(dst, uint16(x.epoch)), ondisk.BoolByte(x.aborted))
}

func parseTransaction(b []byte) transaction {
	number := func(i int) int64 { return int64(binary.BigEndian.Uint64(b[8*i:])) }
	x := transaction{producer: number(0), first: number(1), marker: number(2), stableAfter: number(3),
		epoch: int16(binary.BigEndian.Uint16(b[32:])), aborted: b[34] != 0}
	if x.marker == 0 {
		x.started, x.stableAfter = number(3), 0
	} else if x.aborted {
		x.started = startedOfAborted
	}
	return x
}
