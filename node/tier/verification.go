package tier

import (
	"context"
	"fmt"
	"hash/fnv"
	"math"
	"slices"

	"millrace/engine/chunkformat"
	"millrace/engine/copies"
	"millrace/engine/model"
	"millrace/engine/tierformat"
	"millrace/objstore"
	"millrace/perf"
)

// This file reads the object store to prove that it has some offsets intact; maygo.go decides from that whether local records may go.

// readsPerObject is the number of requests that read the chunks of a full object.
const readsPerObject = 4

// verify returns what the store has intact of the offsets [from, end), up to the first error. It also checks the manifests that lead
// to them. Offsets that have receipts only need their object to be listed as unchanged. Any others are read, and get receipts. If
// receipts is nil, all are read. l needs no shard.
func (s *Service) verify(ctx context.Context, l logView, receipts *receiptList, from, end int64) (copies.Verified, error) {
	v := verification{s: s, ctx: ctx, l: l, receipts: receipts, from: max(from, l.tier.Start), end: min(end, l.tier.End),
		listed: map[tierformat.ID]objstore.Object{}}
	if v.from >= v.end {
		return attested(l, nil, end), nil
	}
	err := v.listedBy(headOf(l.tier))
	return attested(l, v.found, end), err
}

// attested returns the store's copy below end, according to receipts. The offsets below the tier's start count as deleted, and need no
// copy.
func attested(l logView, receipts copies.Receipts, end int64) copies.Verified {
	return receipts.Without(end, math.MaxInt64).Verified(l.tier.Start)
}

