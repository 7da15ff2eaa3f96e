package engine

import (
	"bytes"
	"math"

	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/packed"
	"millrace/packed/packedtest"
)

// heldLease is a Span or a Stored, and the bytes that it had at first.
type heldLease struct {
	lease interface {
		Bytes() []byte
		Release()
	}
	bytes []byte
}

// lease takes a lease as a consumer or a follower does, and holds it across later steps.
func (h *history) lease(i int) {
	sh, m := h.shard(i), h.shards[i]
	if len(h.leases) > 4 {
		h.endLeases()
	}
	if m.start == m.end {
		return
	}

	from, maxBytes := m.start+h.random.Int64N(m.end-m.start), 1<<h.random.IntN(20)
	var held heldLease
	var err error
	if h.random.IntN(2) == 0 {
		sp := new(Span)
		held.lease = sp
		err = sh.Reader().ReadLoaded(sp, from, m.end, maxBytes)
	} else {
		s := new(Stored)
		held.lease = s
		err = sh.Reader().ReadForReplica(s, from, m.end, maxBytes)
	}
	if err != nil {
		if !h.disk.IsCut() {
			h.t.Errorf("shard %d: lease at %d: %v", i, from, err)
		}
		return
	}
	held.bytes = bytes.Clone(held.lease.Bytes())
	h.leases = append(h.leases, held)
}

// endLeases checks that the leases still have their bytes, and releases them.
func (h *history) endLeases() {
	for _, held := range h.leases {
		h.saw("leases")
		if !bytes.Equal(held.lease.Bytes(), held.bytes) && !h.disk.IsCut() {
			h.t.Errorf("the %d bytes of a lease have changed", len(held.bytes))
		}
		held.lease.Release()
	}
	h.leases = nil
}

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

// compareTimes compares lookups by time with the records that compaction has left.
func (h *history) compareTimes(i int, sh *Shard) {
	m := h.shards[i]
	left, err := tryReadAll(h.t, sh, m.start, math.MaxInt32)
	if err != nil {
		if !h.disk.IsCut() {
			h.t.Errorf("shard %d: %v", i, err)
		}
		return
	}

	ts := h.clock.UnixMilli() - h.random.Int64N(3_000_000) + 1000
	if m.end > m.start && h.random.IntN(2) == 0 {
		ts = m.times[m.start+h.random.Int64N(m.end-m.start)] + h.random.Int64N(2)
	}
	first, latest := int64(-1), int64(-1)
	most := int64(ondisk.NoTimestamp)
	for o := m.start; o < m.end; o++ {
		if left[o] != nil && first < 0 && m.times[o] >= ts {
			first = o
		}
		if left[o] != nil && m.times[o] > most {
			most, latest = m.times[o], o
		}
	}

	offset, timestamp, _, found, err := sh.Reader().OffsetForTimestamp(0, ts)
	wrong := err != nil || found != (first >= 0) || (found && (offset != first || timestamp != m.times[first]))
	if wrong && !h.disk.IsCut() {
		h.t.Errorf("shard %d: offset for %d is %d (%d, %v, %v), want %d", i, ts, offset, timestamp, found, err, first)
	}

	offset, timestamp, _, found, err = sh.Reader().MaxTimestamp(0)
	wrong = err != nil || found != (latest >= 0) || (found && (offset != latest || timestamp != most))
	if wrong && !h.disk.IsCut() {
		h.t.Errorf("shard %d: largest timestamp %d at %d (%v, %v), want %d at %d", i, timestamp, offset, found, err, most, latest)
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
