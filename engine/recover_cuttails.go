package engine

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"math"
	"slices"
	"strings"
	"sync"

	"millrace/engine/copies"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/patch"
	"millrace/engine/setaside"
)

const (
	// salvageBytes is the size from which Salvage adds no further append to its result.
	salvageBytes = 1 << 20
	// staleBytesMax is how many bytes of later appends Salvage passes, in case they are stale copies that lie before the one it seeks.
	// Without a limit, a search for a record that is lost would read all tails to their ends.
	staleBytesMax = 16 << 20
)

// cutTails are the bytes beyond the place where recovery has cut a replica's log. Recovery cannot tell a torn write from a wrong
// bit, and a log cannot go on after a gap. But if the replicas are damaged in different appends, the records that follow the
// longest log are intact in the cut tails of another.
type cutTails struct {
	cut bool // this run's recovery has cut the log
	// inLog holds the paths of the files that were segments of the log at the start, so that they can be asked for without mu.
	inLog sync.Map

	mu    sync.Mutex // held over I/O
	files []cutTail  // ordered by segment number
}

// cutTail is the end of a segment of the log, or a whole file that was set aside.
type cutTail struct {
	path string
	from int64 // position at which the tail begins
	// No intact append before position reaches offset, so that the next search need not begin again.
	position, offset int64
}

// noteCutTails remembers where a replica has bytes beyond its log end. They may stem from an earlier start. On any broker, it also
// counts the files that were set aside toward the store's total, and a garbled log toward RecoveryFindings.
func (r *shardRecovery) noteCutTails() {
	r.shard.store.setAside.AddCutFiles(r.aside...)
	evidence := r.shard.store.evidence
	if r.garbled || len(r.headless) > 0 {
		r.shard.store.findings.garbled.Add(1)
	}
	// Only a cluster member keeps track of tails, and only at its start. A move between directories runs a recovery too.
	if !evidence.Member() || !evidence.Recovering() {
		return
	}

	found := &cutTails{cut: r.cutAt >= 0 || len(r.headless) > 0}
	note := func(path string, from int64) {
		found.files = append(found.files, cutTail{path: path, from: from, position: from})
	}

	// Only the last segment that has records, and the empty ones after it, can hold bytes beyond the log end.
	for i, s := range slices.Backward(r.segments) {
		end := s.published.Load()
		//rule: a cut tail outlives the next start; off: r.sizes[s.number] > end && s.mustRoll
		if r.sizes[s.number] > end && (s.mustRoll || i < len(r.segments)-1) {
			note(s.path, end)
			found.inLog.Store(s.path, nil)
		}
		if end > ondisk.SegmentHeaderSize {
			break
		}
	}
	for _, path := range r.aside {
		note(path, ondisk.SegmentHeaderSize)
	}
	for _, path := range r.headless { // clearTraces renames them
		r.shard.store.setAside.AddCutFiles(path + setaside.CutSuffix)
		note(path+setaside.CutSuffix, ondisk.SegmentHeaderSize)
	}

	slices.SortFunc(found.files, func(a, b cutTail) int { return strings.Compare(a.path, b.path) })
	if found.cut || len(found.files) > 0 {
		r.shard.store.findings.cutTails.Store(r.shard.id, found)
	}
}

func (sh *Shard) cutTails() *cutTails {
	found, _ := sh.store.findings.cutTails.Load(sh.id)
	tails, _ := found.(*cutTails)
	return tails
}

// RecoveredShort reports whether this run's start found a sign that the replica may have lost fsynced records. A torn write gives
// the same signs, and some losses give none. It does not block.
func (sh *Shard) RecoveredShort() bool {
	tails := sh.cutTails()
	return len(sh.store.findings.journalFaults) > 0 || (tails != nil && tails.cut)
}

// HasCutTails reports whether Salvage or DiscardCutTails may find anything. It does not block.
func (sh *Shard) HasCutTails() bool { return sh.cutTails() != nil }

// needsCutTailOf reports whether the bytes beyond a segment's end may be the only intact copy of records that this replica has yet to
// fetch or repair. It does not block.
func (sh *Shard) needsCutTailOf(s *segment) bool {
	tails := sh.cutTails()
	if tails == nil {
		return false
	}
	_, has := tails.inLog.Load(s.path)
	return has && (!sh.Leads() || sh.awaitsRepair())
}

