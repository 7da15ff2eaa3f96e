package engine

import (
	"bytes"
	"fmt"
	"math"

	"millrace/engine/model"
	"millrace/packed"
	"millrace/packed/packedtest"
)

// compareStored reads whole appends from an offset on, and compares their bounds, records and times.
func (h *history) compareStored(i int, sh *Shard, from int64, maxBytes int) {
	m := h.shards[i]
	appendOf := map[int64]modelAppend{}
	for _, a := range m.appends {
		appendOf[a.base] = a
		appendOf[a.last] = a
	}

	got := map[int64][]byte{}
	var s Stored
	defer s.Release()
	for next := from; next < m.end && !h.t.Failed(); next = s.Next() {
		if err := sh.Reader().ReadStored(&s, next, m.end, maxBytes); err != nil || s.Next() <= next {
			if !h.disk.IsCut() {
				h.t.Errorf("shard %d: stored appends from %d end at %d: %v", i, next, s.Next(), err)
			}
			return
		}

		var header model.AppendHeader
		for b := s.Bytes(); len(b) > 0; b = b[header.Length:] {
			if err := header.Verify(b, sh.identity); err != nil {
				h.t.Fatalf("shard %d: stored appends from %d: %v", i, next, err)
			}
			a, known := appendOf[header.BaseOffset]
			if known && header.Kind == model.KindData && (a.base != header.BaseOffset || a.last != header.LastOffset) {
				h.t.Errorf("shard %d: %+v is stored as %+v", i, a, header)
			}

			_, err := packedtest.Walk(packed.Whole(&header, b[:header.Length]), func(r *model.Record) {
				got[r.Offset] = bytes.Clone(r.Value)
				if at := header.BaseTimestamp + r.TimestampDelta; r.Offset >= m.start && at != m.times[r.Offset] {
					h.t.Errorf("shard %d offset %d: time %d, want %d", i, r.Offset, at, m.times[r.Offset])
				}
			})
			if err != nil {
				h.t.Errorf("shard %d: append at %d: %v", i, header.BaseOffset, err)
			}
		}
	}

	for offset := from; offset < m.end && !h.t.Failed(); offset++ {
		if !m.right(offset, got[offset]) {
			h.t.Errorf("shard %d offset %d: stored %x, want %x", i, offset, head(got[offset]), head(m.values[offset]))
		}
	}
}

// compareTimes compares lookups by time with the records that compaction has left below the high watermark.
func (h *history) compareTimes(i int, sh *Shard, highWatermark int64) {
	m := h.shards[i]
	values, err := tryReadAll(h.t, sh, m.start, math.MaxInt32)
	if err != nil {
		if !h.disk.IsCut() {
			h.t.Errorf("shard %d: %v", i, err)
		}
		return
	}

	// lowest returns the first offset from one on whose timestamp is at least ts, or -1.
	lowest := func(from, ts int64) int64 {
		for o := max(from, m.start); o < highWatermark; o++ {
			if values[o] != nil && m.times[o] >= ts {
				return o
			}
		}
		return -1
	}
	check := func(question string, want, offset, timestamp int64, epoch int32, found bool, err error) {
		right := found == (want >= 0) && (!found || (offset == want && timestamp == m.times[want] && epoch == sh.EpochAt(want)))
		if (err != nil || !right) && !h.disk.IsCut() {
			h.t.Errorf("shard %d below %d: %s is %d at offset %d in epoch %d (%v, %v), want %d at %d",
				i, highWatermark, question, timestamp, offset, epoch, found, err, m.times[want], want)
		}
	}
	first := func(from, ts int64) {
		offset, timestamp, epoch, found, err := sh.Reader().OffsetForTimestamp(from, ts)
		check(fmt.Sprintf("the first timestamp of at least %d from %d on", ts, from), lowest(from, ts), offset, timestamp, epoch, found, err)
	}
	largest := func(from int64) (want int64) {
		want = -1
		for o := lowest(from, 0); o >= 0; o = lowest(o+1, m.times[o]+1) {
			want = o
		}
		offset, timestamp, epoch, found, err := sh.Reader().MaxTimestamp(from)
		check(fmt.Sprintf("the largest timestamp from %d on", from), want, offset, timestamp, epoch, found, err)
		return want
	}

	// Segments, chunks, index entries and appends each note their largest timestamp. A search that begins just behind such a record
	// must do without the note, and one for that very timestamp must not pass it.
	from := int64(0)
	for range 5 {
		at := largest(from)
		if at < 0 {
			break
		}
		first(from, m.times[at])
		from = at + 1
	}

	first(0, h.clock.UnixMilli()-h.random.Int64N(3_000_000)+1000)
	if m.end > m.start {
		drawn := func() int64 { return m.start + h.random.Int64N(m.end-m.start) }
		first(0, m.times[drawn()]+h.random.Int64N(2))
		first(drawn(), m.times[drawn()]+h.random.Int64N(2))
		largest(drawn())
	}
}

// noteForms counts the forms in which a log has its records.
func (h *history) noteForms(sh *Shard) {
	for _, s := range sh.list.Load().segments {
		switch {
		case s.unpacked() && s.compacted:
			h.saw("reads of unpacked and compacted segments")
		case s.unpacked():
			h.saw("reads of unpacked segments")
		case s.compressed:
			h.saw("reads of other compressed segments")
		}
	}
}
