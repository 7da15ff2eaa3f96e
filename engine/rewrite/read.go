package rewrite

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"

	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// cleanReadBytes is how much compaction reads at once.
const cleanReadBytes = 128 << 10

// appendReader reads and verifies a segment's appends in order. It reads into its own buffer, because a page fault on a mapping
// would stall the whole thread rather than just the goroutine.
type appendReader struct {
	compactor *compactor
	segment   *Segment // nil if no segment is open
	file      *ondisk.SegmentFile
	buffer    []byte
	window    []byte // the unread part of buffer, beginning at position
	position  int64  // of the next append
	limit     int64
	next      int64 // the lowest valid base offset of the next append

	lost        []Lost // the segment's lost damage that has not been passed yet
	lostRead    int    // how many bytes of lost[0].Placeholders have been returned
	placeholder bool   // the append that read returned last is a placeholder, without readable records
}

// open starts reading a segment. The file is closed by the next open or by close.
func (r *appendReader) open(s *Segment) error {
	r.close()

	// A segment that is lost as a whole may have no file.
	allLost := len(s.Lost) > 0 && s.Lost[0].To-s.Lost[0].From >= s.Meta.Bytes-ondisk.SegmentHeaderSize
	if !allLost {
		file, err := ondisk.FormatOf(s.Meta.Compressed).Open(r.compactor.fs, s.Path)
		if err != nil {
			return fmt.Errorf("open segment: %w: %w", ondisk.ErrUnreadable, err)
		}
		r.file = file
	}

	if r.buffer == nil {
		r.buffer = make([]byte, cleanReadBytes)
	}
	r.segment = s
	r.lost = s.Lost
	r.lostRead = 0
	r.window = r.buffer[:0]
	r.position, r.limit = ondisk.SegmentHeaderSize, s.Meta.Bytes
	r.next = s.Meta.Base
	return nil
}

func (r *appendReader) close() {
	if r.file != nil {
		r.file.Close()
	}
	r.segment = nil
	r.file = nil
	r.window = nil
}

// more reports whether another append must follow. That includes a file that ends before its end offset: the next read then fails,
// so that the missing records are not mistaken for compacted ones.
func (r *appendReader) more() bool { return r.position < r.limit || r.next < r.segment.Meta.End }

// read returns the next append with its checksums verified; its bytes are valid until the next call. At damage that the job lists as
// lost, it returns the placeholders instead.
func (r *appendReader) read(h *model.AppendHeader) ([]byte, error) {
	identity := r.compactor.job.Shard.Identity()
	r.placeholder = false
	if len(r.lost) > 0 && r.lost[0].From == r.position {
		return r.readLost(h, identity)
	}

	if err := r.fill(model.HeaderSize); err != nil {
		return nil, err
	}
	if err := h.Parse(r.window, identity); err != nil {
		return nil, r.damage(err)
	}
	if h.BaseOffset < r.next {
		return nil, r.damage(fmt.Errorf("%w: base offset %d after %d", model.ErrOrder, h.BaseOffset, r.next-1))
	}

	if err := r.fill(int(h.Length)); err != nil {
		return nil, err
	}
	b := r.window[:h.Length]
	if err := h.Verify(b, identity); err != nil {
		return nil, r.damage(err)
	}

	r.window = r.window[h.Length:]
	r.position += int64(h.Length)
	r.next = h.LastOffset + 1
	return b, nil
}

// readLost returns the next append that stands for the damage at the position.
func (r *appendReader) readLost(h *model.AppendHeader, identity uint32) ([]byte, error) {
	lost := &r.lost[0]
	b := lost.Placeholders[r.lostRead:]
	if err := h.Parse(b, identity); err != nil {
		return nil, r.damage(err)
	}

	r.placeholder = h.Kind == model.KindData
	r.next = h.LastOffset + 1
	r.lostRead += int(h.Length)

	if r.lostRead == len(lost.Placeholders) { // Reading continues in the file, behind the damage.
		r.window = r.buffer[:0]
		r.position = lost.To
		r.lost = r.lost[1:]
		r.lostRead = 0
	}
	return b[:h.Length], nil
}

// fill reads until the window holds at least n bytes. Before a read it may wait for the store, which can throttle or cancel the job.
func (r *appendReader) fill(n int) error {
	have := len(r.window)
	if have >= n {
		return nil
	}
	if r.position+int64(n) > r.limit {
		return r.damage(model.ErrShort)
	}

	if n > len(r.buffer) {
		grown := make([]byte, n)
		copy(grown, r.window)
		r.buffer = grown
	} else {
		copy(r.buffer, r.window)
	}

	end := int(min(int64(len(r.buffer)), r.limit-r.position))
	if err := r.compactor.pace(end-have, 0 /* written */); err != nil {
		return err
	}
	got, err := r.file.ReadAt(r.buffer[have:end], r.position+int64(have))
	if err != nil && !(errors.Is(err, io.EOF) && got == end-have) {
		return fmt.Errorf("read segment %s at %d: %w: %w", r.segment.Path, r.position, ondisk.ErrUnreadable, err)
	}
	r.window = r.buffer[:end]
	return nil
}

// damage wraps err as ErrCorrupt at the reader's position.
func (r *appendReader) damage(err error) error {
	return fmt.Errorf("%w: segment %s at %d: %w", ondisk.ErrCorrupt, r.segment.Path, r.position, err)
}

// recordSize returns the size of the record at the start of b, which must already be validated.
// A record begins with its offset (8 bytes) and the length of the rest (4 bytes).
func recordSize(b []byte) int { return 12 + int(binary.BigEndian.Uint32(b[8:])) }

// buildKeyMap maps each key in the dirty range to its last offset. It returns the end of the job's segments, or the offset at
// which the map became full.
func (c *compactor) buildKeyMap() (end int64, full bool, err error) {
	from := c.job.From
	end = from
	for i := range c.job.Segments {
		s := &c.job.Segments[i]
		if s.Meta.End <= from {
			continue
		}

		if err := c.reader.open(s); err != nil {
			return 0, false, err
		}
		for c.reader.more() {
			var h model.AppendHeader
			b, err := c.reader.read(&h)
			if err != nil {
				return 0, false, err
			}
			if h.Kind != model.KindData || h.LastOffset < from || c.reader.placeholder || c.transactions.isAborted(&h) {
				continue
			}

			stopped, err := c.noteKeys(&h, b, from)
			if err != nil {
				return 0, false, err
			}
			if stopped >= 0 {
				return stopped, true, nil
			}
		}
		end = max(end, c.reader.next)
	}
	return end, false, nil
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
func (c *compactor) parse(h *model.AppendHeader, b []byte, from, to int64) error {
	c.records = c.records[:0]
	if h.Packed() {
		return c.parsePacked(h, b, from, to)
	}

	rest := b[model.HeaderSize:]
	for range h.BlockCount {
		var block model.BlockHeader
		if err := block.Parse(rest); err != nil {
			return c.reader.damage(err)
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
				return c.reader.damage(err)
			}
			c.records = append(c.records, c.judged(&r, from, to))
			records = records[n:]
		}
		rest = rest[block.Size():]
	}

	if len(c.records) != int(h.RecordCount) {
		return c.reader.damage(model.ErrMalformed)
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
func (c *compactor) noteKeys(h *model.AppendHeader, b []byte, from int64) (full int64, err error) {
	if err := c.parse(h, b, from, math.MaxInt64); err != nil {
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