// spareCutTail is asked before the file of a segment that has left the log is deleted. If its cut tail may not go, it sets the file
// aside for DiscardCutTails and returns true. So the tail holds up neither retention nor eviction nor a repair. It blocks.
func (sh *Shard) spareCutTail(s *segment) bool {
	if !sh.needsCutTailOf(s) {
		return false
	}
	tails := sh.cutTails()
	if tails == nil {
		return false
	}

	tails.mu.Lock()
	defer tails.mu.Unlock()
	i := slices.IndexFunc(tails.files, func(f cutTail) bool { return f.path == s.path })
	if i < 0 || sh.cutTailMayGo(&tails.files[i]) {
		return false
	}

	store := sh.store
	aside := s.path + setaside.CutSuffix
	if err := store.fs.Rename(s.path, aside); err != nil {
		store.log.Warn("segment rename failed", "segment", s.path, "err", err)
		return true // The tail stays readable under its old name, until the next start removes the file.
	}
	tails.files[i].path = aside
	store.setAside.AddCutFiles(aside)
	store.log.Info("segment is kept for the records beyond its end", "segment", aside)

	if err := store.syncDir(sh.dir); err != nil {
		store.fail(err)
	}
	return true
}

// cutTailMayGo reports whether a tail was read, and has no record from the log start on. A tail whose file is gone may go too.
func (sh *Shard) cutTailMayGo(f *cutTail) bool {
	deleted := copies.Verified{LogStart: sh.logStart.Load()}
	err := sh.scanCutTail(f, func(scan *ondisk.Scanner) error {
		for scan.More() {
			e, _, err := scan.Step()
			if err != nil {
				return err
			}
			if ok, _ := copies.MayGo(e.Part(), deleted); !ok {
				return setaside.ErrOnlyCopy
			}
		}
		return nil
	})
	return err == nil || errors.Is(err, fs.ErrNotExist)
}

// forgetCutTail gives up the tail in a file, if it has one.
func (sh *Shard) forgetCutTail(path string) {
	if tails := sh.cutTails(); tails != nil {
		tails.mu.Lock()
		defer tails.mu.Unlock()
		tails.files = slices.DeleteFunc(tails.files, func(f cutTail) bool { return f.path == path })
		tails.inLog.Delete(path)
	}
}

func (sh *Shard) awaitsRepair() bool {
	return slices.ContainsFunc(sh.Damage(), func(d Damage) bool { return d.State != DamageLost })
}

// Salvaged is a run of intact appends for AppendStored.
type Salvaged struct {
	Stored    []byte
	End       int64 // the offset after them
	LastEpoch int32
}

// Salvage searches the cut tails for appends that continue another log of this partition, which ends at the offset end with a
// record of lastEpoch, or is empty if that is -1. Two logs that have the same epoch at an offset are equal up to there, so the
// appends must begin in that epoch or follow a record of it. What cannot be read counts as missing. Salvage blocks.
func (sh *Shard) Salvage(end int64, lastEpoch int32) Salvaged {
	return sh.salvage(end, math.MaxInt64, lastEpoch)
}

// OfferCutTails is Offer for the cut tails. A replica that copies a damaged leader stops just before the records that both need.
func (sh *Shard) OfferCutTails(r patch.Request) patch.Offer {
	run := sh.salvage(r.From, r.End, -1) // The receiver compares the epochs.
	if len(run.Stored) == 0 {
		return patch.Offer{}
	}
	return patch.Offer{Appends: run.Stored, Next: run.End, Epoch: run.LastEpoch, EpochAtEnd: -1, Archived: true}
}

// salvage is Salvage for the appends below the offset limit.
func (sh *Shard) salvage(end, limit int64, lastEpoch int32) (run Salvaged) {
	tails := sh.cutTails()
	if tails == nil {
		return run
	}

	tails.mu.Lock()
	defer tails.mu.Unlock()
	ownEnd, ownEpoch, _ := sh.Tail()
	search := salvageSearch{end: end, limit: limit, lastEpoch: lastEpoch}
	search.follows = lastEpoch < 0 || (ownEnd == end && ownEpoch == lastEpoch)

	for i := range tails.files {
		f := &tails.files[i]
		_ = sh.scanCutTail(f, func(scan *ondisk.Scanner) error { return search.in(f, scan) })
		if len(search.run.Stored) > 0 {
			break
		}
	}
	return search.run
}

