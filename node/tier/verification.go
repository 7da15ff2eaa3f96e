package tier

import (
	"cmp"
	"context"
	"fmt"
	"hash/fnv"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"millrace/engine/copies"
	"millrace/engine/model"
	"millrace/engine/tierformat"
	"millrace/objstore"
	"millrace/perf"
)

const (
	// readsPerObject is the number of requests that read the chunks of a full object.
	readsPerObject = 4
	// verificationsMax limits the partitions that are verified at once, the objects of each, and the reads of chunks of all together.
	// Those reads then have as many bytes in flight as the uploads, so they keep up on a store with a high latency.
	verificationsMax = readsPerObject * uploadsMax
	// aheadStepBytes is how much of a backlog is verified in one turn. It is large, since each turn begins with a few requests in a row.
	aheadStepBytes = 32 * objectBytesMax
)

// verify returns what the store has intact of the offsets [from, end), up to the first error. It also checks the manifests that lead
// to them. An object that has receipts only needs to be listed as unchanged. Any other is read to its end, and gets receipts. If
// receipts is nil, exactly the given offsets are read. l needs no shard.
func (s *Service) verify(ctx context.Context, l lead, receipts *receiptList, from, end int64) (copies.Verified, error) {
	v := verification{s: s, ctx: ctx, l: l, receipts: receipts, from: max(from, l.tier.Start), end: min(end, l.tier.End),
		fingerprints: map[tierformat.ID]uint64{}}
	if v.from >= v.end {
		return attested(l, nil, end), nil
	}
	unlisted := v.listedBy(headOf(l.tier))
	found, err := collect(ctx, make(semaphore, verificationsMax), v.objects, v.object)
	return attested(l, found, end), cmp.Or(err, unlisted)
}

// attested returns the store's copy below end, according to receipts.
func attested(l lead, receipts copies.Receipts, end int64) copies.Verified {
	return receipts.Without(end, math.MaxInt64).Verified(l.tier.Start)
}

// verification is the state of one call of verify.
type verification struct {
	s         *Service
	ctx       context.Context
	l         lead
	receipts  *receiptList
	from, end int64

	// listedBy fills these, before the objects are verified concurrently.
	fingerprints map[tierformat.ID]uint64
	objects      []listedObject
}

type listedObject struct {
	tierformat.Entry
	footer *tierformat.Footer // nil unless it was needed for its manifest
}

// listedBy finds the objects in the manifest of a head, or of a run's last object.
func (v *verification) listedBy(last tierformat.Entry) error {
	if err := v.list(last.ID); err != nil {
		return err
	}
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
			v.objects = append(v.objects, listedObject{e, lister})
		default:
			if err = v.list(e.ID); err == nil {
				v.objects = append(v.objects, listedObject{Entry: e})
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// list gets the fingerprints of an object and of the later ones in the range. It precedes their reads, so that a receipt never names a
// version that was not read.
func (v *verification) list(first tierformat.ID) error {
	if _, known := v.fingerprints[first]; known || v.receipts == nil {
		return nil
	}
	shard := v.l.id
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
			if _, known := v.fingerprints[id]; ok && !known {
				v.fingerprints[id] = fingerprint(o)
			}
		}
		return nil
	})
}

// fingerprint changes when an object is replaced. It is stored, and is the same on all nodes.
func fingerprint(o objstore.Object) uint64 {
	h := fnv.New64a()
	fmt.Fprintf(h, "%s %d %d %s", o.Name, o.Size, o.Modified.UnixNano(), o.ETag)
	return h.Sum64()
}

// unchanged returns the receipts of an object if they cover it, and the store still lists the version that was read.
func (v *verification) unchanged(e tierformat.Entry) (_ copies.Receipts, ok bool) {
	listed, ok := v.fingerprints[e.ID]
	if !ok {
		return nil, false
	}
	from := max(e.Base, v.from)
	run := v.receipts.load().Run(from, e.End)
	ok = run.Match(from, e.End, listed) //rule: only verified records are evicted; off: true
	return run, ok
}

// footer uses the cache only for an unchanged object, since it may hold what the store has lost.
func (v *verification) footer(e tierformat.Entry) (f *tierformat.Footer, err error) {
	if _, ok := v.unchanged(e); ok {
		f, err = v.s.objects.footer(v.ctx, v.l.id, e.Ref)
	} else {
		err = v.s.objects.do(v.ctx, func(store objstore.Store) (err error) {
			if f, err = getFooter(v.ctx, store, v.l.id, e.Ref); err == nil {
				v.s.Metrics.ReadBytes.Add(e.FooterSize)
			}
			return err
		})
	}
	if err != nil {
		return nil, blame(err, e.Base, e.Base, e.End)
	}
	return listedPart(f, e), nil
}

