package rewrite

import (
	"cmp"
	"errors"
	"slices"

	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// cleanPass is a pass with a Filter: it judges which records of a group of inputs stay.
type cleanPass struct {
	*compactor
	*pass
	// unpacks says that the packed appends of plain inputs are unpacked before they are judged, instead of being compressed again only for
	// the output to unpack them. That is so if they join older records for which unpacking has paid.
	unpacks bool
}

func newCleanPass(c *compactor, p *pass) *cleanPass {
	hasGrown := func(in Input) bool { return in.Meta.GrownBytes > 0 }
	return &cleanPass{compactor: c, pass: p, unpacks: p.job.Format.Unpack && slices.ContainsFunc(p.inputs, hasGrown)}
}

// change opens the output at the first modified append, and copies the input up to its position.
func (p *cleanPass) change(position int64) error {
	if p.writing {
		return nil
	}
	in := &p.inputs[0]
	if err := p.begin(in.Meta.Base); err != nil || position == ondisk.SegmentHeaderSize {
		return err
	}

	err := p.each(in, func(a *storedAppend) error {
		if a.position >= position {
			return errEnough
		}
		return p.copy(a)
	})
	if errors.Is(err, errEnough) {
		return nil
	}
	return err
}

// verdict describes the records of one batch that survive compaction.
type verdict struct {
	kept       int
	tombstones bool  // a kept record in the compacted range is a tombstone
	latest     int64 // largest timestamp delta of the kept records
}

// take copies, rewrites or drops an append. The last append of a group is always kept, at least as an empty one, so that the segment's
// end offset can be read from the file.
func (p *cleanPass) take(a *storedAppend) error {
	p.output.GrownRatio = a.input.Meta.GrownRatio()
	if p.unpacks && !a.input.Meta.Compressed {
		p.unpack(a)
	}

	h := &a.header
	last := h.LastOffset+1 == p.last().End
	if h.Kind == model.KindEmpty {
		if last || h.Lost() || p.filter.keepsHeader(h) {
			return p.copy(a)
		}
		// The append is dropped by opening the output without copying it.
		return p.change(a.position)
	}

	v, err := p.judge(a)
	if err != nil {
		return err
	}

	// The first compaction that keeps a tombstone stamps the append with the time from which it may go (KIP-534).
	hadHorizon := h.Flags&model.FlagDeleteHorizon != 0
	var horizon int64
	if v.tombstones {
		horizon = p.filter.deleteHorizon(h)
	}
	hasHorizon := horizon != 0

	// The store schedules the next compaction by what the tombstones wait for: a higher TombstoneBound, or their horizon.
	if hasHorizon && horizon <= p.filter.Now && h.LastOffset >= p.filter.TombstoneBound {
		p.result.Held = cmp.Or(p.result.Held, h.LastOffset+1)
	} else if hasHorizon && (p.result.Horizon == 0 || horizon < p.result.Horizon) {
		p.result.Horizon = horizon
	}
	p.removed += int64(h.RecordCount) - int64(v.kept)

	sameHeader := horizon == h.DeleteHorizon && hasHorizon == hadHorizon
	if v.kept == int(h.RecordCount) && sameHeader {
		return p.copy(a)
	}

	if err := p.change(a.position); err != nil {
		return err
	}
	changed := *h
	changed.DeleteHorizon = horizon
	changed.Flags &^= model.FlagDeleteHorizon
	if hasHorizon {
		changed.Flags |= model.FlagDeleteHorizon
	}

	switch {
	case v.kept == int(h.RecordCount):
		return p.addHeader(&changed, a.bytes)
	case v.kept > 0:
		return p.addKept(&changed, a, v.latest)
	case last || p.filter.keepsHeader(h):
		return p.addEmpty(&changed)
	}
	return nil
}

// copy retains an append unchanged. Before the first change it writes nothing, since change copies the whole prefix.
func (p *cleanPass) copy(a *storedAppend) error {
	if !p.writing {
		return nil
	}
	return p.output.Add(&a.header, a.bytes)
}

// judge decides which records of an append to keep, and stores the result in p.kept. A record is kept if it is the last of its
// key and not an expired tombstone (KIP-58, KIP-534). Records that the key map does not cover are kept, and those
// without a key that it covers are not. A marker, an aborted append or a placeholder is judged as a whole, without p.kept.
func (p *cleanPass) judge(a *storedAppend) (v verdict, err error) {
	h := &a.header
	if h.Kind == model.KindControl {
		return p.judgeMarker(h), nil
	}
	if p.transactions.isAborted(h) {
		return v, nil
	}
	if a.patched {
		p.transactions.retained[h.ProducerID] = true
		return verdict{kept: 1}, nil
	}

	v, known := p.judgeUnread(h)
	if !known {
		if v, err = p.judgeRecords(a); err != nil {
			return v, err
		}
	}

	// TombstoneBound protects the tombstones of the last append, so this one has only records without a key.
	if v.kept == 0 && h.LastOffset+1 == p.filter.LastStable { //rule: compaction keeps the last append; off: false
		v.kept = int(h.RecordCount)
	}

	// judgeMarker keeps the marker of a transaction that still has records.
	if v.kept > 0 && h.Flags&model.FlagTransactional != 0 {
		p.transactions.retained[h.ProducerID] = true
	}
	return v, nil
}

// judgeRecords is the part of judge that reads the records.
func (p *cleanPass) judgeRecords(a *storedAppend) (v verdict, err error) {
	// Only the keys below the bitmap have to be hashed and looked up.
	if err := p.parse(a, 0, p.keys.bitmapFrom); err != nil {
		return v, err
	}
	p.kept = p.kept[:0]
	v.latest = ondisk.NoTimestamp
	expired := p.filter.expired(&a.header)

	for left := p.records; len(left) > 0; {
		batch := left[:min(judgeBatch, len(left))]
		left = left[len(batch):]
		if batch[0].offset < p.keys.bitmapFrom {
			p.touched += p.keys.touch(batch)
		}

		for i := range batch {
			r := &batch[i]
			stays := true
			if r.offset < p.result.End {
				if r.offset < p.keys.bitmapFrom {
					stays = r.keyed && p.keys.get(r.hash) <= r.offset
				} else {
					stays = !r.replaced
				}
				if r.tombstone && expired {
					stays = false
				}
				if r.tombstone && stays {
					v.tombstones = true
				}
			}
			if stays {
				v.kept++
				v.latest = max(v.latest, r.timestampDelta)
			}
			p.kept = append(p.kept, stays)
		}
	}
	return v, nil
}

// keepsHeader reports whether an append is among the last of a producer, or the last of a leader epoch.
func (f *Filter) keepsHeader(h *model.AppendHeader) bool {
	if r, ok := f.Recent[h.ProducerID]; ok && h.BaseSequence >= 0 && h.ProducerEpoch == r.Epoch {
		if h.LastOffset >= r.From || h.LastSequence == r.SequenceBefore {
			return true
		}
	}

	last, known := f.Last[h.ProducerID]
	lastOfProducer := known && last == LastAppend{Epoch: h.ProducerEpoch, Sequence: h.LastSequence, Offset: h.LastOffset}
	_, lastOfEpoch := slices.BinarySearch(f.EpochStarts, h.LastOffset+1)
	return lastOfProducer || lastOfEpoch
}
