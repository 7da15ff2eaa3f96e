package tier

import (
	"context"
	"errors"
	"fmt"

	"millrace/engine/model"
	"millrace/engine/tierformat"
	"millrace/meta/cluster"
	"millrace/objstore"
)

// Newest returns a partition's tier as the store has it, given what a cluster state knows that may be older. It only reads.
func Newest(ctx context.Context, store objstore.Store, id model.ShardID, known cluster.Tier) (cluster.Tier, error) {
	refs, err := listObjects(ctx, store, id)
	t := known
	if t.Behind = false; len(refs) == 0 {
		return t, err
	}
	lowest, found := refs[0].Base, false
	for _, ref := range refs {
		lowest, t.Sequence = min(lowest, ref.Base), max(t.Sequence, ref.Sequence)
		if found || ref.Sequence <= known.Sequence || ref.LeaderEpoch < known.Head.LeaderEpoch {
			continue
		}
		f, err := getListedFooter(ctx, store, id, ref)
		if err != nil && !lost(err) {
			return known, err
		}
		if found = err == nil && !f.Partial && f.End >= known.End && f.End > known.Start; found {
			t.Start, t.End, t.Head, t.LastEpoch = max(known.Start, f.Start), f.End, f.Ref, f.LastEpoch
			summarize(&t, f.Manifest.From(t.Start))
		}
	}
	if lowest < t.End { // retention has deleted what was below
		raise(&t, lowest)
	}
	return t, nil
}

// Verify compares the store with what Newest made of a known tier, and returns an error for each object that is missing, has the
// wrong size or an unreadable manifest. It reads a footer for each run and no records, so it finds no flipped bit in those.
func Verify(ctx context.Context, store objstore.Store, id model.ShardID, known, newest cluster.Tier) (damage []error, err error) {
	refs, err := listObjects(ctx, store, id)
	if err != nil {
		return nil, err
	}
	v := &verifier{ctx: ctx, store: store, id: id, start: newest.Start, sizes: map[tierformat.ID]int64{}}
	for _, ref := range refs {
		v.sizes[ref.ID] = ref.Size
		if ref.Sequence > max(known.Sequence, newest.Head.Sequence) && ref.Base >= newest.End { // Newest has passed over it
			if _, err := getListedFooter(ctx, store, id, ref); lost(err) && !errors.Is(err, objstore.ErrMissing) {
				v.damage = append(v.damage, fmt.Errorf("offsets from %d on: %w", ref.Base, err))
			} else if err != nil && !lost(err) {
				return nil, err
			}
		}
	}
	if !newest.Holds() {
		return v.damage, nil
	}
	head, err := v.check(headOf(newest), true)
	if head != nil && max(known.Start, head.Start) < newest.Start {
		v.damage = append(v.damage, fmt.Errorf("offsets %d to %d: their objects are gone, so the log begins behind them; "+
			"that is right only if retention deleted them after the backup", max(known.Start, head.Start), newest.Start-1))
	}
	return v.damage, err
}

type verifier struct {
	ctx    context.Context
	store  objstore.Store
	id     model.ShardID
	start  int64
	sizes  map[tierformat.ID]int64 // as listed
	damage []error
}

// check looks at an entry's object and, if it lists others, at those. It returns the footer if it has read one.
func (v *verifier) check(e tierformat.Entry, lists bool) (f *tierformat.Footer, err error) {
	switch size, listed := v.sizes[e.ID]; {
	case !listed:
		err = fmt.Errorf("%s: %w", e.Name(v.id), objstore.ErrMissing)
	case size != e.Size:
		err = fmt.Errorf("%s: %w: it has %d bytes, not %d", e.Name(v.id), tierformat.ErrDamaged, size, e.Size)
	case lists:
		f, err = getFooter(v.ctx, v.store, v.id, e.Ref)
	}
	if lost(err) {
		if lists && e.Base > max(e.From, v.start) {
			err = fmt.Errorf("%w; the objects from offset %d up to it were not checked", err, max(e.From, v.start))
		}
		v.damage = append(v.damage, fmt.Errorf("offsets %d to %d: %w", max(e.Base, v.start), e.End-1, err))
		return nil, nil
	}
	if f == nil {
		return nil, err
	}
	entries := f.Manifest.From(v.start)
	if e.Run {
		entries = entries.Objects()
	}
	for _, entry := range entries {
		if _, err := v.check(entry, entry.Run); err != nil {
			return nil, err
		}
	}
	return f, nil
}
