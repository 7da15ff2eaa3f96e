package rewrite

import (
	"errors"
	"fmt"
	"io"

	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// readBytes is how much a fileReader reads at once.
const readBytes = 128 << 10

// errPatched is the Err of an extent that Input.Patches lists.
var errPatched = errors.New("the damage has a patch")

// fileReader gives the extents of an input that has no damage other than its Patches, whose bytes it does not touch. It reads into its own
// buffer, because a page fault on a mapping would stall the whole thread rather than just the goroutine.
type fileReader struct {
	input    *Input
	identity uint32
	pace     func(read, written int) error
	file     *ondisk.SegmentFile

	buffer   []byte
	window   []byte  // the unread part of buffer, beginning at position
	position int64   // of the next extent
	next     int64   // the lowest valid base offset of the next append
	patches  []Patch // that have not been passed yet
}

// openFile is the default of Rewriter.Open.
func (r *Rewriter) openFile(in *Input, read func(ondisk.Extents) error) error {
	f := &fileReader{
		input:    in,
		identity: r.job.Shard.Identity(),
		pace:     r.Pace,
		buffer:   make([]byte, min(in.Meta.Bytes, readBytes)),
		position: ondisk.SegmentHeaderSize,
		next:     in.Meta.Base,
		patches:  in.Patches,
	}

	// A segment that is lost as a whole may have no file.
	allLost := len(in.Patches) > 0 && in.Patches[0].To-in.Patches[0].From >= in.Meta.Bytes-ondisk.SegmentHeaderSize
	if !allLost {
		file, err := ondisk.FormatOf(in.Meta.Compressed).Open(r.FS, in.Path)
		if err != nil {
			return fmt.Errorf("open segment: %w: %w", ondisk.ErrUnreadable, err)
		}
		defer file.Close()
		f.file = file
	}
	return read(f)
}

// More reports whether another extent must follow. That includes a file that ends before its end offset: the next Step then fails,
// so that the missing records are not mistaken for compacted ones.
func (f *fileReader) More() bool { return f.position < f.input.Meta.Bytes || f.next < f.input.Meta.End }

// Step returns the next append with its checksums verified, or the extent of a patch. The bytes are valid until the next call.
func (f *fileReader) Step() (e ondisk.Extent, stored []byte, err error) {
	e.From = f.position
	if len(f.patches) > 0 && f.patches[0].From == f.position {
		e.To = f.patches[0].To
		e.Base, e.End = f.next, f.patches[0].End
		e.Err = errPatched
		f.patches = f.patches[1:]
		f.window = nil
	} else {
		if stored, err = f.readAppend(&e.Header); err != nil {
			return e, nil, err
		}
		e.To = e.From + int64(len(stored))
		e.Base, e.End = e.Header.BaseOffset, e.Header.LastOffset+1
		f.window = f.window[len(stored):]
	}

	f.position = e.To
	f.next = e.End
	return e, stored, nil
}

// readAppend returns the append at the reader's position, and makes h its header.
func (f *fileReader) readAppend(h *model.AppendHeader) ([]byte, error) {
	if err := f.fill(model.HeaderSize); err != nil {
		return nil, err
	}
	if err := h.Parse(f.window, f.identity); err != nil {
		return nil, f.damage(err)
	}
	if h.BaseOffset < f.next {
		return nil, f.damage(fmt.Errorf("%w: base offset %d after %d", model.ErrOrder, h.BaseOffset, f.next-1))
	}

	if err := f.fill(int(h.Length)); err != nil {
		return nil, err
	}
	b := f.window[:h.Length]
	if err := h.Verify(b, f.identity); err != nil {
		return nil, f.damage(err)
	}
	return b, nil
}

// fill reads until the window holds at least n bytes. Before a read it may wait for the store, which can throttle or cancel the job.
func (f *fileReader) fill(n int) error {
	have := len(f.window)
	if have >= n {
		return nil
	}
	left := f.input.Meta.Bytes - f.position
	if int64(n) > left {
		return f.damage(model.ErrShort)
	}

	if n > len(f.buffer) {
		f.buffer = make([]byte, n)
	}
	copy(f.buffer, f.window)

	end := int(min(int64(len(f.buffer)), left))
	if err := f.pace(end-have, 0 /* written */); err != nil {
		return err
	}
	got, err := f.file.ReadAt(f.buffer[have:end], f.position+int64(have))
	if err != nil && !(errors.Is(err, io.EOF) && got == end-have) {
		return fmt.Errorf("read segment %s at %d: %w: %w", f.input.Path, f.position, ondisk.ErrUnreadable, err)
	}
	f.window = f.buffer[:end]
	return nil
}

func (f *fileReader) damage(err error) error { return corruptAt(f.input, f.position, err) }

// corruptAt wraps err as ErrCorrupt at a position of an input.
func corruptAt(in *Input, position int64, err error) error {
	return fmt.Errorf("%w: segment %s at %d: %w", ondisk.ErrCorrupt, in.Path, position, err)
}
