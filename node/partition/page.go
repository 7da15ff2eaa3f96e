package partition

import (
	"millrace/engine/model"
	"millrace/node/tier"
)

const (
	pageReadBytes = 32 << 10
	// pageBytesMax cuts a page short, after at least one record.
	pageBytesMax = 512 << 10
	// lightUnpackBytesMax is what a page decompresses on a loop, or on a worker that is not meant for much CPU.
	lightUnpackBytesMax = 1 << 20
)

// Page is a copy of the data records in [From, Next) that the read's isolation shows. Unlike mapped bytes it
// cannot fault while it is used.
type Page struct {
	From, Next int64
	Records    []byte // for NextRecord

	// The log at the time. Only a HighWatermark below From means that it was truncated.
	LogStart      int64
	Limit         int64 // of the read's isolation
	HighWatermark int64
	LeaderEpoch   int32
}

// filler collects the records of a page.
type filler struct{ records []byte }

// Visit implements Visitor.
func (f *filler) Visit(r *Record) bool {
	if r.Append.Kind == model.KindData {
		f.records = AppendRecord(f.records, &r.Record)
	}
	return len(f.records) < pageBytesMax
}

// page reads from scan.From on, in the memory of buffer. With an error the page has no records.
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
	scan.From, scan.To, scan.BytesMax, r.filler.records = p.Next, p.Limit, pageReadBytes, p.Records
	p.Next, err = r.Scan(log, scan, &r.filler)
	p.Records, r.filler.records = r.filler.records, nil
	if p.Next > scan.From {
		err = nil // the next read meets the error again
	}
	return p, err
}
