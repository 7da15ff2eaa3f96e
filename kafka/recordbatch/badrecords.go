package recordbatch

import "fmt"

// recordFault is why one record is refused.
type recordFault uint8

const (
	faultNone recordFault = iota
	faultLength
	faultFields
	faultOffsetDelta
	faultSize
	faultNoKey
	faultTimestampOverflow
	faultTimestampRange
)

// BadRecord is a record that causes its batch to be refused.
type BadRecord struct {
	fault recordFault
	at    walk
}

// BadRecords yields the bad records of the open batch in order, without allocating. It stops after a record whose lengths are wrong,
// because the start of the next record is then unknown or in doubt. Produce calls it after a batch was refused, to list the records
// in its response (KIP-467).
//
// Decoder.next checks one record and moves the walk past it if it is good. At a bad one the walk stays, with the record's size in
// badBytes, so the loop steps over it.
func (d *Decoder) BadRecords(yield func(BadRecord) bool) {
	for w := d.newWalk(0); w.index < int(d.batch.Count); {
		fault := d.next(&w, nil)
		if fault == faultNone {
			continue
		}
		if !yield(BadRecord{fault, w}) || fault == faultLength || fault == faultFields {
			return
		}
		w.src = w.src[w.badBytes:]
		w.index++
	}
}

// Index returns the record's zero-based index in its batch.
func (r BadRecord) Index() int32 { return int32(r.at.index) }

// Cause returns ErrTimestamp or ErrInvalidRecord.
func (r BadRecord) Cause() error {
	if r.fault == faultTimestampRange {
		return ErrTimestamp
	}
	return ErrInvalidRecord
}

// Refusal returns a *BatchError that says what is wrong with the record. The walk has kept the record's size, the offending value
// and the limits that applied.
func (r BadRecord) Refusal() error {
	e := &BatchError{Err: r.Cause(), Index: r.Index()}
	switch w := &r.at; r.fault {
	case faultLength:
		e.Message = "its length is wrong"
	case faultFields:
		e.Message = fmt.Sprintf("its field lengths do not add up to its %d bytes", w.badBytes)
	case faultOffsetDelta:
		e.Message = fmt.Sprintf("its offset delta is %d", w.badValue)
	case faultSize:
		e.Message = fmt.Sprintf("it has %d bytes, %d are allowed by max.decompressed.message.bytes", w.badBytes, w.sizeMax)
	case faultNoKey:
		e.Message = "a compacted topic does not accept a record without a key"
	case faultTimestampOverflow:
		e.Message = "its timestamp overflows"
	case faultTimestampRange:
		e.Message = fmt.Sprintf("timestamp %d is not in [%d, %d]", w.badValue, w.least, w.most)
	}
	return e
}
