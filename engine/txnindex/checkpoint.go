package txnindex

import (
	"encoding/binary"
	"fmt"
	"slices"

	"millrace/engine/indexstore"
	"millrace/engine/logstate"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// Key is the key prefix of transactions in the index store. For a completed transaction, the shard id is followed by
// the marker's offset (u64). The key without an offset holds the open and ending transactions and the bounds of the archive.
const Key = 't'

// Checkpoint adds the changes since the last one to c: deletions, newly completed transactions, and a head entry with the open and
// ending ones. The oldest completed ones go into archive blocks, and leave memory once c is committed. The returned function marks
// everything as unsaved again, for a checkpoint that is not committed.
func (l *Index) Checkpoint(c *logstate.Checkpoint) func() {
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
	head = binary.BigEndian.AppendUint64(head, uint64(l.forgottenEnd))
	head = binary.BigEndian.AppendUint64(head, uint64(after.start))
	head = binary.BigEndian.AppendUint64(head, uint64(after.end))
	for _, x := range slices.Concat(l.open, l.ending) {
		head = x.append(head)
	}
	c.Entries = append(c.Entries, indexstore.StateEntry{Value: head})

	deleted := l.deleted
	staleBlocks := l.staleBlocks || moved > 0
	l.changed = false
	l.saved = len(l.ended)
	l.deleted = nil
	l.staleBlocks = false

	retry := func() {
		l.changed = true
		l.saved = 0
		l.deleted = append(l.deleted, deleted...)
		l.staleBlocks = l.staleBlocks || staleBlocks
	}
	if moved > 0 {
		c.Committed = func() {
			valid := l.archived(after)
			if !valid {
				retry()
			}
		}
	}
	return retry
}

// Load restores the transactions from a checkpoint's entries, apart from the archived ones, which stay in the index store. It relies on
// the order of the keys, which is that of the markers.
func (l *Index) Load(c *logstate.Checkpoint) (err error) {
	if len(c.Entries) == 0 {
		return nil
	}

	l.change(func() {
		for _, e := range c.Entries {
			err = l.loadEntry(e)
			if err != nil {
				return
			}
		}
	})
	l.changed = false
	l.saved = len(l.ended)
	return err
}

// loadEntry loads one completed transaction, or the head: the entry whose key has no offset.
func (l *Index) loadEntry(e indexstore.StateEntry) error {
	const headSize = 1 + 3*8
	isHead := len(e.Key) == 0 && len(e.Value) >= headSize && (len(e.Value)-headSize)%transactionSize == 0
	isCompleted := len(e.Key) == 8 && len(e.Value) == 1+transactionSize
	wellFormed := isHead || isCompleted
	if !wellFormed || e.Value[0] != ondisk.ValueVersion {
		return fmt.Errorf("transaction: %w", ondisk.ErrCorrupt)
	}

	if isCompleted {
		l.ended = append(l.ended, parseTransaction(e.Value[1:]))
		return nil
	}

	l.forgottenEnd = int64(binary.BigEndian.Uint64(e.Value[1:]))
	l.archive.start = int64(binary.BigEndian.Uint64(e.Value[9:]))
	l.archive.end = int64(binary.BigEndian.Uint64(e.Value[17:]))
	// A transaction without a marker is open. The others were waiting for the high watermark to pass theirs.
	for b := range slices.Chunk(e.Value[headSize:], transactionSize) {
		if x := parseTransaction(b); x.marker == 0 {
			l.reopen(x)
		} else {
			l.ending = append(l.ending, x)
		}
	}
	return nil
}

const transactionSize = 4*8 + 2 + 1

// append encodes a transaction. An open one has its start time in the place of stableAfter.
func (x transaction) append(dst []byte) []byte {
	stableOrStarted := x.stableAfter
	if x.marker == 0 {
		stableOrStarted = x.started
	}

	dst = binary.BigEndian.AppendUint64(dst, uint64(x.producer))
	dst = binary.BigEndian.AppendUint64(dst, uint64(x.first))
	dst = binary.BigEndian.AppendUint64(dst, uint64(x.marker))
	dst = binary.BigEndian.AppendUint64(dst, uint64(stableOrStarted))
	dst = binary.BigEndian.AppendUint16(dst, uint16(x.epoch))
	return append(dst, ondisk.BoolByte(x.aborted))
}

// parseTransaction decodes the transactionSize bytes that transaction.append has written.
func parseTransaction(b []byte) transaction {
	x := transaction{
		producer:    int64(binary.BigEndian.Uint64(b)),
		first:       int64(binary.BigEndian.Uint64(b[8:])),
		marker:      int64(binary.BigEndian.Uint64(b[16:])),
		stableAfter: int64(binary.BigEndian.Uint64(b[24:])),
		epoch:       int16(binary.BigEndian.Uint16(b[32:])),
		aborted:     b[34] != 0,
	}

	if x.marker == 0 { // An open transaction has its start time in the place of stableAfter.
		x.started = x.stableAfter
		x.stableAfter = 0
	} else if x.aborted {
		x.started = model.StartedOfAborted
	}
	return x
}
