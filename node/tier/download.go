package tier

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"millrace/engine"
	"millrace/engine/chunkcache"
	"millrace/engine/model"
	"millrace/engine/tierformat"
	"millrace/internal/sleep"
	"millrace/meta/cluster"
)

// A replica that is to lead must first continue the records in the store (see Prepare). A compacted log that is too short is replaced
// whole, by download. Any other log may only get its missing end, by extend. An object's footer lists the aborted transactions that
// overlap it, each from First to its marker at Last.

// download replaces a compacted log with its backup in the store. An interrupted download leaves the log short, so it starts
// over. A lost object is skipped only if the topic allows unclean elections, since older values and deleted keys then reappear.
func (s *Service) download(ctx context.Context, p *partition, shard *engine.Shard, epoch int32, t cluster.Tier) error {
	entries, err := s.objects.entries(ctx, p.id, t)
	if err != nil {
		return err
	}

	// The local log is deleted only if the store has an intact copy, and kept aside otherwise. An outage fails this attempt.
	if err = s.mayEmpty(ctx, shard, t); asBadObject(err) != nil {
		err = s.setAside(p, shard, t.Start, err)
	} else if err == nil {
		err = shard.Reset(t.Start)
	}
	if err != nil {
		return err
	}

	d := &replay{shard: shard, next: t.Start, open: map[int64]int16{}, done: make(chan error, 1)}
	for _, e := range entries {
		switch err := s.downloadObject(ctx, p, d, epoch, t, e); {
		case err == nil:
		case !missingOrDamaged(err):
			return err
		case !shard.Config().UncleanLeaderElection:
			return fmt.Errorf("offsets %d to %d are lost: put the object back, or go on without them by the topic config "+
				"unclean.leader.election.enable=true: %w", e.From, e.End-1, err)
		default:
			s.report(p, slog.LevelError, "records are lost: consumers skip their offsets",
				"offset", d.next, "next_good_offset", e.End, "err", err)
			if e.End == t.End {
				break // The last object is replaced after the loop.
			}
			_, lastEpoch, _ := shard.Tail()
			if err := d.giveUp(ctx, e.End, max(lastEpoch, 0)); err != nil {
				return err
			}
		}
	}
	if d.next >= t.End {
		return nil
	}

	// The last object is lost, and with it the outcome of the open transactions.
	head := &tierformat.Footer{End: t.End, Uploaded: time.Now().UnixMilli()}
	for producer := range d.open {
		head.Aborted = append(head.Aborted, model.Aborted{ProducerID: producer, Last: t.End})
	}
	last := lostAppends(shard.Identity(), epoch, d.next, t.End)
	d.next = t.End
	return d.store(ctx, d.appendMarkers(last, head, epoch))
}

// extend downloads the end of a log that is merely short, and reports whether it has got all of it. If not, catchUp empties the log.
// It does not begin if the missing part is larger than the log, since it is then cheaper to empty the log, and have package repair
// verify the store's copy of it.
func (s *Service) extend(ctx context.Context, p *partition, shard *engine.Shard, epoch int32, t cluster.Tier) bool {
	state := shard.State()
	// A log without a record in the tier's range cannot be compared with the store, and one that reaches the tier's end has diverged from
	// it.
	if state.LogEnd <= max(state.LogStart, t.Start) || state.LogEnd >= t.End {
		return false
	}
	entries, err := s.objects.entriesFrom(ctx, p.id, t, state.LogEnd)
	if err != nil || entries.Sum().Bytes > shard.Reader().LogBytes() {
		return false
	}
	if same, err := s.sameAt(ctx, shard, t, state.LogEnd-1); err != nil || !same {
		return false
	}

	d := &replay{shard: shard, next: state.LogEnd, open: map[int64]int16{}, done: make(chan error, 1)}
	for _, producer := range shard.Producers() {
		if producer.TransactionStart >= 0 {
			d.open[producer.ID] = producer.Epoch
		}
	}

	// downloadObject begins at t.Start, and t is a copy.
	t.Start = state.LogEnd
	for _, e := range entries {
		if s.downloadObject(ctx, p, d, epoch, t, e) != nil {
			return false
		}
	}
	return true
}

// downloadObject appends the records of the object e, from t.Start on, to the local log. After the tier's last record it ends the
// transactions that are still open.
func (s *Service) downloadObject(ctx context.Context, p *partition, d *replay, epoch int32, t cluster.Tier, e tierformat.Entry) error {
	f, err := s.objects.footer(ctx, d.shard.ID(), e.Ref)
	if err != nil {
		return err
	}
	for _, of := range listedPart(f, e).ChunksFrom(t.Start) {
		c, err := s.awaitChunk(ctx, p, logKey{d.shard, epoch}, max(of.Base, t.Start), t.End)
		if err != nil {
			return err
		}
		err = d.storeChunk(ctx, c, f, epoch, of.End == t.End)
		c.Release()
		if err != nil {
			return err
		}
	}
	return nil
}

// awaitChunk leases a chunk through the cache, to benefit from its memory limit and prefetching. It has no deadline, since a
// download that times out starts from scratch, and would never finish on a slow link. The store's own deadlines detect a
// stalled request. Offsets from end on are not prefetched.
func (s *Service) awaitChunk(ctx context.Context, p *partition, key logKey, offset, end int64) (*chunkcache.Chunk, error) {
	for {
		if _, err := s.tierIn(p.id, key.epoch); err != nil {
			return nil, err
		}
		changed := s.cache.NextChange()
		if c, err := s.leaseChunk(key, offset, end); !errors.Is(err, ErrLoading) {
			return c, err
		}
		select {
		case <-changed:
		case <-time.After(time.Second): // recheck the epoch, and retry if the cache had too many misses
		case <-ctx.Done():
			return nil, s.objects.gaveUp(ctx)
		}
	}
}

