package tier

import (
	"context"
	"errors"
	"maps"
	"slices"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/engine/tierformat"
)

// replay appends the chunks of a backup to an empty log.
type replay struct {
	shard *engine.Shard
	next  int64           // offset
	open  map[int64]int16 // the epoch of each producer whose transaction has no marker yet
	done  chan error
}

// take returns the appends of a chunk that the log does not have, and notes their transactions.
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

// appendMarkers ends the transactions whose markers were not uploaded. All had ended, since the head stops at the last stable
// offset, and its footer lists the aborted ones.
func (r *replay) appendMarkers(dst []byte, head *tierformat.Footer, epoch int32) []byte {
	var b model.Builder
	for _, producer := range slices.Sorted(maps.Keys(r.open)) {
		aborted := slices.ContainsFunc(head.Aborted, func(a model.Aborted) bool { return a.ProducerID == producer && a.Last >= head.End })
		h := model.AppendHeader{Kind: model.KindControl, Flags: model.FlagControl | model.FlagTransactional, LeaderEpoch: epoch,
			BaseTimestamp: head.Uploaded, MaxTimestamp: head.Uploaded, ProducerID: producer, ProducerEpoch: r.open[producer], BaseSequence: -1, LastSequence: -1}
		b.Begin(dst, r.shard.Identity(), &h, r.next)
		b.AddMarker(r.next, model.Marker{Commit: !aborted})
		dst, r.next = b.Finish(&h), r.next+1
	}
	return dst
}

// store waits until the shard has the appends.
func (r *replay) store(ctx context.Context, appends []byte) error {
	for attempt := 0; len(appends) > 0; attempt++ {
		err := r.shard.AppendStored(appends, r)
		if err == nil {
			return <-r.done
		}
		if !errors.Is(err, engine.ErrBackpressure) || !sleep(ctx, backoff(attempt)) {
			return err
		}
	}
	return nil
}

// Stored implements engine.Completion.
func (r *replay) Stored(err error) { r.done <- err }
