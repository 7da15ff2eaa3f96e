package engine

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"millrace/engine/epochs"
	"millrace/engine/logstate"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/producers"
	"millrace/engine/txnindex"
)

// replay derives a shard's transactions, producers, epochs and timestamps from its log again, while that is read and written, and
// compares them with those in use.
type replay struct {
	shard       *Shard
	truncations int64
	next        int64 // the offset after the last extent

	transactions txnindex.Replay
	producers    producers.Replay // only those that the shard tracks
	epochs       epochs.List
	timestamps   map[*segment]timestampAt // of the segments that know of none as large
	undated      undatedRange
	unread       []unreadSpan

	// The state in use when the log ended at end. It says nothing of the offsets below cleaned.
	end, cleaned int64
	aborted      map[int64][]model.Aborted // by producer, in order
	open         map[int64]int64           // first offsets by producer
	tracked      map[int64]bool            // the producers
	compacted    bool

	wrong string // the first difference
}

type timestampAt struct{ timestamp, base int64 }

// newReplay blocks.
func (sh *Shard) newReplay() (*replay, error) {
	r := &replay{shard: sh, truncations: sh.compaction.truncations.Load(), timestamps: map[*segment]timestampAt{},
		aborted: map[int64][]model.Aborted{}, tracked: map[int64]bool{}, compacted: sh.patchProgress().Compacted}
	sh.visitProducers(func(p producers.Recent) { r.tracked[p.ID] = true })
	sh.mu.Lock()
	r.end, r.open = sh.next, sh.transactions.FirstOffsets()
	sh.mu.Unlock()
	aborted, err := sh.transactions.AllAborted(math.MaxInt64)
	for _, a := range aborted {
		r.aborted[a.ProducerID] = append(r.aborted[a.ProducerID], a)
	}
	r.cleaned = sh.Cleaned()
	return r, err
}

// advance replays the log up to an offset, or as far as it is published. After each extent it asks pause whether to go on.
func (r *replay) advance(open segmentOpener, upTo int64, pause func() bool) error {
	sh, resumed, going := r.shard, r.next, true
	err := sh.scanBy(open, resumed, func(s *segment, e *ondisk.Extent, stored []byte) bool {
		if e.End > r.next {
			r.take(s, e, stored)
		}
		going = pause()
		return going && r.next < upTo
	})
	if err == nil && (!going || sh.compaction.truncations.Load() != r.truncations || resumed > 0 && sh.Cleaned() > max(resumed, r.cleaned)) {
		err = errLogChanged
	}
	return err
}

func (r *replay) take(s *segment, e *ondisk.Extent, stored []byte) {
	if stored = replayable(e, stored); stored == nil {
		unknownFrom := r.transactions.Skip(e.Base, e.End)
		r.unread = withUnread(r.unread, unknownFrom, e.Base, e.End)
	} else {
		r.apply(s, &e.Header, stored)
	}
	if r.next = e.End; r.next != r.end || r.compacted { // A repair can leave a compacted log with records whose marker is gone.
		return
	}
	for _, x := range r.transactions.AllOpen() {
		if _, known := r.open[x.ProducerID]; !known {
			r.differ("the transaction from offset %d is open", x.First)
		}
	}
}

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
	if known, ok := r.timestamps[s]; h.MaxTimestamp > s.maxTimestamp.Load() && (!ok || h.MaxTimestamp > known.timestamp) {
		r.timestamps[s] = timestampAt{h.MaxTimestamp, h.BaseOffset}
	}
}

// compareOutcome checks what the state in use says of the transaction that a marker ends.
func (r *replay) compareOutcome(h *model.AppendHeader, stored []byte) {
	at, list := h.BaseOffset, r.aborted[h.ProducerID]
	m, err := model.ParseMarker(stored)
	if err != nil {
		return
	}
	i, _ := slices.BinarySearchFunc(list, at, func(a model.Aborted, at int64) int { return cmp.Compare(a.Last, at) })
	aborted := i < len(list) && list[i].First < at
	began, open := r.open[h.ProducerID]
	first, hasRecords := r.transactions.FirstOf(h.ProducerID)
	switch {
	case open && began < at, aborted && list[i].Last != at:
		r.differ("a transaction has ended at offset %d", at)
	case hasRecords && m.Commit && (aborted || (i > 0 && list[i-1].Last > first)):
		r.differ("the transaction at offsets %d to %d was committed", first, at)
	case hasRecords && !m.Commit && (!aborted || list[i].First > first && first >= r.cleaned):
		r.differ("the transaction at offsets %d to %d was aborted", first, at)
	}
}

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
		}
	}
	sh.producers.CatchUp(&r.producers, func(id, last int64) { r.differ("producer %d has written up to offset %d", id, last) })
	sh.undated.add(r.undated.from.Load(), r.undated.end.Load())
	for s, at := range r.timestamps {
		s.noteTimestamp(at.timestamp, at.base)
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
	sh.transactions.Replace(&r.transactions)
	sh.transactions.SetHighWatermark(sh.highWatermark.Load())
	sh.transactions.Trim(sh.Cleaned())
	sh.replayMark.set(r.unread)
	sh.replayMark.Trim(sh.logStart.Load())
	sh.checkpoint.last.Store(nil)
	sh.mu.Unlock()
	sh.notify()
	return nil
}
