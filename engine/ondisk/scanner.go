package ondisk

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"slices"

	"millrace/diskio"
	"millrace/engine/copies"
	"millrace/engine/model"
)

const (
	scanWindow = 256 << 10 // one request on a cloud volume
	// badBlocksMax is how many unreadable blocks of a window are tried before the rest is given up, since each attempt can take
	// seconds.
	badBlocksMax = 8
)

var errNoBytes = errors.New("the segment that follows is missing or empty")

// Extent is one append of a segment or, where a header is damaged, all bytes up to the next intact header. The offsets that a
// segment lacks at its end are an extent without bytes.
type Extent struct {
	From, To    int64              // positions
	Base, End   int64              // offsets
	After       int64              // the end of the append before, if the scanner has seen it; compaction leaves a gap up to Base
	Header      model.AppendHeader // zero if it is damaged
	Err         error              // nil if the append is intact
	Unreadable  bool               // the file cannot be opened, or the disk returned an error: the records may be intact
	Placeholder bool               // see AppendPlaceholder
}

// HasHeader reports whether the extent is one append whose header is intact.
func (e *Extent) HasHeader() bool { return e.Header.Length != 0 }

// Missing reports whether the extent's file does not exist.
func (e *Extent) Missing() bool { return errors.Is(e.Err, fs.ErrNotExist) }

// Extents gives the extents of a segment in order, as a Scanner does.
type Extents interface {
	More() bool
	Step() (e Extent, stored []byte, err error)
}

// Scanner divides a segment file into intact appends and damage. Unlike a reader it goes on behind damage, also behind unreadable
// blocks and the end of a file that is too short. It blocks.
type Scanner struct {
	File     io.ReaderAt
	Identity uint32
	Position int64 // where the next extent begins, which must be the start of an append
	Size     int64 // the position of the segment's end
	Next     int64 // the lowest offset that the next extent may have
	End      int64 // the offset after the segment, or math.MaxInt64 if it is not known
	// Stale makes Step expect the bytes beyond a log's end. A power cut can leave sectors there that hold a copy of another part of
	// the file. So appends may come in any order, and a header says nothing about the bytes that follow unless they verify.
	Stale bool

	window []byte
	start  int64     // the position of window
	failed []failure // the reads that have failed at or after Position
}

// failure is a range of positions that could not be read.
type failure struct {
	from, to int64
	err      error
}

// More reports whether another extent follows.
func (s *Scanner) More() bool {
	offsetsLeft := s.Next < s.End && s.End != math.MaxInt64
	return s.Position < s.Size || offsetsLeft
}

// Step returns the next extent, and its bytes if it is intact. They are valid until the next call. It fails only for a
// shortage of resources, see diskio.Short. Damage and other read errors are reported in the extent.
func (s *Scanner) Step() (st Extent, stored []byte, err error) {
	st = Extent{From: s.Position, Base: s.Next, After: s.Next}
	if s.Position >= s.Size {
		st.To = st.From
		st.End = s.End
		st.Err = errNoBytes
		s.Next = s.End
		return st, nil, nil
	}

	stored, err = s.read(st.From, model.HeaderSize)
	if err != nil {
		return st, nil, err
	}
	st.Err = s.parse(&st.Header, stored, st.From)
	trusted := st.Err == nil
	if trusted {
		st.To = st.From + int64(st.Header.Length)
		stored, err = s.read(st.From, int64(st.Header.Length))
		if err != nil {
			return st, nil, err
		}
		st.Err = new(model.AppendHeader).Verify(stored, s.Identity)
		trusted = st.Err == nil || !s.Stale || s.failedBefore(st.To)
	}

	if trusted {
		st.Base, st.End = st.Header.BaseOffset, st.Header.LastOffset+1
	} else {
		st.Header = model.AppendHeader{}
		st.To, st.End, err = s.findHeader(st.From + 1)
		if err != nil {
			return st, nil, err
		}
		if st.End < st.Base { // The append before the damage was a stale copy, so any lower offset may lie here.
			st.Base = 0
		}
	}

	if st.Err != nil && IsPlaceholder(stored, s.Identity) {
		st.Placeholder = true
		st.Err = ErrPlaceholder
	}

	// Unreadable bytes were replaced by zeros, so the read error overrides the result of the verification.
	if s.failedBefore(st.To) {
		st.Err = s.failed[0].err
		st.Unreadable = !st.Missing()
		s.failed = slices.DeleteFunc(s.failed, func(f failure) bool { return f.to <= st.To })
	}

	s.Position = st.To
	s.Next = st.End
	if st.Err != nil {
		stored = nil
	}
	return st, stored, nil
}

// failedBefore reports whether some bytes from Position up to another position could not be read.
func (s *Scanner) failedBefore(position int64) bool {
	return len(s.failed) > 0 && s.failed[0].from < position
}

