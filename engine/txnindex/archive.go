package txnindex

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"millrace/engine/indexstore"
	"millrace/engine/logstate"
	"millrace/engine/ondisk"
)

// A shard keeps its newest completed transactions in memory. Checkpoints move older ones to the index store in blocks, where
// lagging readers load them.

// archive describes the completed transactions that exist only in the index store: those with markers in [start, end). The
// stored blocks may also contain others.
type archive struct {
	start, end int64
	cuts       int // counts truncations; a block that was read or written across one may be invalid
}

// holdsFrom reports whether the archive covers any marker at or above offset. With 0, it reports whether the archive is in use.
func (a archive) holdsFrom(offset int64) bool { return max(a.start, offset) < a.end }

func markerKey(marker int64) []byte { return binary.BigEndian.AppendUint64(nil, uint64(marker)) }

// errEnoughBlocks ends a scan of the archive early.
var errEnoughBlocks = errors.New("enough blocks are read")

// readArchive appends archived transactions to list, starting with the block that holds offset and reading at most the given
// number of blocks. It blocks.
func (l *Index) readArchive(list []transaction, a archive, offset int64, blocks int) (_ []transaction, err error) {
	from := max(a.start, offset)
	err = l.store.ScanState(ondisk.KeyArchive, l.shard, markerKey(from), markerKey(a.end), func(value []byte) error {
		if len(value) <= 1 || value[0] != ondisk.ValueVersion || (len(value)-1)%transactionSize != 0 {
			return ondisk.ErrCorrupt
		}
		list = slices.Grow(list, len(value)/transactionSize)
		for b := range slices.Chunk(value[1:], transactionSize) {
			list = append(list, parseTransaction(b))
		}
		if list[len(list)-1].marker < from { // The block does not match its key, and a reader would loop.
			return ondisk.ErrCorrupt
		}

		blocks--
		if blocks == 0 {
			return errEnoughBlocks
		}
		return nil
	})

	if err == nil && (len(list) == 0 || list[len(list)-1].marker+1 != a.end) {
		err = ondisk.ErrCorrupt // The last block is missing. Continuing would expose aborted records.
	}
	if err != nil && err != errEnoughBlocks {
		return nil, fmt.Errorf("%w: aborted transactions of %s from offset %d: %w", ondisk.ErrStorage, l.shard, offset, err)
	}
	return list, nil
}

// archiveOldest adds the blocks that are due for archiving to a checkpoint. It returns the resulting archive and the number of
// transactions moved into it. They stay in memory until archived is called after the commit. It also deletes the stored blocks that lie
// outside the archive, and moves nothing while a truncation is prepared.
func (l *Index) archiveOldest(c *logstate.Checkpoint) (after archive, moved int) {
	after = l.archive
	if l.staleBlocks {
		deleteBelow := indexstore.StateEntry{Kind: ondisk.KeyArchive, Key: markerKey(0), UpTo: markerKey(after.start)}
		deleteAbove := indexstore.StateEntry{Kind: ondisk.KeyArchive, Key: markerKey(after.end), UpTo: markerKey(math.MaxInt64)}
		c.Entries = append(c.Entries, deleteBelow, deleteAbove)
	}

	// At least one block's worth of the newest transactions stays in memory.
	for !l.cutting && len(l.ended)-moved >= 2*l.blockSize {
		block := l.ended[moved : moved+l.blockSize]
		value := []byte{ondisk.ValueVersion}
		for _, x := range block {
			value = x.append(value)
		}

		lastMarker := block[len(block)-1].marker
		c.Entries = append(c.Entries, indexstore.StateEntry{Kind: ondisk.KeyArchive, Key: markerKey(lastMarker), Value: value})
		after.end = lastMarker + 1
		moved += len(block)
	}

	if moved > 0 {
		// The blocks replace the entries of the single transactions.
		c.Entries = append(c.Entries, indexstore.StateEntry{Key: markerKey(0), UpTo: markerKey(after.end)})
	}
	return after, moved
}

// archived frees the transactions that a committed checkpoint moved to the archive. It returns false if a truncation has
// invalidated the move.
func (l *Index) archived(after archive) bool {
	if after.cuts != l.archive.cuts {
		return false
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	n := fromMarker(l.ended, after.end)
	l.ended = slices.Clone(l.ended[n:])
	l.saved = max(l.saved-n, 0)
	l.archive.end = after.end
	return true
}

// unarchive prepares a truncation at end. If that reaches into the archive, as a truncation far below the high watermark may,
// the whole archive is loaded back into memory until the next checkpoint. The caller holds the shard's lock, which unlocked
// releases for the read, and has set l.cutting, so that the archive does not grow meanwhile.
func (l *Index) unarchive(end int64, unlocked func(read func())) (err error) {
	l.mu.Lock()
	l.archive.cuts++
	l.mu.Unlock()

	var list []transaction
	if a := l.archive; end < a.end && a.holdsFrom(0) {
		unlocked(func() { list, err = l.readArchive(nil, a, a.start, math.MaxInt) })
		if err != nil {
			return err
		}
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	if end < l.archive.end {
		l.ended = slices.Concat(list[fromMarker(list, l.archive.start):], l.ended)
		l.saved = 0
		l.archive.end = 0
		l.changed = true
		l.staleBlocks = true
	}
	l.archive.start = min(l.archive.start, end)
	return nil
}

// trimArchive forgets the archived transactions that ended below start. The next checkpoint deletes their blocks from the index store.
func (l *Index) trimArchive(start int64) {
	if start <= l.archive.start {
		return
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	if l.archive.holdsFrom(0) {
		// A truncation below forgottenEnd has to replay the log to find the transactions that it reopens.
		l.forgottenEnd = max(l.forgottenEnd, min(start, l.archive.end))
		l.changed = true
		l.staleBlocks = true
	}
	l.archive.start = start
	maps.DeleteFunc(l.summaries, func(offset int64, _ blockSummary) bool { return offset < start })
}
