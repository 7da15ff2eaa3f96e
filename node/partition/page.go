package partition

import (
	"millrace/engine/model"
	"millrace/node/tier"
)

const (
	pageReadBytes = 32 << 10
	// pageBytesMax limits the size of a page, which always holds at least one record.
	pageBytesMax = 512 << 10
	// These limit how much is decompressed for a page on a loop, which reads several in a turn, and on an Ordinary worker.
	loopUnpackBytesMax  = 256 << 10
	lightUnpackBytesMax = 1 << 20
)

// Page is a copy of the data records in [From, Next) that are visible at the read's isolation level. Unlike mapped bytes, it
// cannot fault while it is used.
type Page struct {
	From, Next int64
	Records    []byte // decode with NextRecord
	// PackedEnd is the offset after the append of the first record if that is packed, and else 0. Any page of it needs all of it
	// decompressed.
	PackedEnd int64

	// The state of the log at the time of the read. The log was truncated only if HighWatermark is below From.
	LogStart      int64
	Limit         int64 // the first offset not visible at the read's isolation level
	HighWatermark int64
	LeaderEpoch   int32
}

// filler collects the records of a page.
type filler struct {
	records   []byte
	packedEnd int64
}

// Visit implements Visitor.
func (f *filler) Visit(r *Record) bool {
	if len(f.records) == 0 && r.Append.Packed() {
		f.packedEnd = r.Append.LastOffset + 1
	}
	if r.Append.Kind == model.KindData {
		f.records = AppendRecord(f.records, &r.Record)
	}
	return len(f.records) < pageBytesMax
}

// page reads a page starting at scan.From, reusing the memory of buffer. On error the page has no records.
func (r *Reader) page(log tier.Log, scan Scan, buffer []byte) (p Page, err error) {
	state := log.State()
	if cap(buffer) > 4*pageBytesMax {
		buffer = nil
	}
	p = Page{From: scan.From, Next: max(scan.From, state.LogStart), Records: buffer[:0],
		LogStart: state.LogStart, Limit: scan.Isolation.Limit(state), HighWatermark: state.HighWatermark, LeaderEpoch: state.LeaderEpoch}
	if p.Next >= p.Limit {
		return p, nil
	}
	scan.From, scan.To = p.Next, p.Limit
	scan.BytesMax = pageReadBytes
	r.filler = filler{records: p.Records}
	p.Next, err = r.Scan(log, scan, &r.filler)
	p.Records = r.filler.records
	p.PackedEnd = r.filler.packedEnd
	r.filler = filler{}
	if p.Next > scan.From {
		err = nil // the next read hits the error again
	}
	return p, err
}
