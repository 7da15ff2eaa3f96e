package rewrite

import (
	"encoding/binary"
	"errors"
	"math"

	"millrace/engine/model"
)

// buildKeyMap maps each key in the dirty range to its last offset. The result then ends with the job's inputs, or at the offset at which
// the map became full.
func (c *compactor) buildKeyMap(r *Rewriter) error {
	from := c.filter.Dirty
	c.result.End = from
	note := func(a *storedAppend) error {
		h := &a.header
		if h.Kind != model.KindData || h.LastOffset < from || a.patched || c.transactions.isAborted(h) {
			return nil
		}
		stopped, err := c.noteKeys(a, from)
		if err != nil || stopped < 0 {
			return err
		}
		c.result.End = stopped
		c.result.Full = true
		return errEnough
	}

	for i := range r.job.Inputs {
		in := &r.job.Inputs[i]
		if in.Meta.End <= from {
			continue
		}
		if err := r.each(in, note); errors.Is(err, errEnough) {
			break
		} else if err != nil {
			return err
		}
		c.result.End = in.Meta.End
	}
	return nil
}

// judgedRecord holds the fields of a record that decide whether it is retained.
type judgedRecord struct {
	hash           keyHash
	offset         int64
	timestampDelta int64
	keyed          bool
	tombstone      bool
	replaced       bool // superseded by a later record of its key; only offset is then set
}

// judgeBatch is how many slots of the key map are prefetched together. Without prefetching, each look-up among a million
// keys is a cache miss of 300 ns.
const judgeBatch = 128

// parse decodes an append into c.records and hashes the keys at offsets [from, to). Superseded records are not decoded.
func (c *compactor) parse(a *storedAppend, from, to int64) error {
	h := &a.header
	c.records = c.records[:0]
	if h.Packed() {
		return c.parsePacked(a, from, to)
	}

	rest := a.bytes[model.HeaderSize:]
	for range h.BlockCount {
		var block model.BlockHeader
		if err := block.Parse(rest); err != nil {
			return a.damage(err)
		}

		records := rest[model.BlockHeaderSize:block.Size()]
		for len(records) > 0 {
			if len(records) >= model.RecordOverhead {
				offset, n := recordOffset(records), recordSize(records)
				if n <= len(records) && c.keys.replaced(offset) {
					c.records = append(c.records, judgedRecord{offset: offset, replaced: true})
					records = records[n:]
					continue
				}
			}

			var r model.Record
			n, err := model.ParseRecord(records, &r)
			if err != nil {
				return a.damage(err)
			}
			c.records = append(c.records, c.judged(&r, from, to))
			records = records[n:]
		}
		rest = rest[block.Size():]
	}

	if len(c.records) != int(h.RecordCount) {
		return a.damage(model.ErrMalformed)
	}
	return nil
}

// judged extracts the fields that decide on a record. It hashes the key only at the offsets [from, to).
func (c *compactor) judged(r *model.Record, from, to int64) judgedRecord {
	j := judgedRecord{offset: r.Offset, timestampDelta: r.TimestampDelta, keyed: r.Key != nil, tombstone: r.Value == nil}
	if j.keyed && r.Offset >= from && r.Offset < to {
		j.hash = c.keys.hash(r.Key)
	}
	return j
}

// noteKeys adds the keys of an append's records, from the given offset on, to the key map. It returns the offset of the first
// record whose key does not fit, or -1.
func (c *compactor) noteKeys(a *storedAppend, from int64) (full int64, err error) {
	if err := c.parse(a, from, math.MaxInt64); err != nil {
		return -1, err
	}

	for left := c.records; len(left) > 0; {
		batch := left[:min(judgeBatch, len(left))]
		left = left[len(batch):]
		c.touched += c.keys.touch(batch)
		for i := range batch {
			r := &batch[i]
			if !r.keyed || r.offset < from {
				continue
			}
			fits := c.keys.put(r.hash, r.offset)
			if !fits {
				return r.offset, nil
			}
			c.keys.hasTombstones = c.keys.hasTombstones || r.tombstone
		}
	}
	return -1, nil
}

// recordOffset returns the offset of the record at the start of b.
func recordOffset(b []byte) int64 { return int64(binary.BigEndian.Uint64(b)) }

// recordSize returns the size of the record at the start of b, which must already be validated.
// A record begins with its offset (8 bytes) and the length of the rest (4 bytes).
func recordSize(b []byte) int { return 12 + int(binary.BigEndian.Uint32(b[8:])) }