// Skip passes the appends that end below an offset, as far as their headers are intact. It does not verify their records.
func (s *Scanner) Skip(offset int64) error {
	var h model.AppendHeader
	for s.Position < s.Size {
		b, err := s.read(s.Position, model.HeaderSize)
		intact := false
		if err == nil {
			intact = s.parse(&h, b, s.Position) == nil
		}
		if !intact || h.LastOffset >= offset {
			s.failed = slices.DeleteFunc(s.failed, func(f failure) bool { return f.to <= s.Position })
			return err
		}

		s.Position += int64(h.Length)
		s.Next = h.LastOffset + 1
	}
	return nil
}

// Find returns the first intact append that ends at or above an offset. Its bytes are nil if there is none.
func (s *Scanner) Find(offset int64) (st Extent, stored []byte, err error) {
	for {
		err = s.Skip(offset)
		if err != nil || !s.More() {
			return Extent{}, nil, err
		}

		st, stored, err = s.Step()
		if err != nil || stored != nil {
			return st, stored, err
		}
	}
}

// parse accepts only a header that fits into what is left of the segment.
func (s *Scanner) parse(h *model.AppendHeader, b []byte, position int64) error {
	if err := h.Parse(b, s.Identity); err != nil {
		return err
	}
	goesBack := h.BaseOffset < s.Next && !s.Stale
	if goesBack || h.LastOffset >= s.End || position+int64(h.Length) > s.Size {
		return fmt.Errorf("%w: offsets %d to %d do not belong here", model.ErrOrder, h.BaseOffset, h.LastOffset)
	}
	return nil
}

// findHeader returns the position and the base offset of the next intact header, or else those of the segment's end.
func (s *Scanner) findHeader(position int64) (_, base int64, err error) {
	const magicAt = 4
	magic := []byte{model.Magic >> 8, model.Magic & math.MaxUint8}

	var h model.AppendHeader
	for position+model.HeaderSize <= s.Size {
		if _, err := s.read(position, model.HeaderSize); err != nil {
			return 0, 0, err
		}

		b := s.window[position-s.start:]
		switch at := bytes.Index(b[magicAt:], magic); {
		case at < 0: // No whole header is left in the window.
			position += int64(len(b)-model.HeaderSize) + 1
		case at > 0:
			position += int64(at)
		default:
			if err := s.parse(&h, b, position); err == nil {
				return position, h.BaseOffset, nil
			}
			position++
		}
	}
	return s.Size, s.End, nil
}

// read returns n bytes, or as many as the segment has left. Positions must not decrease. Unreadable bytes come back as zeros, and are
// noted in s.failed.
func (s *Scanner) read(position, n int64) ([]byte, error) {
	n = min(n, s.Size-position)
	have := s.start + int64(len(s.window)) - position
	if have < n {
		// The window slides to position and keeps the bytes that it has, so that no bad block is read again.
		have = max(have, 0)
		copy(s.window, s.window[int64(len(s.window))-have:])
		size := min(max(n, have+scanWindow), s.Size-position)
		s.window = slices.Grow(s.window[:have], int(size-have))[:size]
		s.start = position

		if err := ReadAround(s.File, s.window[have:], position+have, s.noteFailure); err != nil {
			s.window = s.window[:have]
			return nil, err
		}
	}
	return s.window[position-s.start:][:n], nil
}

// ReadAround reads b, with zeros in place of what is beyond the end of the file or unreadable. It reports the latter to failed, and
// fails only for a shortage of resources, see diskio.Short.
func ReadAround(file io.ReaderAt, b []byte, position int64, failed func(from, to int64, err error)) error {
	var cause error // the error of the first attempt, which reads all of b
	step := int64(len(b))
	bad := 0
	for len(b) > 0 {
		part := b[:min(step, int64(len(b)))]
		n, err := 0, cause
		if bad < badBlocksMax {
			n, err = file.ReadAt(part, position)
		}

		chunk, inChunk := errors.AsType[unreadableChunk](err)
		switch {
		case diskio.Short(err):
			return err
		case inChunk: // The error has its exact bounds.
			part = part[:min(int64(len(part)), chunk.end-position)]
			clear(part[n:])
			failed(position+int64(n), position+int64(len(part)), chunk.error)
		case err == nil || errors.Is(err, io.EOF):
			clear(part[n:])
		case cause == nil: // Reading block by block shows which ones are bad.
			cause = err
			part = nil
		default:
			clear(part)
			failed(position, position+int64(len(part)), cmp.Or(err, cause))
			bad++
		}

		b = b[len(part):]
		position += int64(len(part))
		step = diskio.BlockBytes - position%diskio.BlockBytes
	}
	return nil
}

func (s *Scanner) noteFailure(from, to int64, err error) {
	if last := len(s.failed) - 1; last >= 0 && s.failed[last].to == from {
		s.failed[last].to = to
	} else {
		s.failed = append(s.failed, failure{from: from, to: to, err: err})
	}
}

// Part describes the extent for package copies.
func (e *Extent) Part() copies.Part {
	p := copies.Part{Range: copies.Range{From: e.Base, End: e.End, Epoch: e.Header.LeaderEpoch}}
	p.Useless = !e.Unreadable && (e.Err != nil || e.Header.Kind == model.KindEmpty || e.Header.Lost())
	if e.Err != nil {
		p.Epoch = copies.AnyEpoch
	}
	return p
}
