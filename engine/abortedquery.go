package engine

import (
	"math"

	"millrace/engine/model"
)

// Ended transactions are ordered by their markers, so a reader searches beyond its range for those that began inside it, up to
// the end of the last one that was open there. Inside a long transaction each read would go through all that ended meanwhile.
// The first one therefore leaves a summary of each block that gave it nothing, by which the next ones skip that block.

// abortedPerRead bounds the aborted transactions that end in the range of one read.
const abortedPerRead = 256

// blockSummary describes a block of ended transactions, in memory or in the archive. It holds until the log is cut.
type blockSummary struct {
	end          int64 // the offset after the last marker
	stableAfter  int64 // of the last transaction
	firstAborted int64 // no aborted one begins below it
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
	next  int64 // transactions with markers below it are dealt with
	upTo  int64
	room  int  // for transactions that end in the range; the one that finds none shortens it
	done  bool // no later one begins in the range
}

// take goes through a list that is ordered by marker.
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
		q.next, q.done = x.marker+1, x.stableAfter >= q.upTo
	}
}

// AppendAborted adds the aborted transactions that overlap the offsets [from, upTo) to dst, in the order of their markers. upTo must
// not be above the last stable offset. Where more than abortedPerRead end in the range, it is shortened to [from, end), which is
// not empty; a reader must not go beyond. Without block it may fail with ErrNeedsLoad, and allocates only to grow dst and for the
// first summary of a block.
func (sh *Shard) AppendAborted(dst []model.Aborted, from, upTo int64, block bool) (_ []model.Aborted, end int64, err error) {
	return sh.transactions.aborted(dst, from, upTo, abortedPerRead, block)
}

// allAborted returns the aborted transactions that begin below upTo. It blocks.
func (l *transactionLog) allAborted(upTo int64) ([]model.Aborted, error) {
	list, _, err := l.aborted(nil, 0, upTo, math.MaxInt32, true)
	return list, err
}

func (l *transactionLog) aborted(dst []model.Aborted, from, upTo int64, most int, block bool) ([]model.Aborted, int64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !block && l.archive.holdsFrom(from) {
		return dst, upTo, ErrNeedsLoad
	}
	for {
		q := abortedQuery{found: dst, next: from, upTo: upTo, room: most}
		before := l.archive
		err := l.searchEndedLocked(&q)
		if l.archive != before {
			continue
		}
		if err != nil {
			return dst, upTo, err
		}
		q.take(l.ending)
		return q.found, q.upTo, nil
	}
}

// searchEndedLocked gives q the ended transactions, block by block. It releases mu while it reads the archive, and stops if that
// has changed meanwhile.
func (l *transactionLog) searchEndedLocked(q *abortedQuery) (err error) {
	archive, from, size := l.archive, q.next, l.shard.store.opts.archiveBlock
	var block []transaction
	for !q.done {
		if s, known := l.summaries[q.next]; known && s.firstAborted >= q.upTo {
			q.next, q.done = s.end, s.stableAfter >= q.upTo
			continue
		}
		start, found := q.next, len(q.found)
		if archive.holdsFrom(start) { // these blocks come first, so the buffer is never a part of ended
			l.mu.Unlock()
			block, err = l.readArchive(block[:0], archive, start, 1)
			l.mu.Lock()
			if err != nil || l.archive != archive {
				return err
			}
			q.next = max(start, archive.start)
		} else if i := fromMarker(l.ended, start); i < len(l.ended) {
			block = l.ended[i:min(i-i%size+size, len(l.ended))] // as a checkpoint will divide them
		} else {
			return nil
		}
		q.take(block)
		if len(q.found) == found && !q.done && start > from && len(block) == size {
			if l.summaries == nil {
				l.summaries = map[int64]blockSummary{}
			}
			l.summaries[start] = summarize(block)
		}
	}
	return nil
}