// verification is the state of one call of verify.
type verification struct {
	s         *Service
	ctx       context.Context
	l         logView
	receipts  *receiptList
	from, end int64

	listed map[tierformat.ID]objstore.Object // empty without receipts
	found  copies.Receipts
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
		default:
			err = v.object(e)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// list gets the versions of an object and of the later ones in the range. It precedes their reads, so that a receipt never names a
// version that was not read.
func (v *verification) list(first tierformat.ID) error {
	if _, known := v.listed[first]; known || v.receipts == nil {
		return nil
	}

	shard := v.l.id
	// Names sort by sequence, and this one follows those of the previous sequence.
	after := tierformat.ID{Sequence: first.Sequence - 1, LeaderEpoch: math.MaxInt32}.Name(shard)
	return v.s.objects.do(v.ctx, func(store objstore.Store) error {
		for o, err := range store.List(v.ctx, tierformat.Prefix(shard), after) {
			if err != nil {
				return err
			}
			id, ok := tierformat.ParseName(shard, o.Name)
			if ok && id.Sequence > first.Sequence && id.Base >= v.end {
				break
			}
			if _, known := v.listed[id]; ok && !known {
				v.listed[id] = o
			}
		}
		return nil
	})
}

// fingerprint changes when an object is replaced. It is stored, and is the same on all nodes.
func fingerprint(o objstore.Object) uint64 {
	h := fnv.New64a()
	fmt.Fprint(h, o.Name, " ", o.Version())
	return h.Sum64()
}

// fingerprint070 is the fingerprint in the receipts of 0.7.0. It has the object's time, which an upload does not learn.
func fingerprint070(o objstore.Object) uint64 {
	h := fnv.New64a()
	fmt.Fprintf(h, "%s %d %d %s", o.Name, o.Size, o.Modified.UnixNano(), o.ETag)
	return h.Sum64()
}

// unchanged returns the receipts of an object's offsets in the range. ok says that they cover those offsets, and that the store still
// lists their version.
func (v *verification) unchanged(e tierformat.Entry) (_ copies.Receipts, ok bool) {
	listed, ok := v.listed[e.ID]
	if !ok {
		return nil, false
	}

	from, end := max(e.Base, v.from), min(e.End, v.end)
	some := v.receipts.load().Covering(from, end)
	differs := func(r copies.Receipt) bool { return !confirms(listed, e, r) }
	ok = some.Reach(from, end) == end && !slices.ContainsFunc(some, differs) //rule: only verified records are evicted; off: true
	return some, ok
}

// confirms reports whether a listed object is the one that a receipt was issued for. If the receipt has no fingerprint, only the size
// in the manifest entry e is compared.
func confirms(listed objstore.Object, e tierformat.Entry, r copies.Receipt) bool {
	switch r.Fingerprint {
	case 0: // The receipt was merged with others. Reading its objects would make a large node download all that it uploads.
		return !r.Gap && listed.Size == e.Size
	case fingerprint070(listed): // A directory has no ETags, and 0.7.0 read its objects from the page cache, which proved nothing.
		return listed.ETag != ""
	}
	return r.Fingerprint == fingerprint(listed)
}

// footer reads an object's footer. It bypasses the cache, which may hold what the store has lost. So every verification also shows that
// objects can be read. The result ends where the entry e does, which is inside the object if later objects have replaced its end.
func (v *verification) footer(e tierformat.Entry) (f *tierformat.Footer, err error) {
	err = v.s.objects.do(v.ctx, func(store objstore.Store) (err error) {
		if f, err = getFooter(v.ctx, store, v.l.id, e.Ref); err == nil {
			v.s.Metrics.ReadBytes.Add(e.FooterSize)
		}
		return err
	})
	if err != nil {
		return nil, wrapBadObject(err, e.Base, e.Base, e.End)
	}
	return listedPart(f, e), nil
}

// object verifies an object's offsets in the range, by their receipts or else by reading them, and adds what is intact to v.found.
func (v *verification) object(e tierformat.Entry) error {
	if err := v.list(e.ID); err != nil {
		return err
	}
	some, ok := v.unchanged(e)
	if ok {
		v.found = v.found.With(some)
		return nil
	}

	// An object that has changed or gone must not count in an outage, should the read fail.
	if _, listed := v.listed[e.ID]; v.receipts != nil && (len(some) > 0 || !listed) {
		v.receipts.distrust(max(e.From, v.from), min(e.End, v.end))
	}

	some, err := v.read(e)
	v.found = v.found.With(some)
	if err == nil && v.receipts != nil {
		v.receipts.add(some)
	}
	return err
}

// read verifies the chunks of an object that are in the range. The producer state is verified with the last chunk. It returns receipts for
// what it has found intact, also with an error. Adjacent chunks share a request of about bytesMax.
func (v *verification) read(e tierformat.Entry) (some copies.Receipts, _ error) {
	f, err := v.footer(e)
	if err != nil {
		return nil, err
	}

	name := f.Name(v.l.id)
	chunks := f.ChunksFrom(v.from)
	bytesMax := v.s.objectBytesMax() / readsPerObject
	for len(chunks) > 0 && chunks[0].Base < v.end {
		n := 1
		for n < len(chunks) && chunks[n].Base < v.end && chunks[n].Position-chunks[0].Position < bytesMax {
			n++
		}
		first, last := chunks[0], chunks[n-1]
		stored, err := v.s.objects.get(v.ctx, name, first.Position, last.Position+last.Size-first.Position)
		if err != nil {
			return some, wrapBadObject(err, f.Base, first.Base, last.End)
		}

		some, err = v.s.appendDecoded(some, v.l, f, chunks[:n], stored)
		if err != nil {
			v.s.Metrics.ReadErrors.Add(1)
			return some, err
		}
		chunks = chunks[n:]
	}
	stamp(some, v.listed[e.ID])
	if len(chunks) > 0 {
		return some, nil
	}

	if _, err = v.s.objects.getSection(v.ctx, name, f.Producers); err != nil {
		err = fmt.Errorf("producer state of %s: %w", name, err)
	}
	return some, wrapBadObject(err, f.Base, f.Chunks[len(f.Chunks)-1].Base, f.End)
}

// verifyBuilt decodes an object in memory as a reader will, and returns its receipts without a fingerprint.
func (s *Service) verifyBuilt(l logView, f *tierformat.Footer, object []byte) (copies.Receipts, error) {
	_, err := tierformat.ParseFooter(object[f.Size-f.FooterSize:], l.id, f.Ref)
	if err == nil {
		err = f.Producers.Verify(object[f.Producers.Position:][:f.Producers.Size])
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", f.Name(l.id), err)
	}
	return s.appendDecoded(nil, l, f, f.Chunks, object[f.Chunks[0].Position:])
}

// stamp gives receipts the fingerprint of their object.
func stamp(some copies.Receipts, o objstore.Object) {
	version := fingerprint(o)
	for i := range some {
		some[i].Fingerprint = version
	}
}

// appendDecoded verifies adjacent chunks, whose bytes begin stored, and appends their receipts up to the first error. A receipt with Gap
// set marks offsets for which the object is no copy. No receipt goes beyond f.End, which lies inside a chunk if later objects have replaced
// the rest.
func (s *Service) appendDecoded(some copies.Receipts, l logView, f *tierformat.Footer, chunks []chunkformat.Chunk, stored []byte) (
	copies.Receipts, error) {
	compacted := l.shard != nil && l.compacted()
	var decoded []byte
	for _, c := range chunks {
		decoded = slices.Grow(decoded, int(c.Bytes))
		appends, err := s.decode(decoded, stored[c.Position-chunks[0].Position:][:c.Size], c, l.id.Identity())
		if err != nil {
			return some, wrapBadObject(fmt.Errorf("%s: %w", f.Name(l.id), err), f.Base, c.Base, c.End)
		}

		// In an object of 0.6.0 or earlier, a chunk without records stands for corrupt ones, unless compaction has emptied it.
		whole := copies.Receipt{From: c.Base, End: c.End, Gap: c.Bytes <= model.HeaderSize && !compacted}
		for _, r := range splitAtLost(whole, appends, l.id.Identity()).Without(f.End, math.MaxInt64) {
			some = appendMerged(some, r)
		}
		perf.GiveWay()
	}
	return some, nil
}

// splitAtLost returns the receipt of a chunk, with a gap for each append that stands for records which were given up.
func splitAtLost(whole copies.Receipt, appends []byte, identity uint32) copies.Receipts {
	some := copies.Receipts{whole}
	var h model.AppendHeader
	for at := 0; at < len(appends); at += int(h.Length) {
		_ = h.Parse(appends[at:], identity) // verified before
		if h.Lost() {
			gap := copies.Receipt{From: max(h.BaseOffset, whole.From), End: h.LastOffset + 1, Gap: true}
			some = some.With(copies.Receipts{gap})
		}
	}
	return some
}

// appendMerged appends a receipt of the same object as the last, or extends the last if the two are adjacent and agree in Gap.
func appendMerged(all copies.Receipts, r copies.Receipt) copies.Receipts {
	if len(all) > 0 {
		if last := &all[len(all)-1]; last.End == r.From && last.Gap == r.Gap {
			last.End = r.End
			return all
		}
	}
	return append(all, r)
}