func (v *verification) object(o listedObject) (copies.Receipts, error) {
	if v.receipts == nil {
		return v.read(o, v.end)
	}
	if run, ok := v.unchanged(o.Entry); ok {
		return run, nil
	}
	v.receipts.revoke(max(o.From, v.from), o.End)
	run, err := v.read(o, o.End)
	if err == nil {
		v.receipts.add(run)
	}
	return run, err
}

// read verifies the chunks of an object that begin below end. The producer state is verified with the last chunk.
func (v *verification) read(o listedObject, end int64) (run copies.Receipts, err error) {
	f := o.footer
	if f == nil {
		if f, err = v.footer(o.Entry); err != nil {
			return nil, err
		}
	}

	var reads [][]tierformat.Chunk
	chunks, bytesMax := f.ChunksFrom(v.from), v.s.objectBytesMax()/readsPerObject
	for len(chunks) > 0 && chunks[0].Base < end {
		n := 1
		for n < len(chunks) && chunks[n].Base < end && chunks[n].Position-chunks[0].Position < bytesMax {
			n++
		}
		reads, chunks = append(reads, chunks[:n]), chunks[n:]
	}
	run, err = collect(v.ctx, v.s.chunkReads, reads, func(c []tierformat.Chunk) (copies.Receipts, error) { return v.chunks(f, c) })
	if err != nil || len(chunks) > 0 {
		return run, err
	}

	if _, err = v.s.objects.getSection(v.ctx, f.Name(v.l.id), f.Producers); err != nil {
		err = fmt.Errorf("producer state of %s: %w", f.Name(v.l.id), err)
	}
	return run, blame(err, f.Base, f.Chunks[len(f.Chunks)-1].Base, f.End)
}

// chunks verifies adjacent chunks with one request.
func (v *verification) chunks(f *tierformat.Footer, chunks []tierformat.Chunk) (run copies.Receipts, _ error) {
	first, last, name := chunks[0], chunks[len(chunks)-1], f.Name(v.l.id)
	stored, err := v.s.objects.get(v.ctx, name, first.Position, last.Position+last.Size-first.Position)
	if err != nil {
		return nil, blame(err, f.Base, first.Base, last.End)
	}

	compacted := v.l.shard != nil && v.l.compacted()
	var decoded []byte
	for _, c := range chunks {
		decoded = slices.Grow(decoded, int(c.Bytes))
		appends, err := v.s.cache.decoder().Decode(decoded, stored[c.Position-first.Position:][:c.Size], c, v.l.id.Identity())
		if err != nil {
			v.s.Metrics.ReadErrors.Add(1)
			return run, blame(fmt.Errorf("%s: %w", name, err), f.Base, c.Base, c.End)
		}
		// In an object of 0.6.0 or earlier, a chunk without records stands for corrupt ones, unless compaction has emptied it.
		gap := c.Bytes <= model.HeaderSize && !compacted
		whole := copies.Receipt{From: c.Base, End: c.End, Fingerprint: v.fingerprints[f.ID], Gap: gap}
		run = append(run, splitAtLost(whole, appends, v.l.id.Identity()).Without(f.End, math.MaxInt64)...)
		perf.GiveWay()
	}
	return run, nil
}

// splitAtLost returns the receipt of a chunk, with a gap for each append that stands for records which were given up.
func splitAtLost(whole copies.Receipt, appends []byte, identity uint32) copies.Receipts {
	run := copies.Receipts{whole}
	var h model.AppendHeader
	for at := 0; at < len(appends); at += int(h.Length) {
		_ = h.Parse(appends[at:], identity) // verified before
		if h.Lost() {
			gap := copies.Receipt{From: max(h.BaseOffset, whole.From), End: h.LastOffset + 1, Fingerprint: whole.Fingerprint, Gap: true}
			run = run.With(copies.Receipts{gap})
		}
	}
	return run
}

// collect verifies adjacent parts concurrently, each in a slot. It returns their merged receipts, up to the first error.
func collect[P any](ctx context.Context, slots semaphore, parts []P, verify func(P) (copies.Receipts, error)) (copies.Receipts, error) {
	runs, errs := make([]copies.Receipts, len(parts)), make([]error, len(parts))
	var running sync.WaitGroup
	var failed atomic.Bool
	for i := 0; i < len(parts) && !failed.Load(); i++ {
		if !slots.acquire(ctx) {
			errs[i] = ctx.Err()
			break
		}
		running.Go(func() {
			defer slots.release()
			if runs[i], errs[i] = verify(parts[i]); errs[i] != nil {
				failed.Store(true)
			}
		})
	}
	running.Wait()

	var all copies.Receipts
	for i, run := range runs {
		for _, r := range run {
			all = appendMerged(all, r)
		}
		if errs[i] != nil {
			return all, errs[i]
		}
	}
	return all, nil
}

func appendMerged(all copies.Receipts, r copies.Receipt) copies.Receipts {
	if len(all) > 0 {
		if last := &all[len(all)-1]; last.End == r.From && last.Fingerprint == r.Fingerprint && last.Gap == r.Gap {
			last.End = r.End
			return all
		}
	}
	return append(all, r)
}
