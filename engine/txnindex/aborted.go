package txnindex

import (
	"math"

	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// Completed transactions are ordered by marker offset. To find those that began inside its range, a reader must search past the
// range, up to the end of the last transaction that was open there. Inside a long transaction, every read would thus scan all
// transactions that completed in the meantime. To avoid that, the first read records a summary of each block in which it found
// nothing, and later reads use the summary to skip the block.

// blockSummary describes a block of completed transactions, in memory or in the archive. It is valid until the log is
// truncated.
type blockSummary struct {
	end          int64 // the offset after the last marker
	stableAfter  int64 // the last stable offset after the block's last transaction
	firstAborted int64 // the lowest first offset of an aborted transaction in the block
}

func summarize(block []transaction) blockSummary {
	last := block[len(block)-1]
	s := blockSummary{end: last.marker + 1, stableAfter: last.stableAfter, firstAborted: math.MaxInt64}
	for _, x := range block {
		if x.aborted {
			s.firstAborted = min(s.firstAborted, x.first)
		}
	}
	return s
}

// abortedQuery collects the aborted transactions that overlap a range of offsets.
type abortedQuery struct {
	found []model.Aborted
	next  int64 // transactions with markers below this offset have been processed
	upTo  int64
	room  int  // how many more transactions may end in the range; at 0, upTo is lowered instead
	done  bool // no later transaction begins in the range
}

// take processes a list of transactions that is ordered by marker offset.
func (q *abortedQuery) take(list []transaction) {
	for _, x := range list[fromMarker(list, q.next):] {
		if q.done {
			return
		}

		if q.room == 0 {
			q.upTo = min(q.upTo, x.marker)
		} else if x.marker < q.upTo {
			q.room--
		}
		if x.aborted && x.first < q.upTo {
			q.found = append(q.found, model.Aborted{ProducerID: x.producer, First: x.first, Last: x.marker})
		}

		q.next = x.marker + 1
		q.done = x.stableAfter >= q.upTo
	}
}

// AllAborted returns the aborted transactions that begin below upTo. It blocks.
func (l *Index) AllAborted(upTo int64) ([]model.Aborted, error) {
	list, _, err := l.Aborted(nil, 0, upTo, math.MaxInt32, true /* block */)
	return list, err
}

// Aborted appends to dst the aborted transactions that overlap the offsets [from, upTo), in marker order. It also returns upTo, which
// it lowers if more than most transactions end in the range. Unless it may block, it returns ErrNeedsLoad rather than read the archive.
func (l *Index) Aborted(dst []model.Aborted, from, upTo int64, most int, block bool) ([]model.Aborted, int64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !block && l.archive.holdsFrom(from) {
		return dst, upTo, ondisk.ErrNeedsLoad
	}

	for {
		q := abortedQuery{found: dst, next: from, upTo: upTo, room: most}
		before := l.archive
		err := l.searchEndedLocked(&q)
		if l.archive != before {
			continue // The archive changed while mu was released, so neither the result nor the error counts.
		}
		if err != nil {
			return dst, upTo, err
		}

		// These transactions have a marker that the high watermark has not passed yet.
		q.take(l.ending)
		return q.found, q.upTo, nil
	}
}

// searchEndedLocked feeds the completed transactions to q, block by block. It releases mu while reading the archive, and stops
// if the archive changed in the meantime. It skips the blocks whose summaries rule out a match, and records a summary for a whole block
// in which it finds nothing.
func (l *Index) searchEndedLocked(q *abortedQuery) (err error) {
	archive := l.archive
	from := q.next
	size := l.blockSize

	var block []transaction
	for !q.done {
		if s, known := l.summaries[q.next]; known && s.firstAborted >= q.upTo {
			q.next = s.end
			q.done = s.stableAfter >= q.upTo
			continue
		}

		start := q.next
		foundBefore := len(q.found)
		if archive.holdsFrom(start) { // archived blocks come first, so block never aliases l.ended here
			l.mu.Unlock()
			block, err = l.readArchive(block[:0], archive, start, 1 /* blocks */)
			l.mu.Lock()
			if err != nil || l.archive != archive {
				return err
			}
			q.next = max(start, archive.start)
		} else if i := fromMarker(l.ended, start); i < len(l.ended) {
			blockEnd := i - i%size + size // These are the block boundaries that a checkpoint will use.
			block = l.ended[i:min(blockEnd, len(l.ended))]
		} else {
			return nil
		}
		q.take(block)

		// A query may begin in the middle of its first block, where no later one would look for a summary.
		wholeBlock := start > from && len(block) == size
		if wholeBlock && len(q.found) == foundBefore && !q.done {
			if l.summaries == nil {
				l.summaries = map[int64]blockSummary{}
			}
			l.summaries[start] = summarize(block)
		}
	}
	return nil
}
