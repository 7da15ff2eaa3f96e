package engine

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"millrace/engine/epochs"
	"millrace/engine/logstate"
	"millrace/engine/marks"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/producers"
	"millrace/engine/txnindex"
)

// replay derives a shard's transactions, producers, epochs and timestamps from its log again, while that is read and written, and
// compares them with those in use.
type replay struct {
	shard       *Shard
	truncations int64 // the shard's count of truncations when the replay began
	next        int64 // the offset after the last extent

	transactions txnindex.Replay
	producers    producers.Replay // only those that the shard tracks
	epochs       epochs.List
	timestamps   map[*segment]timestampAt // the largest timestamp found in a segment, if it exceeds the one in use
	undated      marks.Undated
	unread       []marks.Span

	// A snapshot of the state in use, taken when the log end offset was end. It says nothing of the offsets below cleaned.
	end, cleaned int64
	aborted      map[int64][]model.Aborted // by producer, in order
	open         map[int64]int64           // first offsets by producer
	tracked      map[int64]bool            // the ids of the producers that have batches
	compacted    bool

	wrong string // describes the first difference between the log and the state in use; empty if there is none
}

// timestampAt is a timestamp, and the base offset of the first append that has it.
type timestampAt struct{ timestamp, base int64 }

// newReplay takes a snapshot of the state in use, and returns a replay that has read nothing yet. It blocks.
func (sh *Shard) newReplay() (*replay, error) {
	r := &replay{
		shard:       sh,
		truncations: sh.truncations.Load(),
		timestamps:  map[*segment]timestampAt{},
		aborted:     map[int64][]model.Aborted{},
		tracked:     map[int64]bool{},
		compacted:   sh.patchProgress().Compacted,
	}
	sh.visitProducers(func(p producers.Recent) { r.tracked[p.ID] = true })

	sh.mu.Lock()
	r.end = sh.next
	r.open = sh.transactions.FirstOffsets()
	sh.mu.Unlock()

	aborted, err := sh.transactions.AllAborted(math.MaxInt64)
	for _, a := range aborted {
		r.aborted[a.ProducerID] = append(r.aborted[a.ProducerID], a)
	}
	r.cleaned = sh.Cleaned()
	return r, err
}

// advance replays the log up to an offset, or as far as it is published. After each extent it asks pause whether to go on.
// It returns errLogChanged if pause says no, or if a truncation or compaction has invalidated the replay.
func (r *replay) advance(open segmentOpener, upTo int64, pause func() bool) error {
	sh := r.shard
	resumed := r.next
	going := true
	err := sh.scanBy(open, resumed, func(s *segment, e *ondisk.Extent, stored []byte) bool {
		if e.End > r.next {
			r.take(s, e, stored)
		}
		going = pause()
		return going && r.next < upTo
	})
	if err != nil {
		return err
	}

	if !going || sh.truncations.Load() != r.truncations {
		return errLogChanged
	}
	overtakenByCompaction := resumed > 0 && sh.Cleaned() > max(resumed, r.cleaned)
	if overtakenByCompaction {
		return errLogChanged
	}
	return nil
}

// take replays one extent, or records it as unread. On reaching the snapshot's end, it checks that the snapshot has every transaction
// that is open there.
func (r *replay) take(s *segment, e *ondisk.Extent, stored []byte) {
	stored = replayable(e, stored)
	if stored == nil {
		unknownFrom := r.transactions.Skip(e.Base, e.End)
		r.unread = marks.WithSpan(r.unread, unknownFrom, e.Base, e.End)
	} else {
		r.apply(s, &e.Header, stored)
	}
	r.next = e.End

	// A compacted log is not checked, because a repair can leave it with records whose marker is gone.
	if r.next != r.end || r.compacted {
		return
	}
	for _, x := range r.transactions.AllOpen() {
		if _, known := r.open[x.ProducerID]; !known {
			r.differ("the transaction from offset %d is open", x.First)
		}
	}
}