// replay appends downloaded chunks to a log.
type replay struct {
	shard *engine.Shard
	next  int64           // the next offset to append
	open  map[int64]int16 // the epoch of each producer whose transaction has no marker yet
	done  chan error

	aborted []model.Aborted // those that overlap the object of the last chunk
}

// storeChunk appends one downloaded chunk of object f to the local log. After the tier's last chunk, it also appends markers for the
// transactions that are still open. An empty chunk stands for offsets that were compacted away or lost.
func (r *replay) storeChunk(ctx context.Context, c *chunkcache.Chunk, f *tierformat.Footer, epoch int32, last bool) error {
	r.shard.CompressSoon(r.next) // The disk may have room for the records only as the store has them.
	r.aborted = f.Aborted
	if c.Empty() {
		if err := r.recreateMarkers(ctx, c); err != nil {
			return err
		}
	}
	appends := r.take(c.Appends())
	if last {
		// Clip keeps the markers out of the cache's buffer.
		appends = r.appendMarkers(slices.Clip(appends), f, epoch)
	}
	return r.store(ctx, appends)
}

// giveUp fills the offsets of lost records, up to end, with the markers that they may have had. An upload stops at the last stable offset,
// so the last object lists the open transactions that were aborted, and the others were committed. An Offset of -1 says that the offset of
// the marker is unknown. A transaction that was aborted at or after end stays open, since its marker is still to come.
func (r *replay) giveUp(ctx context.Context, end int64, epoch int32) error {
	var outcomes []engine.Outcome
	for _, producer := range slices.Sorted(maps.Keys(r.open)) {
		o := engine.Outcome{ProducerID: producer, ProducerEpoch: r.open[producer], Commit: true, Offset: -1}
		for _, a := range r.aborted {
			if a.ProducerID == producer && a.First < r.next && r.next <= a.Last {
				o.Commit = false
				o.Offset = a.Last
			}
		}
		if o.Offset < end {
			outcomes = append(outcomes, o)
		}
	}

	return r.store(ctx, r.take(lostAppends(r.shard.Identity(), epoch, r.next, end, outcomes...)))
}

// recreateMarkers stores the markers that were among the damaged records which an empty chunk replaces. Without them, the
// producer's next commit would also commit the aborted records.
func (r *replay) recreateMarkers(ctx context.Context, c *chunkcache.Chunk) error {
	var gap model.AppendHeader
	_ = gap.Parse(c.Appends(), r.shard.Identity()) // verified before
	if gap.Lost() {
		return r.giveUp(ctx, c.End, gap.LeaderEpoch)
	}

	// Earlier releases did not tell lost records from compacted ones, so only the aborts are known.
	var markers []byte
	for _, a := range c.Aborted() {
		if _, open := r.open[a.ProducerID]; open && a.Last >= r.next && a.Last < c.End {
			r.next = a.Last
			markers = r.appendMarker(markers, a.ProducerID, false, gap.LeaderEpoch, time.Now().UnixMilli())
		}
	}
	return r.store(ctx, markers)
}

// take drops the leading appends that the local log already has, and returns the rest, which the caller must store. It advances r.next
// past them, and notes which transactions they open or end.
func (r *replay) take(appends []byte) []byte {
	var h model.AppendHeader
	skipped := 0
	for at := 0; at < len(appends); at += int(h.Length) {
		_ = h.Parse(appends[at:], r.shard.Identity()) // verified before
		switch {
		case h.LastOffset < r.next:
			skipped += int(h.Length)
			continue
		case h.Kind == model.KindControl:
			delete(r.open, h.ProducerID)
		case h.Kind == model.KindData && h.Flags&model.FlagTransactional != 0:
			r.open[h.ProducerID] = h.ProducerEpoch
		}
		r.next = h.LastOffset + 1
	}
	return appends[skipped:]
}

// appendMarkers appends the markers that were not uploaded, for all transactions that are still open. They had all ended, since
// the head stops at the last stable offset, and its footer lists the aborted ones.
func (r *replay) appendMarkers(dst []byte, head *tierformat.Footer, epoch int32) []byte {
	for _, producer := range slices.Sorted(maps.Keys(r.open)) {
		aborted := slices.ContainsFunc(head.Aborted, func(a model.Aborted) bool { return a.ProducerID == producer && a.Last >= head.End })
		dst = r.appendMarker(dst, producer, !aborted, epoch, head.Uploaded)
	}
	return dst
}

// appendMarker ends a producer's open transaction at the next offset.
func (r *replay) appendMarker(dst []byte, producer int64, commit bool, epoch int32, timestamp int64) []byte {
	h := model.AppendHeader{Kind: model.KindControl, Flags: model.FlagControl | model.FlagTransactional, LeaderEpoch: epoch,
		BaseTimestamp: timestamp, MaxTimestamp: timestamp, ProducerID: producer, ProducerEpoch: r.open[producer],
		BaseSequence: -1, LastSequence: -1}
	var b model.Builder
	b.Begin(dst, r.shard.Identity(), &h, r.next)
	b.AddMarker(r.next, model.Marker{Commit: commit})
	delete(r.open, producer)
	r.next++
	return b.Finish(&h)
}

// store writes appends to the shard and waits until they are stored.
func (r *replay) store(ctx context.Context, appends []byte) error {
	for attempt := 0; len(appends) > 0; attempt++ {
		err := r.shard.AppendStored(appends, r)
		if err == nil {
			return <-r.done
		}
		if !errors.Is(err, engine.ErrBackpressure) || !sleep.For(ctx, backoff(attempt)) {
			return err
		}
	}
	return nil
}

// Stored implements engine.Completion.
func (r *replay) Stored(err error) { r.done <- err }
