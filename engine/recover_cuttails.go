package engine

import (
	"context"
	"math"
	"slices"
	"strings"

	"millrace/engine/copies"
	"millrace/engine/cuttails"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/patch"
	"millrace/engine/setaside"
)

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

	found := cuttails.Found{Cut: r.cutAt >= 0 || len(r.headless) > 0, InLog: map[string]int64{}, Aside: slices.Clone(r.aside)}

	// Only the last segment that has records, and the empty ones after it, can hold bytes beyond the log end.
	for i, s := range slices.Backward(r.segments) {
		end := s.published.Load()
		//rule: a cut tail outlives the next start; off: r.sizes[s.number] > end && s.mustRoll
		if r.sizes[s.number] > end && (s.mustRoll || i < len(r.segments)-1) {
			found.InLog[s.path] = end
		}
		if end > ondisk.SegmentHeaderSize {
			break
		}
	}
	for _, path := range r.headless { // clearTraces renames them
		r.shard.store.setAside.AddCutFiles(path + setaside.CutSuffix)
		found.Aside = append(found.Aside, path+setaside.CutSuffix)
	}
	r.shard.store.findings.cutTails.Add(r.shard.store.fs, r.shard.id, found)
}

// cutTails returns the bytes beyond the place where recovery has cut the log, or nil.
func (sh *Shard) cutTails() *cuttails.Tails { return sh.store.findings.cutTails.Of(sh.id) }

// RecoveredShort reports whether this run's start found a sign that the replica may have lost fsynced records. A torn write gives
// the same signs, and some losses give none. It does not block.
func (sh *Shard) RecoveredShort() bool {
	return len(sh.store.findings.journalFaults) > 0 || sh.cutTails().Cut()
}

// HasCutTails reports whether Salvage or DiscardCutTails may find anything. It does not block.
func (sh *Shard) HasCutTails() bool { return sh.cutTails() != nil }

// needsCutTailOf reports whether the bytes beyond a segment's end may be the only intact copy of records that this replica has yet to
// fetch or repair. It does not block.
func (sh *Shard) needsCutTailOf(s *segment) bool {
	return sh.cutTails().InSegment(s.path) && (!sh.Leads() || sh.awaitsRepair())
}

// spareCutTail is asked before the file of a segment that has left the log is deleted. If its cut tail may not go, it sets the file
// aside for DiscardCutTails and returns true. So the tail holds up neither retention nor eviction nor a repair. It blocks.
func (sh *Shard) spareCutTail(s *segment) bool {
	return sh.needsCutTailOf(s) && sh.cutTails().Spare(s.path, sh.logStart.Load(), func() string { return sh.setAsideForCutTail(s) })
}

// setAsideForCutTail durably renames a segment's file, and returns the path that it then has.
func (sh *Shard) setAsideForCutTail(s *segment) string {
	store := sh.store
	aside := s.path + setaside.CutSuffix
	if err := store.fs.Rename(s.path, aside); err != nil {
		store.log.Warn("segment rename failed", "segment", s.path, "err", err)
		return s.path // The tail stays readable under its old name, until the next start removes the file.
	}
	store.setAside.AddCutFiles(aside)
	store.log.Info("segment is kept for the records beyond its end", "segment", aside)

	if err := store.syncDir(sh.dir); err != nil {
		store.fail(err)
	}
	return aside
}

func (sh *Shard) awaitsRepair() bool {
	return slices.ContainsFunc(sh.Damage(), func(d Damage) bool { return d.State != DamageLost })
}

// Salvaged is a run of intact appends for AppendStored.
type Salvaged = cuttails.Run

// Salvage searches the cut tails for appends that continue another log of this partition, which ends at the offset end with a
// record of lastEpoch, or is empty if that is -1. It blocks.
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
func (sh *Shard) salvage(end, limit int64, lastEpoch int32) Salvaged {
	tails := sh.cutTails()
	if tails == nil {
		return Salvaged{}
	}

	ownEnd, ownEpoch, _ := sh.Tail()
	follows := lastEpoch < 0 || (ownEnd == end && ownEpoch == lastEpoch)
	return tails.Salvage(cuttails.Wanted{End: end, Limit: limit, LastEpoch: lastEpoch, Follows: follows})
}

// WithCutTails lists the shards for which HasCutTails holds. It does not block.
func (s *Store) WithCutTails() []model.ShardID {
	return slices.DeleteFunc(s.findings.cutTails.Shards(), func(id model.ShardID) bool { return s.Shard(id) == nil })
}

// DiscardCutTails removes the files that recovery set aside and whose records the log has again. It returns ErrOnlyCopy if others
// have to stay. The replica must be in sync with others. It blocks, and gives way to clients. It returns ErrNotVerified while a pending
// repair may need a tail.
func (sh *Shard) DiscardCutTails(ctx context.Context) error {
	tails := sh.cutTails()
	if tails == nil {
		return nil
	}

	d := sh.store.setAside.NewDiscarder(ctx, sh.id, []copies.Verifier{sh.VerifyCopy})
	defer d.Close()
	return tails.Discard(func(path string) error {
		if strings.HasSuffix(path, setaside.CutSuffix) {
			return d.CutFile(path)
		}
		if sh.awaitsRepair() { // A tail inside a live segment has no file to remove, but the repair may need it.
			return setaside.ErrNotVerified
		}
		return nil
	})
}
