package tier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"millrace/engine/model"
	"millrace/engine/tierformat"
	"millrace/meta/cluster"
	"millrace/objstore"
)

// These functions read a partition's objects without a Service. An offline restore calls Newest and Verify, and findSurplus calls Newest.

// Newest returns a partition's tier according to the store, starting from known, which comes from a cluster state that may be older. It
// only reads. Behind, which says that the store may have newer objects, is cleared in the result. Its Sequence covers every listed object,
// so that no upload uses one of theirs again. The objects of a renewal are Partial until they reach the old end.
func Newest(ctx context.Context, store objstore.Store, id model.ShardID, known cluster.Tier) (cluster.Tier, error) {
	refs, err := listObjects(ctx, store, id)
	if err == nil && known.Holds() && !slices.ContainsFunc(refs, func(ref tierformat.Ref) bool { return ref.ID == known.Head.ID }) {
		err = confirmGone(ctx, store, known.Head.Name(id))
	}
	if err != nil {
		return known, err
	}

	t := known
	t.Behind = false
	if len(refs) == 0 {
		return t, nil
	}

	// The listing is newest first. The head is the first object beyond known that can be read, is not part of an unfinished renewal,
	// and does not end below known.
	found := false
	for _, ref := range refs {
		t.Sequence = max(t.Sequence, ref.Sequence)
		if found || ref.Sequence <= known.Sequence || ref.LeaderEpoch < known.Head.LeaderEpoch {
			continue
		}

		f, err := getListedFooter(ctx, store, id, ref)
		if errors.Is(err, tierformat.ErrDamaged) { // retry before giving up the object: the damage may have happened in transit
			f, err = getListedFooter(ctx, store, id, ref)
		}
		if err != nil && !missingOrDamaged(err) {
			return known, err
		}

		found = err == nil && !f.Partial && f.End >= known.End && f.End > known.Start
		if found {
			t.Start = max(known.Start, f.Start)
			t.End = f.End
			t.Head = f.Ref
			t.LastEpoch = f.LastEpoch
			summarize(&t, f.Manifest.From(t.Start))
		}
	}

	oldest := slices.MinFunc(refs, func(a, b tierformat.Ref) int { return cmp.Compare(a.Base, b.Base) })
	if t.Start < oldest.Base && oldest.Base < t.End { // retention has deleted the earlier objects
		if err := confirmOldest(ctx, store, id, oldest); err != nil {
			return known, err
		}
		raise(&t, oldest.Base)
	}
	return t, nil
}

// confirmOldest checks that the object before the oldest one of a listing is gone, so that a faulty listing does not raise the log
// start.
func confirmOldest(ctx context.Context, store objstore.Store, id model.ShardID, oldest tierformat.Ref) error {
	f, err := getListedFooter(ctx, store, id, oldest)
	switch {
	case err != nil && !missingOrDamaged(err):
		return err
	case err != nil || len(f.Manifest) < 2: // no manifest names the previous object
		return nil
	}
	// A manifest ends with the object's own entry.
	return confirmGone(ctx, store, f.Manifest[len(f.Manifest)-2].Name(id))
}

// confirmGone checks that an object which is missing from a listing really does not exist. If it does exist, the listing may be
// missing others too, and must not be trusted.
func confirmGone(ctx context.Context, store objstore.Store, name string) error {
	_, err := store.GetRange(ctx, name, 0, make([]byte, 1))
	switch {
	case err == nil:
		return fmt.Errorf("%w: its listing lacks %s, which can be read; listings must be complete and up to date",
			objstore.ErrUnavailable, name)
	case errors.Is(err, objstore.ErrMissing):
		return nil
	}
	return err
}

// Verify checks the store against newest, the result of Newest for known. It returns an error for each object that is missing,
// has the wrong size or has an unreadable manifest. It reads one footer per run and no records, so it does not detect corrupt
// records.
func Verify(ctx context.Context, store objstore.Store, id model.ShardID, known, newest cluster.Tier) (damage []error, err error) {
	refs, err := listObjects(ctx, store, id)
	if err != nil {
		return nil, err
	}

	v := &verifier{ctx: ctx, store: store, id: id, start: newest.Start, sizes: map[tierformat.ID]int64{}}
	for _, ref := range refs {
		v.sizes[ref.ID] = ref.Size
		if ref.Sequence > max(known.Sequence, newest.Head.Sequence) && ref.Base >= newest.End { // Newest has skipped it
			if _, err := getListedFooter(ctx, store, id, ref); missingOrDamaged(err) && !errors.Is(err, objstore.ErrMissing) {
				v.damage = append(v.damage, fmt.Errorf("offsets from %d on: %w", ref.Base, err))
			} else if err != nil && !missingOrDamaged(err) {
				return nil, err
			}
		}
	}

	if !newest.Holds() {
		return v.damage, nil
	}
	head, err := v.check(headOf(newest), true)
	// Newest raises the start beyond both of these only if the oldest objects are gone.
	if head != nil && max(known.Start, head.Start) < newest.Start {
		v.damage = append(v.damage, fmt.Errorf("offsets %d to %d: their objects are gone, so the log begins after them; "+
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

// check verifies an entry's object and, if lists is set, the objects in its manifest. It returns the footer if it has read one. A
// missing or damaged object is added to v.damage; an error means that the check could not be made.
func (v *verifier) check(e tierformat.Entry, lists bool) (f *tierformat.Footer, err error) {
	switch size, listed := v.sizes[e.ID]; {
	case !listed:
		err = fmt.Errorf("%s: %w", e.Name(v.id), objstore.ErrMissing)
	case size != e.Size:
		err = fmt.Errorf("%s: %w: it has %d bytes, not %d", e.Name(v.id), tierformat.ErrDamaged, size, e.Size)
	case lists:
		f, err = getFooter(v.ctx, v.store, v.id, e.Ref)
	}

	if missingOrDamaged(err) {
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
		// The manifest of a run's last object also lists the earlier runs, which the head's manifest leads to.
		entries = entries.Objects()
	}
	for _, entry := range entries {
		if _, err := v.check(entry, entry.Run); err != nil {
			return nil, err
		}
	}
	return f, nil
}
