package tier

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"millrace/engine"
	"millrace/engine/copies"
	"millrace/engine/model"
	"millrace/engine/tierformat"
	"millrace/objstore"
	"millrace/perf"
)

// verifyBytesMax limits one read of a verification, unless a single chunk is larger.
const verifyBytesMax = 4 << 20

// errLeftOut is the cause for records that were corrupt at their upload, and have been repaired since.
var errLeftOut = errors.New("the object lacks records that the local log has")

// badObject is the error for an object that is missing or corrupt, or lacks records.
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
// It reads all of those records from the store.
func (s *Service) mayDrop(ctx context.Context, l lead, from, end int64) error {
	stored, err := s.verify(ctx, l, from, end)
	if err != nil {
		return err
	}
	for from < end {
		ok, missing := copies.MayGo(copies.Part{Range: offsets(from, end)}, stored)
		if ok {
			break
		}
		// An upload leaves out what is corrupt, which is no loss if it is still corrupt here.
		part, err := localPart(l.shard, missing, end)
		if err != nil {
			return err
		}
		if ok, _ := copies.MayGo(part, stored); !ok {
			f, err := s.objects.locate(ctx, l.id, l.tier, missing)
			if f == nil {
				return cmp.Or(err, errOvertaken)
			}
			return &badObject{f.Base, missing, part.End, fmt.Errorf("%s: %w", f.Name(l.id), errLeftOut)}
		}
		from = part.End
	}
	return nil
}

// mayReplace reports whether the store's copy of the offsets [from, end) may be replaced by one without records. The local
// log cannot supply them, so no other copy remains.
func (s *Service) mayReplace(l lead, from, end int64) bool {
	part := copies.Part{Range: offsets(from, min(end, l.tier.End)), Useless: true}
	for part.Useless && from < part.End {
		stored, err := s.verify(s.ctx, l, from, part.End)
		bad := asBadObject(err)
		// A bad manifest of a later object says nothing about the records that it leads to.
		part.Useless = len(stored.Intact) == 0 && (err == nil || bad != nil && bad.from <= from)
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
		return copies.Part{Range: offsets(offset, min(h.LastOffset+1, end)), Useless: h.Kind == model.KindEmpty}, nil
	}
	next, failure := shard.Reader().NextGoodOffset(offset)
	if failure != nil || next <= offset {
		return copies.Part{}, &localDamage{offset, offset, err, "check the disk"}
	}
	return copies.Part{Range: offsets(offset, min(next, end)), Useless: true}, nil
}

// verify reads the offsets [from, end) from the store, together with the manifests that lead to them, and returns what is intact.
// It stops at the first error. It bypasses the caches, which may hold what the store has lost since.
func (s *Service) verify(ctx context.Context, l lead, from, end int64) (copies.Verified, error) {
	v := verification{s: s, ctx: ctx, l: l, from: max(from, l.tier.Start), end: min(end, l.tier.End)}
	v.found.LogStart = l.tier.Start
	if v.from >= v.end {
		return v.found, nil
	}
	err := v.listedBy(headOf(l.tier))
	return v.found, err
}

// verification is the state of one call of verify.
type verification struct {
	s         *Service
	ctx       context.Context
	l         lead
	from, end int64
	found     copies.Verified
	decoded   []byte
}

// listedBy verifies the objects in the manifest of a head, or of a run's last object.
func (v *verification) listedBy(last tierformat.Entry) error {
	lister, err := v.footer(last)
	if err != nil {
		return err
	}
	entries := lister.Manifest.From(v.from)
	if last.Run {
		entries = entries.Objects()
	}
	for _, e := range entries {
		switch {
		case e.From >= v.end:
			return nil
		case e.Run:
			err = v.listedBy(e)
		case e.ID == lister.ID:
			err = v.object(lister)
		default:
			var f *tierformat.Footer
			if f, err = v.footer(e); err == nil {
				err = v.object(f)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (v *verification) footer(e tierformat.Entry) (f *tierformat.Footer, err error) {
	err = v.s.objects.do(v.ctx, func(store objstore.Store) (err error) {
		f, err = getFooter(v.ctx, store, v.l.id, e.Ref)
		return err
	})
	if err != nil {
		return nil, blame(err, e.Base, e.Base, e.End)
	}
	v.s.Metrics.ReadBytes.Add(e.FooterSize)
	return listedPart(f, e), nil
}

// object verifies those chunks of an object that are in the range. The producer state is verified with the last chunk.
func (v *verification) object(f *tierformat.Footer) error {
	chunks := f.ChunksFrom(v.from)
	for len(chunks) > 0 && chunks[0].Base < v.end {
		n := 1
		for n < len(chunks) && chunks[n].Base < v.end && chunks[n].Position+chunks[n].Size-chunks[0].Position <= verifyBytesMax {
			n++
		}
		if err := v.chunks(f, chunks[:n]); err != nil {
			return err
		}
		chunks = chunks[n:]
	}
	if len(chunks) > 0 {
		return nil
	}
	_, err := v.s.objects.getSection(v.ctx, f.Name(v.l.id), f.Producers)
	if err != nil {
		err = fmt.Errorf("producer state of %s: %w", f.Name(v.l.id), err)
	}
	return blame(err, f.Base, f.Chunks[len(f.Chunks)-1].Base, f.End)
}

// chunks verifies adjacent chunks with one request.
func (v *verification) chunks(f *tierformat.Footer, chunks []tierformat.Chunk) error {
	first, last, name := chunks[0], chunks[len(chunks)-1], f.Name(v.l.id)
	stored, err := v.s.objects.get(v.ctx, name, first.Position, last.Position+last.Size-first.Position)
	if err != nil {
		return blame(err, f.Base, first.Base, last.End)
	}
	for _, c := range chunks {
		if int64(cap(v.decoded)) < c.Bytes {
			v.decoded = make([]byte, c.Bytes)
		}
		_, err := v.s.cache.decoder().Decode(v.decoded[:0], stored[c.Position-first.Position:][:c.Size], c, v.l.shard.Identity())
		if err != nil {
			v.s.Metrics.ReadErrors.Add(1)
			return blame(fmt.Errorf("%s: %w", name, err), f.Base, c.Base, c.End)
		}
		// Unless compaction has emptied it, a chunk without records stands for corrupt ones; see passDamage.
		if c.Bytes > model.HeaderSize || v.l.compacted() {
			v.found.Add(offsets(c.Base, c.End))
		}
		perf.GiveWay()
	}
	return nil
}

// blame turns an error that says that an object is missing or corrupt into a *badObject, and returns any other as it is.
func blame(err error, base, from, end int64) error {
	if lost(err) {
		return &badObject{base, from, end, err}
	}
	return err
}
