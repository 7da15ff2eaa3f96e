package rewrite

import (
	"cmp"
	"slices"

	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// cleanPass is the compaction of one group of segments: which records stay, and what is written.
type cleanPass struct {
	*compactor
	group []Segment
	// earliest is the earliest delete horizon among the kept appends, or 0 if there is none.
	earliest int64
	removed  int64
	writing  bool // an append has changed, so the output is open and holds everything before it
}

// cleanGroup writes the retained records of a group of segments to a new file and hands it to the store. A single segment
// without changes is not rewritten. It returns the earliest delete horizon among the kept appends, or 0. It waits until the store has
// swapped the file in, and deletes the unfinished file after an error.
func (c *compactor) cleanGroup(first, count int) (earliest int64, err error) {
	pass := &cleanPass{compactor: c, group: c.job.Segments[first : first+count]}
	defer c.output.Abandon()
	if err := pass.run(); err != nil || !pass.writing {
		return pass.earliest, err
	}

	finished, err := c.output.finish()
	if err != nil {
		return 0, err
	}
	finished.First, finished.Count = first, count
	finished.Removed = pass.removed

	c.report.Segment = finished
	if err := c.reportAndWait(); err != nil {
		return 0, err
	}
	c.output.HandedOver()
	return pass.earliest, nil
}

// run reads the group and writes the records that are kept.
func (p *cleanPass) run() error {
	// A merge always needs an output. So does lost damage, because change could not copy a prefix that ends in the middle of it.
	if len(p.group) > 1 || len(p.group[0].Lost) > 0 {
		if err := p.begin(); err != nil {
			return err
		}
	}

	final := len(p.group) - 1 // the last segment that has appends
	for final > 0 && p.group[final].empty() {
		final--
	}

	for i := range p.group {
		if err := p.reader.open(&p.group[i]); err != nil {
			return err
		}
		unpacks := p.unpacks(&p.group[i])
		for p.reader.more() {
			position := p.reader.position
			var h model.AppendHeader
			b, err := p.reader.read(&h)
			if err != nil {
				return err
			}
			p.output.GrownShare = p.group[i].Meta.GrownShare()
			if unpacks {
				b = p.unpack(&h, b)
			}
			last := i == final && !p.reader.more()
			if err := p.append(&h, b, position, last); err != nil {
				return err
			}
		}
	}
	return nil
}

// begin opens the output.
func (p *cleanPass) begin() error {
	p.writing = true
	return p.output.open(p.group)
}

// change opens the output at the first modified append, and copies the segment up to its position.
func (p *cleanPass) change(position int64) error {
	if p.writing {
		return nil
	}
	if err := p.begin(); err != nil {
		return err
	}
	return p.output.copyPrefix(&p.group[0], position)
}

// verdict describes the records of one batch that survive compaction.
type verdict struct {
	kept       int
	tombstones bool  // a kept record in the compacted range is a tombstone
	latest     int64 // largest timestamp delta of the kept records
}

// append copies, rewrites or drops an append, whose bytes are b. The last append of a group is always kept, at least as an
// empty one, so that the segment's end offset can be read from the file.
func (p *cleanPass) append(h *model.AppendHeader, b []byte, position int64, last bool) error {
	if h.Kind == model.KindEmpty {
		if last || h.Lost() || p.job.keepsHeader(h) {
			return p.copy(h, b)
		}
		// The append is dropped by opening the output without copying it.
		return p.change(position)
	}

	v, err := p.judge(h, b)
	if err != nil {
		return err
	}

	// The first compaction that keeps a tombstone stamps the append with the time from which it may go (KIP-534).
	hadHorizon := h.Flags&model.FlagDeleteHorizon != 0
	var horizon int64
	if v.tombstones {
		horizon = p.job.deleteHorizon(h)
	}
	hasHorizon := horizon != 0

	// The store schedules the next compaction by what the tombstones wait for: a higher TombstoneBound, or their horizon.
	if hasHorizon && horizon <= p.job.Now && h.LastOffset >= p.job.TombstoneBound {
		p.held = cmp.Or(p.held, h.LastOffset+1)
	} else if hasHorizon && (p.earliest == 0 || horizon < p.earliest) {
		p.earliest = horizon
	}
	p.removed += int64(h.RecordCount) - int64(v.kept)

	sameHeader := horizon == h.DeleteHorizon && hasHorizon == hadHorizon
	if v.kept == int(h.RecordCount) && sameHeader {
		return p.copy(h, b)
	}

	if err := p.change(position); err != nil {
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
		return p.output.addHeader(&changed, b)
	case v.kept > 0:
		return p.output.addKept(&changed, b, p.kept, v.latest)
	case last || p.job.keepsHeader(h):
		return p.output.addEmpty(&changed)
	}
	return nil
}

// copy retains an append unchanged. Before the first change it writes nothing, since change copies the whole prefix.
func (p *cleanPass) copy(h *model.AppendHeader, b []byte) error {
	if !p.writing {
		return nil
	}
	return p.output.Add(h, b)
}

// judge decides which records of an append to keep, and stores the result in p.kept. A record is kept if it is the last of its
// key and not an expired tombstone (KIP-58, KIP-534). Records from p.end on, which the key map does not cover, are kept, and those
// below it without a key are not. A marker, an aborted append or a placeholder is judged as a whole, without p.kept.
func (p *cleanPass) judge(h *model.AppendHeader, b []byte) (v verdict, err error) {
	if h.Kind == model.KindControl {
		return p.judgeMarker(h), nil
	}
	if p.transactions.isAborted(h) {
		return v, nil
	}
	if p.reader.placeholder {
		p.transactions.retained[h.ProducerID] = true
		return verdict{kept: 1}, nil
	}

	v, known := p.judgeUnread(h)
	if !known {
		if v, err = p.judgeRecords(h, b); err != nil {
			return v, err
		}
	}

	// TombstoneBound protects the tombstones of the last append, so this one has only records without a key.
	if v.kept == 0 && h.LastOffset+1 == p.job.LastStable { //rule: compaction keeps the last append; off: false
		v.kept = int(h.RecordCount)
	}

	// judgeMarker keeps the marker of a transaction that still has records.
	if v.kept > 0 && h.Flags&model.FlagTransactional != 0 {
		p.transactions.retained[h.ProducerID] = true
	}
	return v, nil
}

// judgeRecords is the part of judge that reads the records.
func (p *cleanPass) judgeRecords(h *model.AppendHeader, b []byte) (v verdict, err error) {
	// Only the keys below the bitmap have to be hashed and looked up.
	if err := p.parse(h, b, 0, p.keys.bitmapFrom); err != nil {
		return v, err
	}
	p.kept = p.kept[:0]
	v.latest = ondisk.NoTimestamp
	expired := p.job.expired(h)

	for left := p.records; len(left) > 0; {
		batch := left[:min(judgeBatch, len(left))]
		left = left[len(batch):]
		if batch[0].offset < p.keys.bitmapFrom {
			p.touched += p.keys.touch(batch)
		}

		for i := range batch {
			r := &batch[i]
			stays := true
			if r.offset < p.end {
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
func (j *Job) keepsHeader(h *model.AppendHeader) bool {
	if r, ok := j.Recent[h.ProducerID]; ok && h.BaseSequence >= 0 && h.ProducerEpoch == r.Epoch {
		if h.LastOffset >= r.From || h.LastSequence == r.SequenceBefore {
			return true
		}
	}

	last, known := j.Last[h.ProducerID]
	lastOfProducer := known && last == LastAppend{Epoch: h.ProducerEpoch, Sequence: h.LastSequence, Offset: h.LastOffset}
	_, lastOfEpoch := slices.BinarySearch(j.EpochStarts, h.LastOffset+1)
	return lastOfProducer || lastOfEpoch
}
