package tier

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"millrace/engine/model"
	"millrace/engine/tierformat"
	"millrace/meta/cluster"
	"millrace/objstore"
)

// An entry of a manifest covers the offsets [From, End), while its Base is the first offset of the one object that it refers to. The
// manifest of a run's last object lists the objects of that run, after the earlier runs.

// headOf returns a manifest entry that covers a whole tier.
func headOf(t cluster.Tier) tierformat.Entry {
	return tierformat.Entry{Ref: t.Head, From: t.Start, End: t.End, MaxTimestamp: t.MaxTimestamp, Time: t.NewestTime}
}

// manifest returns the manifest of a head, or of a run's last object. If that object is lost, it uses the previous object's
// manifest instead, so that one loss does not hide all earlier records.
func (o *objects) manifest(ctx context.Context, id model.ShardID, e tierformat.Entry) (tierformat.Manifest, error) {
	f, cause := o.footer(ctx, id, e.Ref)
	if cause == nil {
		return f.Manifest, nil
	} else if !missingOrDamaged(cause) {
		return nil, cause
	}

	cause = o.noteOffsets(cause, max(e.Base, e.From), e.End)
	// The lost object's Bytes stay 0 and its times are upper bounds, so retention never deletes early.
	own := tierformat.Manifest{{Ref: e.Ref, From: e.Base, End: e.End, ObjectBytes: e.Size, MaxTimestamp: e.MaxTimestamp, Time: e.Time}}
	// No earlier object has offsets of the entry.
	if e.Base <= e.From {
		return own, nil
	}

	// Only a listing can name the previous object, which ends where the lost one begins. The listing is newest first, and may include
	// objects of failed uploads and replaced chains.
	err := o.do(ctx, func(store objstore.Store) error {
		refs, err := listObjects(ctx, store, id)
		for _, ref := range refs {
			if ref.Sequence >= e.Sequence || ref.Base >= e.Base {
				continue
			}
			f, err = getListedFooter(ctx, store, id, ref)
			if err != nil || f.End == e.Base {
				return err
			} else if f.End < e.Base {
				break
			}
		}
		return cmp.Or(err, cause)
	})
	if err != nil {
		return nil, err
	}
	return slices.Concat(f.Manifest.Next(e.From), own), nil
}

// manifestBelow returns the manifest for an object that replaces a tier's offsets from base on. An object that straddles base
// stays listed for the offsets below it, which may exist nowhere else.
func (o *objects) manifestBelow(ctx context.Context, id model.ShardID, t cluster.Tier, base int64) (kept tierformat.Manifest, err error) {
	err = o.walk(ctx, id, t, t.Start, func(e tierformat.Entry) bool {
		switch {
		case e.From >= base:
			return false
		case e.End <= base:
			kept = append(kept, e)
			return !e.Run
		case !e.Run:
			e.End = base
			e.Bytes = 0 // Too few bytes never make retention delete early.
			kept = append(kept, e)
		}
		return e.Run
	})
	return kept, err
}

// listedPart returns a footer without the chunks beyond the end of its manifest entry; see manifestBelow.
func listedPart(f *tierformat.Footer, e tierformat.Entry) *tierformat.Footer {
	if f.End <= e.End {
		return f
	}
	part := *f
	part.End = e.End
	part.Chunks = f.Chunks[:len(f.Chunks)-len(f.ChunksFrom(e.End-1))+1]
	return &part
}

// walk calls visit, in order, for the objects of a tier that end above offset, until it returns false for an object. For a run, it
// first calls visit with the run's entry: true descends into the run, and false goes on after it.
func (o *objects) walk(ctx context.Context, id model.ShardID, t cluster.Tier, offset int64, visit func(tierformat.Entry) bool) error {
	offset = max(offset, t.Start)
	if offset >= t.End {
		return nil
	}

	manifest, err := o.manifest(ctx, id, headOf(t))
	for _, e := range manifest.From(offset) {
		objects := tierformat.Manifest{e}
		if e.Run && !visit(e) {
			continue
		} else if e.Run {
			objects, err = o.manifest(ctx, id, e)
			if err != nil {
				return err
			}
		}
		for _, object := range objects.Objects().From(offset) {
			if !visit(object) {
				return nil
			}
		}
	}
	return err
}

// entries returns the manifest entries of all objects of a tier.
func (o *objects) entries(ctx context.Context, id model.ShardID, t cluster.Tier) (tierformat.Manifest, error) {
	return o.entriesFrom(ctx, id, t, t.Start)
}

// entriesFrom returns the manifest entries of the objects that end above offset. It fails with tierformat.ErrDamaged if they do not reach
// from there to the end of the tier.
func (o *objects) entriesFrom(ctx context.Context, id model.ShardID, t cluster.Tier, offset int64) (all tierformat.Manifest, err error) {
	offset = max(offset, t.Start)
	err = o.walk(ctx, id, t, offset, func(e tierformat.Entry) bool {
		if !e.Run {
			all = append(all, e)
		}
		return true
	})
	if sum := all.Sum(); err == nil && offset < t.End && (sum.From > offset || sum.End != t.End) {
		err = fmt.Errorf("%s: %w: its manifest covers the offsets %d to %d, not %d to %d",
			t.Head.Name(id), tierformat.ErrDamaged, sum.From, sum.End, offset, t.End)
	}
	return all, err
}

// live returns the objects that a tier references and that end above offset.
func (o *objects) live(ctx context.Context, id model.ShardID, t cluster.Tier, offset int64) (map[tierformat.ID]bool, error) {
	all, err := o.entriesFrom(ctx, id, t, offset)
	live := make(map[tierformat.ID]bool, len(all))
	for _, e := range all {
		live[e.ID] = true
	}
	return live, err
}

// locate returns the footer of the object that holds offset, or nil if the tier does not cover that offset.
func (o *objects) locate(ctx context.Context, id model.ShardID, t cluster.Tier, offset int64) (*tierformat.Footer, error) {
	var found *tierformat.Entry
	err := o.walk(ctx, id, t, offset, func(e tierformat.Entry) bool {
		if !e.Run {
			found = &e
		}
		return e.Run
	})
	if found == nil || offset < t.Start {
		return nil, err
	}

	f, err := o.footer(ctx, id, found.Ref)
	if err != nil {
		return nil, o.noteOffsets(err, found.From, found.End)
	}
	if offset < f.Base || offset >= f.End {
		return nil, fmt.Errorf("%s: %w: it lacks offset %d", f.Name(id), tierformat.ErrDamaged, offset)
	}
	return listedPart(f, *found), nil
}
