package ondisk

import (
	"errors"
	"fmt"

	"millrace/engine/model"
)

// ScanAppend is model.ScanAppend for an append in a segment. It allows a gap before the append only in
// a compacted one. It accepts a placeholder, since that belongs to the log. next is the offset after the previous append, and epoch
// the lowest valid leader epoch.
func ScanAppend(b []byte, compacted bool, identity uint32, next int64, epoch int32) (h model.AppendHeader, n int, err error) {
	expect := next
	if compacted {
		expect = -1
	}

	h, n, err = model.ScanAppend(b, identity, expect, epoch)
	// A placeholder stands for damaged records, and has a wrong checksum on purpose.
	if errors.Is(err, model.ErrChecksum) && IsPlaceholder(b, identity) {
		n, err = int(h.Length), nil
	}
	if err == nil && h.BaseOffset < next {
		return h, 0, fmt.Errorf("%w: base offset %d after %d", model.ErrOrder, h.BaseOffset, next-1)
	}
	return h, n, err
}
