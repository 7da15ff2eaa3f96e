package ondisk

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"millrace/diskio"
	"millrace/engine/model"
)

const (
	surveyWindow = 256 << 10 // one request on a cloud volume
	// badBlocksMax is how many unreadable blocks of a window are tried before the rest is given up, since each attempt can take
	// seconds.
	badBlocksMax = 8
)

// Stretch is one append of a segment or, where a header is damaged, all bytes up to the next intact header.
type Stretch struct {
	From, To    int64              // positions
	Base, End   int64              // offsets
	After       int64              // the end of the append before, if the survey has seen it; compaction leaves a gap up to Base
	Header      model.AppendHeader // zero if it is damaged
	Err         error              // nil if the append is intact
	Unreadable  bool               // the disk returned an error
	Placeholder bool               // see AppendPlaceholder
}

// HasHeader reports whether the stretch is one append whose header is intact.
func (s *Stretch) HasHeader() bool { return s.Header.Length != 0 }

// Survey divides a segment file into intact appends and damage. Unlike a reader it goes on behind damage, also behind unreadable
// blocks and the end of a file that is too short. It blocks.
type Survey struct {
	File           io.ReaderAt
	Identity       uint32
	Position, Size int64 // of the next stretch, which must begin an append; of the segment's end
	Next, End      int64 // the same as offsets

	window []byte
	start  int64     // the position of window
	failed []failure // the reads that have failed at or after Position
}

type failure struct {
	from, to int64
	err      error
}

// More reports whether another stretch follows.
func (s *Survey) More() bool { return s.Position < s.Size }

// Step returns the next stretch, and its bytes if it is intact. They are valid until the next call. It fails only for a
// shortage, see diskio.Short.
func (s *Survey) Step() (st Stretch, stored []byte, err error) {
	st = Stretch{From: s.Position, Base: s.Next, After: s.Next}
	if stored, err = s.read(st.From, model.HeaderSize); err != nil {
		return st, nil, err
	}
	st.Err = s.parse(&st.Header, stored, st.From)
	if st.Err != nil {
		st.Header = model.AppendHeader{}
		st.To, st.End, err = s.findHeader(st.From + 1)
	} else {
		st.To, st.Base, st.End = st.From+int64(st.Header.Length), st.Header.BaseOffset, st.Header.LastOffset+1
		if stored, err = s.read(st.From, int64(st.Header.Length)); err == nil {
			st.Err = new(model.AppendHeader).Verify(stored, s.Identity)
		}
	}
	if err != nil {
		return st, nil, err
	}
	if st.Err != nil && IsPlaceholder(stored, s.Identity) {
		st.Placeholder, st.Err = true, errPlaceholder
	}
	if len(s.failed) > 0 && s.failed[0].from < st.To {
		st.Unreadable, st.Err = true, s.failed[0].err
		s.failed = slices.DeleteFunc(s.failed, func(f failure) bool { return f.to <= st.To })
	}
	s.Position, s.Next = st.To, st.End
	if st.Err != nil {
		stored = nil
	}
	return st, stored, nil
}

// parse accepts only a header that fits into what is left of the segment.
func (s *Survey) parse(h *model.AppendHeader, b []byte, position int64) error {
	if err := h.Parse(b, s.Identity); err != nil {
		return err
	}
	if h.BaseOffset < s.Next || h.LastOffset >= s.End || position+int64(h.Length) > s.Size {
		return fmt.Errorf("%w: offsets %d to %d do not belong here", model.ErrOrder, h.BaseOffset, h.LastOffset)
	}
	return nil
}

// findHeader returns the position and the base offset of the next intact header, or else those of the segment's end.
func (s *Survey) findHeader(position int64) (_, base int64, err error) {
	const magicAt = 4
	magic := []byte{model.Magic >> 8, model.Magic & math.MaxUint8}
	for h := (model.AppendHeader{}); position+model.HeaderSize <= s.Size; position++ {
		if _, err := s.read(position, model.HeaderSize); err != nil {
			return 0, 0, err
		}
		b := s.window[position-s.start:]
		if at := bytes.Index(b[magicAt:], magic); at < 0 {
			position += int64(len(b) - model.HeaderSize)
		} else if at > 0 {
			position += int64(at - 1)
		} else if s.parse(&h, b, position) == nil {
			return position, h.BaseOffset, nil
		}
	}
	return s.Size, s.End, nil
}

// read returns n bytes, or as many as the segment has left. Positions must not decrease.
func (s *Survey) read(position, n int64) ([]byte, error) {
	n = min(n, s.Size-position)
	if have := s.start + int64(len(s.window)) - position; have < n {
		have = max(have, 0)
		copy(s.window, s.window[int64(len(s.window))-have:])
		size := min(max(n, have+surveyWindow), s.Size-position)
		s.window, s.start = slices.Grow(s.window[:have], int(size-have))[:size], position
		if err := s.fill(s.window[have:], position+have); err != nil {
			s.window = s.window[:have]
			return nil, err
		}
	}
	return s.window[position-s.start:][:n], nil
}

// fill reads b, with zeros in place of what is unreadable or beyond the end of the file.
func (s *Survey) fill(b []byte, position int64) error {
	var cause error
	for step, bad := int64(len(b)), 0; len(b) > 0; {
		part := b[:min(step, int64(len(b)))]
		n, err := 0, cause
		if bad < badBlocksMax {
			n, err = s.File.ReadAt(part, position)
		}
		switch {
		case diskio.Short(err):
			return err
		case err == nil || errors.Is(err, io.EOF):
			clear(part[n:])
		case cause == nil: // Reading block by block shows which ones are bad.
			cause, part = err, nil
		default:
			clear(part)
			s.noteFailure(failure{position, position + int64(len(part)), cmp.Or(err, cause)})
			bad++
		}
		b, position = b[len(part):], position+int64(len(part))
		step = diskio.BlockBytes - position%diskio.BlockBytes
	}
	return nil
}

func (s *Survey) noteFailure(f failure) {
	if last := len(s.failed) - 1; last >= 0 && s.failed[last].to == f.from {
		s.failed[last].to = f.to
	} else {
		s.failed = append(s.failed, f)
	}
}
