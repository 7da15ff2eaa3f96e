package tier

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"millrace/engine"
	"millrace/engine/copies"
	"millrace/engine/model"
)

// This file applies copies.MayGo to one copy of some records: the local one before an eviction or a download, or the store's before an
// upload replaces it.

// errLeftOut is the cause for records that were corrupt at their upload, and have been repaired since.
var errLeftOut = errors.New("the object lacks records that the local log has")

// badObject is the error for a bad object.
type badObject struct {
	base      int64 // the object's first offset
	from, end int64 // the offsets that it fails to hold
	cause     error
}

func (b *badObject) Error() string {
	return fmt.Sprintf("offsets %d to %d: %v", b.from, b.end-1, b.cause)
}

func (b *badObject) Unwrap() error { return b.cause }

func asBadObject(err error) *badObject {
	b, _ := errors.AsType[*badObject](err)
	return b
}

// mayDrop returns nil if the local records [from, end) may be deleted, because the store has an intact copy of them or users have
// deleted them. It returns a *badObject if the store's copy is at fault, and any other error if that could not be determined.
// It reads the records that have no receipts; see verify.
func (s *Service) mayDrop(ctx context.Context, l logView, receipts *receiptList, from, end int64) error {
	stored, err := s.verify(ctx, l, receipts, from, end)
	if err != nil {
		return err
	}

	only, err := onlyLocal(l.shard, stored, from, end)
	if err != nil || only.From >= end {
		return err
	}

	// The objects are intact, but lack records that the log has. The one that covers them is bad, so that the leader replaces it.
	f, err := s.objects.locate(ctx, l.id, l.tier, only.From)
	if f == nil {
		return cmp.Or(err, errOvertaken)
	}
	return &badObject{f.Base, only.From, only.End, fmt.Errorf("%s: %w", f.Name(l.id), errLeftOut)}
}

// onlyLocal returns the first records of [from, end) that a log has and the store's copy lacks, or an empty range at end. The offsets
// below the range may go, also after an error.
func onlyLocal(shard *engine.Shard, stored copies.Verified, from, end int64) (copies.Range, error) {
	for from < end {
		ok, missing := copies.MayGo(copies.Part{Range: offsets(from, end)}, stored)
		if ok {
			break
		}
		// An upload leaves out what is corrupt, which is no loss if it is still corrupt here.
		part, err := localPart(shard, missing, end)
		if err != nil {
			return offsets(missing, end), err
		}
		if ok, _ := copies.MayGo(part, stored); !ok {
			return part.Range, nil
		}
		from = part.End
	}
	return offsets(end, end), nil
}

// mayReplace reports whether the store's copy of the offsets [from, end), which are damaged in the local log, may be replaced by one
// without records. It may only if users have deleted them, or a read shows that the store has none of them intact either. verify stops at a
// bad object, so the loop goes on after each.
func (s *Service) mayReplace(l logView, from, end int64) bool {
	part := copies.Part{Range: offsets(from, min(end, l.tier.End)), Useless: true}
	for part.Useless && from < part.End {
		stored, err := s.verify(s.ctx, l, nil, from, part.End)
		bad := asBadObject(err)
		// A bad manifest of a later object says nothing about the records that it leads to.
		part.Useless = len(stored.Intact) == 0 && (err == nil || (bad != nil && bad.from <= from))
		if bad == nil {
			break
		}
		from = bad.end
	}
	ok, _ := copies.MayGo(part, copies.Verified{LogStart: l.tier.Start})
	return ok
}

// offsets returns a range without an epoch. A log is compared with the store's history before it leads; see Service.lacks.
func offsets(from, end int64) copies.Range {
	return copies.Range{From: from, End: end, Epoch: copies.AnyEpoch}
}

// localPart describes what a log has at an offset: one append, a gap or a run of corrupt appends, up to end at most.
func localPart(shard *engine.Shard, offset, end int64) (copies.Part, error) {
	var local staging
	defer local.stored.Release()

	var h model.AppendHeader
	err := shard.Reader().ReadStored(&local.stored, offset, end, 1)
	if err == nil {
		// Guard copies the leased append to local.appends, and turns a fault of the mapped file into an error.
		err = engine.Guard(&local)
	}
	if err == nil && len(local.appends) == 0 {
		return copies.Part{Range: offsets(offset, end), Useless: true}, nil
	} else if err == nil {
		err = h.Verify(local.appends, shard.Identity())
	}

	switch {
	case errors.Is(err, engine.ErrOffsetOutOfRange) || errors.Is(err, engine.ErrShardDeleted):
		return copies.Part{}, errOvertaken
	case err == nil && h.BaseOffset > offset:
		return copies.Part{Range: offsets(offset, h.BaseOffset), Useless: true}, nil
	case err == nil:
		return copies.Part{Range: offsets(offset, min(h.LastOffset+1, end)), Useless: h.Kind == model.KindEmpty || h.Lost()}, nil
	}

	next, failure := shard.Reader().NextGoodOffset(offset)
	if failure != nil || next <= offset {
		return copies.Part{}, &localDamage{offset, offset, err, "check the disk"}
	}
	return copies.Part{Range: offsets(offset, min(next, end)), Useless: true}, nil
}

// wrapBadObject turns an error that says that an object is missing or corrupt into a *badObject, and returns any other as it is.
func wrapBadObject(err error, base, from, end int64) error {
	if missingOrDamaged(err) {
		return &badObject{base, from, end, err}
	}
	return err
}
