package chunkformat

import (
	"math"

	"millrace/engine/model"
)

// Stamp says when a record was written.
type Stamp struct {
	Offset, Timestamp int64
	Epoch             int32 // the leader epoch of its append
}

// Stamps visits each record of a chunk in order, markers included, until visit returns false. It verifies the stored bytes, but
// decompresses only their first part. ok is false, and nothing is visited, if the chunk must be decoded instead: its method is not
// Streams, or it has an append that is packed or was kept whole. Any error means damage. visit must not call the Decoder.
func (d Decoder) Stamps(src []byte, c Chunk, identity uint32, visit func(Stamp) bool) (ok bool, err error) {
	if c.Method != Streams {
		return false, nil
	}
	w := d.pool.get()
	defer d.pool.put(w)
	if err := w.open(src, int(min(c.Bytes, math.MaxInt32)), identity); err != nil {
		return false, c.damaged(err)
	}
	if src[flagsAt]&hasWholeFlag != 0 {
		return false, nil
	}

	r, h := &w.headers, &w.headers.header
	for r.next() {
		for count := r.nextBlock(); count > 0; count = r.nextBlock() {
			for range count {
				stamp := Stamp{Offset: r.nextRecord(), Epoch: h.LeaderEpoch}
				stamp.Timestamp = r.timestamp
				if h.Flags&model.FlagLogAppendTime != 0 {
					stamp.Timestamp = h.MaxTimestamp
				}
				if r.ok() && !visit(stamp) {
					return true, nil
				}
			}
		}
	}
	if !r.ok() || h.LastOffset < c.End-1 {
		return false, c.damaged(errStreams)
	}
	return true, nil
}
