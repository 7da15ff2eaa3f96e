package model

import (
	"errors"
	"fmt"
)

// ScanAppend fully validates the append at the start of b: the header, every block's checksum, every record's structure and
// headers, the counts, and that offsets increase within the append's range. Recovery and inspection rely on it. A packed body
// is verified only by its checksum. The leader epoch must be at least minEpoch, and the base offset must equal expectOffset
// unless that is negative; for a compacted log, which has gaps, pass -1 and check the offset afterwards. n is the append's
// length.
//
// Errors: those of AppendHeader.Parse, BlockHeader.Verify and ParseRecord, but ErrShort only if b ends inside the append; ErrOrder. If
// the header itself is valid, h is filled in even when err is set.
func ScanAppend(b []byte, identity uint32, expectOffset int64, minEpoch int32) (h AppendHeader, n int, err error) {
	if err := h.Parse(b, identity); err != nil {
		return AppendHeader{}, 0, err
	}
	if expectOffset >= 0 && h.BaseOffset != expectOffset {
		return h, 0, fmt.Errorf("%w: base offset %d instead of %d", ErrOrder, h.BaseOffset, expectOffset)
	}
	if h.LeaderEpoch < minEpoch {
		return h, 0, fmt.Errorf("%w: leader epoch %d after %d", ErrOrder, h.LeaderEpoch, minEpoch)
	}

	if uint64(h.Length) > uint64(len(b)) {
		return h, 0, ErrShort
	}
	if err := scanBlocks(b[:h.Length], &h, true /* parseRecords */); err != nil {
		return h, 0, h.damaged(err)
	}
	return h, int(h.Length), nil
}

// Verify parses the append at the start of b and checks its framing and every checksum. Records are not parsed.
func (h *AppendHeader) Verify(b []byte, identity uint32) error {
	if err := h.Parse(b, identity); err != nil {
		return err
	}
	if uint64(h.Length) > uint64(len(b)) {
		return ErrShort
	}
	if err := scanBlocks(b[:h.Length], h, false /* parseRecords */); err != nil {
		return h.damaged(err)
	}
	return nil
}

// damaged returns the error for an append whose bytes are all there. That is never ErrShort, which recovery takes for a write that was
// interrupted, and so never acknowledged.
func (h *AppendHeader) damaged(err error) error {
	if errors.Is(err, ErrShort) { //rule: a wrong length is no interrupted write; off: false
		err = fmt.Errorf("%w: a length reaches beyond its end", ErrMalformed)
	}
	return fmt.Errorf("append at offset %d: %w", h.BaseOffset, err)
}

// scanBlocks verifies the blocks or the packed body of b, which is exactly the append that h describes.
func scanBlocks(b []byte, h *AppendHeader, parseRecords bool) error {
	if h.Packed() {
		_, err := h.Body(b)
		return err
	}

	next := h.BaseOffset
	records := uint32(0)
	pos := HeaderSize
	for i := uint32(0); i < h.BlockCount; i++ {
		var block BlockHeader
		if err := block.Verify(b[pos:], h.Identity); err != nil {
			return fmt.Errorf("block %d at %d: %w", i, pos, err)
		}
		if int64(block.Back) != int64(pos) || block.First != (i == 0) || block.Last != (i == h.BlockCount-1) {
			return fmt.Errorf("block %d at %d: %w: the block does not belong to this append", i, pos, ErrMalformed)
		}

		var err error
		if parseRecords {
			next, err = scanRecords(b[pos+BlockHeaderSize:pos+block.Size()], block.Count, next, h.LastOffset)
		}
		if err != nil {
			return fmt.Errorf("block %d at %d: %w", i, pos, err)
		}

		records += block.Count
		pos += block.Size()
	}

	if pos != len(b) || records != h.RecordCount {
		return fmt.Errorf("%w: %d records in %d bytes", ErrMalformed, records, pos)
	}
	return nil
}

// scanRecords checks that b holds exactly count records with rising offsets in [next, last] and returns
// the offset after the last.
func scanRecords(b []byte, count uint32, next, last int64) (int64, error) {
	var r Record
	for ; count > 0; count-- {
		n, err := ParseRecord(b, &r)
		if err != nil {
			return 0, err
		}
		if r.Offset < next || r.Offset > last {
			return 0, r.malformed("offset out of order")
		}
		if r.Headers != nil && CheckHeaders(r.Headers) != nil {
			return 0, r.malformed("headers")
		}

		next = r.Offset + 1
		b = b[n:]
	}

	if len(b) != 0 {
		return 0, fmt.Errorf("%w: %d bytes after the last record", ErrMalformed, len(b))
	}
	return next, nil
}
