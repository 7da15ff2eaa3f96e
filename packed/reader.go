package packed

import (
	"fmt"
	"math"

	"millrace/engine/model"
	"millrace/perf"
)

// Source is what a Reader reads.
type Source struct {
	// Bytes are whole appends and blocks. If AtBlock, they begin with a block of the append that Header describes.
	Bytes    []byte
	AtBlock  bool
	Header   model.AppendHeader
	Identity uint32
	// From and UpTo select the offsets [From, UpTo).
	From, UpTo int64
	// UnpackBytesMax, if positive, limits the total number of bytes decompressed; see ErrBudget.
	UnpackBytesMax int64
	// Cache, if set, supplies the contents of the packed appends, which are of Shard. Without UnpackBytesMax, the Reader may wait for it.
	Cache *Cache
	Shard model.ShardID
}

// Whole returns the source of all records of one stored append.
func Whole(h *model.AppendHeader, stored []byte) Source {
	return Source{Bytes: stored, Identity: h.Identity, From: h.BaseOffset, UpTo: h.LastOffset + 1}
}

// Reader yields the records of stored appends, including control records, after verifying their checksums. It holds
// the content of at most one packed append. The zero value is ready for Reset.
type Reader struct {
	Pool *perf.Pool // optional
	// Record and the Header of its append are valid from a successful Next until the next call.
	Record model.Record
	Header model.AppendHeader

	source   Source
	unpacker Unpacker
	content  *Content // of the current append, if it is from Source.Cache
	unpacked int64
	records  []byte // unread part of the current block or content
	left     uint32 // records in it
	least    int64  // lowest offset that the next record may have
	raw      []byte
	err      error
}

// Reset starts reading s.
func (r *Reader) Reset(s Source) {
	r.releaseContent()
	r.source, r.Header, r.least = s, s.Header, s.Header.BaseOffset
	r.records, r.left, r.unpacked, r.err = nil, 0, 0, nil
}

// Close frees the decompression buffer, or ends the lease on the cache. The Reader may be Reset afterwards.
func (r *Reader) Close() {
	r.releaseContent()
	r.unpacker.Release()
	r.source.Bytes, r.records, r.left, r.raw, r.Record = nil, nil, 0, nil, model.Record{}
}

// Err returns why Next stopped early: ErrBudget, or an error of package model for damage.
func (r *Reader) Err() error { return r.err }

// NextOffset returns the offset at which to continue. It skips offsets that compaction removed.
func (r *Reader) NextOffset() int64 { return min(r.source.From, r.source.UpTo) }

// Timestamp returns the current record's time in Unix milliseconds.
func (r *Reader) Timestamp() int64 {
	if r.Header.Flags&model.FlagLogAppendTime != 0 {
		return r.Header.MaxTimestamp
	}
	return r.Header.BaseTimestamp + r.Record.TimestampDelta
}

// Raw returns the current record's bytes: an element of a record list if its append is packed, else a stored record.
func (r *Reader) Raw() []byte { return r.raw }

// Next advances to the next record and reports whether there is one.
func (r *Reader) Next() bool {
	s := &r.source
	for r.err == nil && s.From < s.UpTo {
		switch {
		case r.left > 0:
			r.err = r.parse()
			if r.err != nil {
				return false
			}
			wanted := r.Record.Offset >= s.From && r.Record.Offset < s.UpTo
			s.From = max(s.From, r.least)
			if wanted {
				return true
			}
		case len(s.Bytes) == 0:
			return false
		case s.AtBlock:
			r.err = r.enterBlock()
		default:
			r.err = r.enterAppend()
		}
	}
	return false
}

func (r *Reader) parse() (err error) {
	h, record := &r.Header, &r.Record
	var n int
	if h.Packed() {
		var delta int64
		delta, n = ParseRecord(r.records, record)
		if delta == BadRecord {
			return fmt.Errorf("append at offset %d: %w: a record's length does not match its content",
				h.BaseOffset, model.ErrMalformed)
		}
		record.Offset = h.BaseOffset + delta
		if h.Flags&model.FlagLogAppendTime != 0 {
			record.TimestampDelta = 0
		}
	} else {
		n, err = model.ParseRecord(r.records, record)
		if err != nil {
			return err
		}
	}
	r.raw, r.records, r.left = r.records[:n], r.records[n:], r.left-1
	if record.Offset < r.least || record.Offset > h.LastOffset || r.left == 0 && len(r.records) > 0 {
		return fmt.Errorf("append at offset %d: %w: record offsets or count", h.BaseOffset, model.ErrMalformed)
	}
	r.least = record.Offset + 1
	if r.left == 0 && !r.source.AtBlock {
		r.least = h.LastOffset + 1
	}
	return nil
}

func (r *Reader) enterBlock() error {
	s := &r.source
	var block model.BlockHeader
	if err := block.Verify(s.Bytes, s.Identity); err != nil {
		return err
	}
	r.records, r.left = s.Bytes[model.BlockHeaderSize:block.Size()], block.Count
	s.Bytes, s.AtBlock = s.Bytes[block.Size():], !block.Last
	return nil
}

func (r *Reader) enterAppend() error {
	s, h := &r.source, &r.Header
	r.releaseContent()
	if err := h.Parse(s.Bytes, s.Identity); err != nil {
		return err
	}
	s.From, r.least = max(s.From, h.BaseOffset), h.BaseOffset
	switch {
	case h.RecordCount == 0 || h.LastOffset < s.From || h.BaseOffset >= s.UpTo:
		s.From = max(s.From, h.LastOffset+1)
		s.Bytes = s.Bytes[min(int(h.Length), len(s.Bytes)):]
		return nil
	case !h.Packed():
		s.Bytes, s.AtBlock = s.Bytes[model.HeaderSize:], true
		return nil
	}

	if uint64(h.Length) > uint64(len(s.Bytes)) {
		return model.ErrShort
	}
	if err := r.unpack(); err != nil {
		return err
	}
	r.Record = model.Record{}
	s.Bytes = s.Bytes[h.Length:]
	return nil
}

// unpack finds the records of the packed append at the start of the source.
func (r *Reader) unpack() (err error) {
	s, h := &r.source, &r.Header
	if s.Cache != nil {
		r.content = s.Cache.Cached(s.Shard, h)
	}
	if r.content == nil {
		r.unpacked += int64(h.ContentLength)
		if s.UnpackBytesMax > 0 && r.unpacked > s.UnpackBytesMax {
			return ErrBudget
		}
	}

	if s.Cache == nil {
		body, err := h.Body(s.Bytes)
		if err != nil {
			return err
		}
		r.unpacker.Pool = r.Pool
		r.records, err = r.unpacker.Content(h, body)
		r.left = h.RecordCount
		return err
	}

	if r.content == nil {
		if r.content, err = s.Cache.Unpack(s.Shard, h, s.Bytes, s.UnpackBytesMax <= 0 /* wait */); err != nil {
			return err
		}
	}
	var skipped uint32
	r.records, skipped = r.content.Range(s.From, math.MaxInt64)
	r.left = h.RecordCount - skipped
	return nil
}

func (r *Reader) releaseContent() {
	if r.content != nil {
		r.content.Release(r.left == 0 /* finished */)
		r.content = nil
	}
}