// apply adds an append of the segment s to each kind of replayed state. It first compares a marker with the snapshot, if that covers
// its offset.
func (r *replay) apply(s *segment, h *model.AppendHeader, stored []byte) {
	if h.Kind == model.KindControl && r.cleaned <= h.BaseOffset && h.BaseOffset < r.end {
		r.compareOutcome(h, stored)
	}

	r.transactions.Apply(h, stored)
	r.undated.Note(logstate.Append{Header: h})
	if h.Kind != model.KindControl && r.tracked[h.ProducerID] {
		r.producers.Apply(h)
	}
	if h.Kind != model.KindEmpty {
		r.epochs = r.epochs.Assign(h.LeaderEpoch, h.BaseOffset)
	}

	largest, found := r.timestamps[s]
	largestSoFar := !found || h.MaxTimestamp > largest.timestamp
	if h.MaxTimestamp > s.maxTimestamp.Load() && largestSoFar {
		r.timestamps[s] = timestampAt{timestamp: h.MaxTimestamp, base: h.BaseOffset}
	}
}

// compareOutcome checks what the state in use says of the transaction that a marker ends. A mismatch is noted in r.wrong.
func (r *replay) compareOutcome(h *model.AppendHeader, stored []byte) {
	m, err := model.ParseMarker(stored)
	if err != nil {
		return
	}

	// By the state in use, no transaction of the producer may continue past the marker.
	at := h.BaseOffset
	list := r.aborted[h.ProducerID]
	i, _ := slices.BinarySearchFunc(list, at, func(a model.Aborted, at int64) int { return cmp.Compare(a.Last, at) })
	aborted := i < len(list) && list[i].First < at
	began, open := r.open[h.ProducerID]
	stillOpen := open && began < at
	abortedLater := aborted && list[i].Last != at
	if stillOpen || abortedLater {
		r.differ("a transaction has ended at offset %d", at)
		return
	}

	// After a commit none of the transaction's records may be listed as aborted, and after an abort all must be.
	first, hasRecords := r.transactions.FirstOf(h.ProducerID)
	if !hasRecords {
		return
	}
	if m.Commit {
		partlyAborted := i > 0 && list[i-1].Last > first
		if aborted || partlyAborted {
			r.differ("the transaction at offsets %d to %d was committed", first, at)
		}
		return
	}
	beginsTooLate := aborted && list[i].First > first && first >= r.cleaned
	if !aborted || beginsTooLate {
		r.differ("the transaction at offsets %d to %d was aborted", first, at)
	}
}

// differ notes a difference between the log and the state in use. Only the first is kept.
func (r *replay) differ(format string, args ...any) {
	if r.wrong == "" {
		r.wrong = fmt.Sprintf(format, args...)
	}
}

// correctLocked adds what the shard lacks of the epochs, producers and timestamps. These only grow with the log, so the replay need
// not have reached its end.
func (r *replay) correctLocked() {
	sh := r.shard
	history := sh.epochsLocked()
	for _, e := range r.epochs.TruncateStart(sh.logStart.Load()) {
		if e.Start < r.next && history.At(e.Start) < e.Epoch {
			r.differ("leader epoch %d begins at offset %d", e.Epoch, e.Start)
			history.List = history.Insert(e)
			sh.leaderEpoch.Store(max(sh.leaderEpoch.Load(), e.Epoch))
		}
	}

	sh.producers.CatchUp(&r.producers, func(id, last int64) { r.differ("producer %d has written up to offset %d", id, last) })
	sh.undated.Include(&r.undated)
	for s, at := range r.timestamps {
		s.noteTimestamp(at.timestamp, at.base)
		// This makes the next checkpoint store the segment's entry again.
		s.recorded.Store(false)
	}
}

// install replays the rest of the log, and replaces the shard's transactions. Appends get ErrBackpressure meanwhile.
func (r *replay) install() error {
	sh := r.shard
	sh.maintain.Lock()
	defer sh.maintain.Unlock()
	if err := sh.beginExclusive(); err != nil {
		return err
	}
	defer sh.endExclusive()

	if err := r.advance((*segment).withFile, math.MaxInt64, func() bool { return true }); err != nil {
		return err
	}

	sh.mu.Lock()
	r.correctLocked()
	sh.transactions.Replace(&r.transactions, sh.highWatermark.Load())
	sh.transactions.Trim(sh.Cleaned())
	sh.replayMark.Set(r.unread)
	sh.replayMark.Trim(sh.logStart.Load())
	// The last checkpoint has the old state, so a deletion of records must not rely on it.
	sh.checkpoint.last.Store(nil)
	sh.mu.Unlock()

	sh.notify()
	return nil
}
