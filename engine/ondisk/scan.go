package ondisk

import (
	"errors"
	"fmt"
	"io"
	"math"

	"millrace/diskio"
	"millrace/engine/model"
)

// ScanAppend is model.ScanAppend for an append in a segment of the given generation. It allows a gap before the append only in
// a compacted segment. It accepts a placeholder, since that belongs to the log.
func ScanAppend(b []byte, generation, identity uint32, next int64, epoch int32) (h model.AppendHeader, n int, err error) {
	expect := next
	if generation > 1 {
		expect = -1
	}
	h, n, err = model.ScanAppend(b, identity, expect, epoch)
	if errors.Is(err, model.ErrChecksum) && IsPlaceholder(b, identity) {
		n, err = int(h.Length), nil
	}
	if err == nil && h.BaseOffset < next {
		return h, 0, fmt.Errorf("%w: base offset %d after %d", model.ErrOrder, h.BaseOffset, next-1)
	}
	return h, n, err
}

// resyncWindow is how much is read at once in the search for an append header.
const resyncWindow = 64 << 10

// Resync finds intact appends after damage in a segment file. It blocks.
type Resync struct {
	File     diskio.File
	Identity uint32
	Size     int64 // position at which the search ends
	End      int64 // the segment's end offset; appends that reach it are ignored

	Position int64 // where the search begins; after Find, the position of the append found
	Header   model.AppendHeader
	Damaged  bool // the bytes just before Position are invalid
	Buffer   []byte
}

// Find advances to the first intact append that ends at or after offset, and reports whether there is one.
func (r *Resync) Find(offset int64) (bool, error) {
	for h := &r.Header; ; r.Position += int64(h.Length) {
		if found, err := r.findHeader(); !found {
			return false, err
		}
		if h.LastOffset < offset {
			r.Damaged = false
			continue
		}
		b, err := r.read(int64(h.Length))
		if err != nil {
			return false, err
		}
		if _, _, err := model.ScanAppend(b, r.Identity, -1, math.MinInt32); err == nil {
			return true, nil
		}
		r.Damaged = true
	}
}

// findHeader advances to the next append header whose checksum is right for this shard.
func (r *Resync) findHeader() (bool, error) {
	for n := int64(model.HeaderSize); ; n = resyncWindow {
		b, err := r.read(n)
		if err != nil || len(b) < model.HeaderSize {
			return false, err
		}
		for ; len(b) >= model.HeaderSize; b = b[1:] {
			if r.Header.Parse(b, r.Identity) == nil && r.Header.LastOffset < r.End {
				return true, nil
			}
			r.Position++
			r.Damaged = true
		}
	}
}

// read returns up to n bytes at the position.
func (r *Resync) read(n int64) ([]byte, error) {
	n = max(min(n, r.Size-r.Position), 0)
	if int64(len(r.Buffer)) < n {
		r.Buffer = make([]byte, n)
	}
	got, err := r.File.ReadAt(r.Buffer[:n], r.Position)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return r.Buffer[:got], err
}
