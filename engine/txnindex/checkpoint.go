package txnindex

import (
	"encoding/binary"
	"fmt"
	"slices"

	"millrace/engine/indexstore"
	"millrace/engine/logstate"
	"millrace/engine/ondisk"
)

// Key is the key prefix of transactions in the index store. For a completed transaction, the shard id is followed by
// the marker's offset (u64). The key without an offset holds the open and ending transactions and the bounds of the archive.
const Key = 't'

// Checkpoint implements logstate.State.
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
func (l *Index) Load(c *logstate.Checkpoint) (err error) {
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

func (l *Index) loadEntry(e indexstore.StateEntry) error {
	const headSize = 1 + 3*8
	isHead := len(e.Key) == 0 && len(e.Value) >= headSize && (len(e.Value)-headSize)%transactionSize == 0
	if !isHead && (len(e.Key) != 8 || len(e.Value) != 1+transactionSize) || e.Value[0] != ondisk.ValueVersion {
		return fmt.Errorf("transaction: %w", ondisk.ErrCorrupt)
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