func (sh *Shard) scanCutTail(f *cutTail, visit func(*ondisk.Scanner) error) error {
	file, err := ondisk.OpenSegment(sh.store.fs, f.path)
	if err != nil {
		return err
	}
	defer file.Close()
	size, err := file.Size()
	if err != nil {
		return err
	}

	scan := &ondisk.Scanner{File: file, Identity: sh.identity, Size: size.LogBytes, End: math.MaxInt64, Position: f.from}
	scan.Stale = true //rule: stale sectors hide no append of a cut tail
	return visit(scan)
}

// salvageSearch is one call of Salvage.
type salvageSearch struct {
	end       int64
	limit     int64 // no append of the run reaches this offset
	lastEpoch int32
	follows   bool  // this replica's record before end is known to be of lastEpoch
	passed    int64 // the bytes of the appends beyond end that were of no use
	run       Salvaged
}

// in searches one cut tail, and puts the appends that it finds into s.run. It notes its place in f, so that a later search for a higher
// offset resumes there.
func (s *salvageSearch) in(f *cutTail, scan *ondisk.Scanner) error {
	if f.offset < s.end {
		scan.Position = f.position
	}

	below := true // no intact append has reached the record before end yet
	for scan.More() {
		e, stored, err := scan.Step()
		if err != nil {
			return err
		}
		if stored == nil {
			continue
		}

		below = below && e.End < s.end
		if below {
			f.position, f.offset = e.To, s.end-1
		} else if !s.take(&e, stored) {
			break
		}
	}
	return nil
}

// take adds an intact append to the run if it continues that, and reports whether the search of this tail goes on.
func (s *salvageSearch) take(e *ondisk.Extent, stored []byte) (more bool) {
	run := &s.run
	epoch := e.Header.LeaderEpoch
	if len(run.Stored) == 0 {
		// The record before end shows whether this tail is of the same history as the log to be continued.
		if e.End <= s.end {
			s.follows = s.follows || (e.End == s.end && epoch == s.lastEpoch)
			return true
		}

		sameHistory := epoch == s.lastEpoch || (s.follows && epoch > s.lastEpoch)
		if e.Base != s.end || !sameHistory {
			s.passed += int64(len(stored))
			return s.passed < staleBytesMax
		}
	} else if e.Base != run.End || epoch < run.LastEpoch {
		return false
	}
	if e.End > s.limit {
		return false
	}

	run.Stored = append(run.Stored, stored...)
	run.End, run.LastEpoch = e.End, epoch
	return len(run.Stored) < salvageBytes
}

// WithCutTails lists the shards for which HasCutTails holds. It does not block.
func (s *Store) WithCutTails() (ids []model.ShardID) {
	for id := range s.findings.cutTails.Range {
		if id := id.(model.ShardID); s.Shard(id) != nil {
			ids = append(ids, id)
		}
	}
	slices.SortFunc(ids, ondisk.CompareShardIDs)
	return ids
}

// DiscardCutTails removes the files that recovery set aside and whose records the log has again. It returns ErrOnlyCopy if others
// have to stay. The replica must be in sync with others. It blocks, and gives way to clients. It returns ErrNotVerified while a pending
// repair may need a tail.
func (sh *Shard) DiscardCutTails(ctx context.Context) (kept error) {
	tails := sh.cutTails()
	if tails == nil {
		return nil
	}

	tails.mu.Lock()
	files := slices.Clone(tails.files) // An election must not wait for the comparison.
	tails.mu.Unlock()

	d := sh.store.setAside.NewDiscarder(ctx, sh.id, []copies.Verifier{sh.VerifyCopy})
	defer d.Close()
	for _, f := range files {
		var err error
		if strings.HasSuffix(f.path, setaside.CutSuffix) {
			err = d.CutFile(f.path)
		} else if sh.awaitsRepair() { // A tail inside a live segment has no file to remove, but the repair may need it.
			err = setaside.ErrNotVerified
		}

		if errors.Is(err, setaside.ErrOnlyCopy) {
			kept = cmp.Or(kept, err)
			continue
		}
		if err != nil {
			return err
		}
		sh.forgetCutTail(f.path)
	}

	tails.mu.Lock()
	defer tails.mu.Unlock()
	if len(tails.files) == 0 { // spareCutTail may have renamed a file meanwhile.
		sh.store.findings.cutTails.Delete(sh.id)
	}
	return kept
}
