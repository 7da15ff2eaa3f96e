package ondisk

import (
	"maps"
	"slices"

	"millrace/engine/model"
)

// Outcome is the end of a transaction whose marker may have been among lost records.
type Outcome struct {
	ProducerID    int64
	ProducerEpoch int16
	Commit        bool
	Offset        int64 // of the marker, or -1 if any will do
}

// Loss describes offsets that were given up.
type Loss struct {
	Base, End int64
	EpochAt   func(offset int64) int32
	// Outcomes become markers. Without its marker, a transaction would stay open, or take the outcome of its producer's next one.
	// Those without an offset take the lowest free ones in order, as long as there are any.
	Outcomes []Outcome
}

// Append encodes the markers, and empty appends for the other offsets. AppendHeader.Lost holds for all of them.
func (l *Loss) Append(dst []byte, identity uint32) []byte {
	markers := l.place()
	next := l.Base
	for _, offset := range slices.Sorted(maps.Keys(markers)) {
		dst = l.appendEmpty(dst, identity, next, offset)
		next = offset + 1

		o := markers[offset]
		h := l.header(identity, offset, next)
		h.ProducerID, h.ProducerEpoch = o.ProducerID, o.ProducerEpoch
		dst = AppendMarker(dst, h, o.Commit)
	}
	return l.appendEmpty(dst, identity, next, l.End)
}

// place returns the outcomes by the offsets of their markers.
func (l *Loss) place() map[int64]Outcome {
	markers := map[int64]Outcome{}
	var unplaced []Outcome
	for _, o := range l.Outcomes {
		if o.Offset < 0 {
			unplaced = append(unplaced, o)
		} else {
			markers[o.Offset] = o //rule: a gap has the markers of its transactions
		}
	}

	for offset := l.Base; offset < l.End && len(unplaced) > 0; offset++ {
		if _, taken := markers[offset]; !taken {
			markers[offset] = unplaced[0]
			unplaced = unplaced[1:]
		}
	}
	return markers
}

func (l *Loss) appendEmpty(dst []byte, identity uint32, base, end int64) []byte {
	for base < end {
		h := l.header(identity, base, end)
		dst = AppendEmpty(dst, h)
		base = h.LastOffset + 1
	}
	return dst
}

// header returns the header of an append for lost offsets. It has the leader epoch of its last offset, which is the one that a
// follower compares with its leader's.
func (l *Loss) header(identity uint32, base, end int64) model.AppendHeader {
	h := GapHeader(identity, 0, base, end)
	h.LeaderEpoch = l.EpochAt(h.LastOffset)
	h.MaxTimestamp = model.LostTimestamp
	return h
}

// AppendMarker encodes a transaction marker with the offset, epoch, timestamps and producer of h.
func AppendMarker(dst []byte, h model.AppendHeader, commit bool) []byte {
	h.Kind = model.KindControl
	h.Flags = model.FlagControl | model.FlagTransactional

	var b model.Builder
	b.Begin(dst, h.Identity, &h, h.BaseOffset)
	b.AddMarker(h.BaseOffset, model.Marker{Commit: commit})
	return b.Finish(nil)
}
