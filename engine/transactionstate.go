package engine

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"millrace/engine/indexstore"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// keyTransaction is the kind of the index store keys of transactions. After the shard comes the marker's offset (u64) of an
// ended one, or nothing for the entry that holds the open and ending ones.
const keyTransaction = 't'

// transactionLog is the logState that keeps a transactionTable in step with the log. Its checkpoints include pending appends,
// which the cut of a recovery takes back.
type transactionLog struct {
	// stable bounds the last stable offset. It falls before the high watermark can pass a new transaction.
	stable atomic.Int64

	// mu lets readers at the table without Shard.mu, which is held while records are encoded. Changes need both.
	mu sync.Mutex
	transactionTable

	changed bool    // since the last checkpoint
	saved   int     // of ended, the first so many are in the index store
	deleted []int64 // markers of those that must leave it
}

func openTransactions(sh *Shard) logState {
	l := &sh.transactions
	l.change(func() { l.transactionTable, l.saved, l.deleted = transactionTable{}, 0, nil })
	l.changed = false
	return l
}

func (l *transactionLog) change(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
	l.changed = true
	l.stable.Store(l.firstUnstable())
}

func (l *transactionLog) note(a notedAppend) {
	if a.header.Flags&model.FlagTransactional != 0 {
		l.change(func() { l.apply(a.header, a.stored) })
	}
}

// highWatermark releases the transactions whose markers are below high.
func (l *transactionLog) highWatermark(high int64) {
	if len(l.ending) > 0 && l.ending[0].marker < high {
		l.change(func() { l.settle(high) })
	}
}

func (*transactionLog) place(*segment, int64, *entry, []byte) {}

func (*transactionLog) confirm(int64) {}

func (l *transactionLog) undo(end int64) { l.takeBack(end, nil) }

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

// cut reads the log only if it takes markers from below the high watermark, as after an unclean election.
func (l *transactionLog) cut(c *logCut) func() {
	var replayed transactionTable
	if c.end < l.forgottenEnd {
		from := l.replayStart(c.end)
		for _, s := range c.segments {
			if s == c.last() || s.next.Load() > from {
				c.replay(s, func(h model.AppendHeader, stored []byte) {
					replayed.apply(&h, stored)
					replayed.ending = replayed.ending[:0]
				})
			}
		}
	}
	return func() { l.takeBack(c.end, replayed.open) }
}

// trim forgets the transactions that ended below start, because their records were deleted or compacted away.
func (l *transactionLog) trim(start int64) {
	if n := fromMarker(l.ended, start); n > 0 {
		l.change(func() {
			l.delete(l.ended[:min(n, l.saved)])
			l.forgottenEnd = max(l.forgottenEnd, l.ended[n-1].marker+1)
			l.ended, l.saved = slices.Clone(l.ended[n:]), max(l.saved-n, 0)
		})
	}
}

func (l *transactionLog) checkpoint(c *stateCheckpoint) func() {
	if !l.changed {
		return nil
	}
	key := func(marker int64) []byte { return binary.BigEndian.AppendUint64(nil, uint64(marker)) }
	for _, marker := range l.deleted {
		c.entries = append(c.entries, indexstore.StateEntry{Key: key(marker)})
	}
	unsaved := int64(math.MaxInt64)
	for _, x := range l.ended[l.saved:] {
		unsaved = min(unsaved, x.marker)
		c.entries = append(c.entries, indexstore.StateEntry{Key: key(x.marker), Value: x.append([]byte{ondisk.ValueVersion})})
	}
	head := binary.BigEndian.AppendUint64([]byte{ondisk.ValueVersion}, uint64(l.forgottenEnd))
	for _, x := range slices.Concat(l.open, l.ending) {
		head = x.append(head)
	}
	c.entries = append(c.entries, indexstore.StateEntry{Value: head})
	deleted := l.deleted
	l.changed, l.saved, l.deleted = false, len(l.ended), nil
	return func() {
		l.changed, l.saved, l.deleted = true, min(l.saved, fromMarker(l.ended, unsaved)), append(l.deleted, deleted...)
	}
}

// load relies on the order of the keys, which is that of the markers.
func (l *transactionLog) load(c *stateCheckpoint) (err error) {
	if len(c.entries) == 0 {
		return nil
	}
	l.change(func() {
		for _, e := range c.entries {
			if err = l.loadEntry(e); err != nil {
				return
			}
		}
	})
	l.changed, l.saved = false, len(l.ended)
	return err
}

func (l *transactionLog) loadEntry(e indexstore.StateEntry) error {
	isHead := len(e.Key) == 0 && len(e.Value) >= 9 && (len(e.Value)-9)%transactionSize == 0
	if !isHead && (len(e.Key) != 8 || len(e.Value) != 1+transactionSize) || e.Value[0] != ondisk.ValueVersion {
		return fmt.Errorf("transaction: %w", ErrCorrupt)
	}
	if !isHead {
		l.ended = append(l.ended, parseTransaction(e.Value[1:]))
		return nil
	}
	l.forgottenEnd = int64(binary.BigEndian.Uint64(e.Value[1:]))
	for b := range slices.Chunk(e.Value[9:], transactionSize) {
		if x := parseTransaction(b); x.marker == 0 {
			l.reopen(x)
		} else {
			l.ending = append(l.ending, x)
		}
	}
	return nil
}

func (l *transactionLog) inspect() (lines []string) {
	for _, a := range l.appendAborted(nil, 0, math.MaxInt64) {
		lines = append(lines, fmt.Sprintf("producer %d: aborted at offsets %d-%d", a.ProducerID, a.First, a.Last))
	}
	for _, x := range l.open {
		lines = append(lines, fmt.Sprintf("producer %d epoch %d: open from offset %d", x.producer, x.epoch, x.first))
	}
	return lines
}

const transactionSize = 4*8 + 2 + 1

func (x transaction) append(dst []byte) []byte {
	for _, n := range [...]int64{x.producer, x.first, x.marker, x.stableAfter} {
		dst = binary.BigEndian.AppendUint64(dst, uint64(n))
	}
	return append(binary.BigEndian.AppendUint16(dst, uint16(x.epoch)), byteOf(x.aborted))
}

func parseTransaction(b []byte) transaction {
	number := func(i int) int64 { return int64(binary.BigEndian.Uint64(b[8*i:])) }
	return transaction{producer: number(0), first: number(1), marker: number(2), stableAfter: number(3),
		epoch: int16(binary.BigEndian.Uint16(b[32:])), aborted: b[34] != 0}
}

func byteOf(b bool) byte {
	if b {
		return 1
	}
	return 0
}

// AppendAborted adds the aborted transactions that overlap the offsets [from, upTo) to dst, in the order of their markers. upTo must
// not be above the last stable offset. Where more than abortedMax end in the range, it is shortened to [from, end), which is not
// empty; a reader must not go beyond. AppendAborted does not block, and allocates only to grow dst.
func (sh *Shard) AppendAborted(dst []model.Aborted, from, upTo int64) (_ []model.Aborted, end int64) {
	const abortedMax = 256
	l := &sh.transactions
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := fromMarker(l.ended, from) + abortedMax; i < len(l.ended) {
		upTo = min(upTo, l.ended[i].marker)
	}
	return l.appendAborted(dst, from, upTo), upTo
}
