package patch

import (
	"math"

	"millrace/engine/model"
)

// OfferBytes is the size at which an offer ends. One append may exceed it.
const OfferBytes = 1 << 20

// Request asks for the appends at the offsets [From, End). It travels between nodes as JSON, like Offer.
type Request struct {
	From int64 `json:"from"`
	End  int64 `json:"end"`
	// Compact asks the log to be compacted below this offset soon, because its last offer was Stale.
	Compact int64 `json:"compact,omitempty"`
}

// Offer is a log's answer to a Request. The zero value offers nothing.
type Offer struct {
	// Appends are all that the log has from the request's From up to Next. There is no offer unless Next is above From.
	Appends []byte `json:"appends,omitempty"`
	Next    int64  `json:"next"`
	// Resume is the next offset that is worth asking for if there is no offer, or 0.
	Resume int64 `json:"resume,omitempty"`
	// Unreadable means that the log may have the offsets from Next on, but cannot read them now.
	Unreadable bool `json:"unreadable,omitempty"`
	// Epoch is the leader epoch at the last offered offset, and EpochAtEnd that at the request's End, or -1.
	Epoch      int32 `json:"epoch"`
	EpochAtEnd int32 `json:"epoch_at_end"`
	// Archived means that the appends are from files or objects of which the progress of compaction is unknown.
	Archived bool `json:"archived,omitempty"`
	Progress
}

// Take drops the offered appends up to the one at the offsets of h, and reports whether that has at least as many records as h.
func (o *Offer) Take(identity uint32, h *model.AppendHeader) bool {
	var own model.AppendHeader
	for {
		err := own.Parse(o.Appends, identity)
		if err != nil || own.BaseOffset > h.BaseOffset || int(own.Length) > len(o.Appends) {
			return false
		}

		o.Appends = o.Appends[own.Length:]
		if own.BaseOffset == h.BaseOffset {
			return own.LeaderEpoch == h.LeaderEpoch && own.RecordCount >= h.RecordCount
		}
	}
}

// Progress says how far compaction has changed a log.
type Progress struct {
	Compacted bool  `json:"compacted,omitempty"` // it is or was a compacted log
	Cleaned   int64 `json:"cleaned,omitempty"`   // the records that were superseded below this offset are gone
	Purged    int64 `json:"purged,omitempty"`    // tombstones and markers below this offset may be gone
}

// Target is the damage to be repaired.
type Target struct {
	Base, End int64 // offsets
	Bytes     int64
	Header    model.AppendHeader // zero unless the target is one append whose header is intact
}

// Log is the damaged log.
type Log struct {
	Identity uint32
	EpochAt  func(offset int64) int32 // -1 if it is not known
	Progress
}

// Verdict is the result of Judge. A higher one promises more.
type Verdict uint8

// The verdicts.
const (
	Useless Verdict = iota // It lacks the records, or has those of another history.
	Unfit                  // It has them, but the damaged log can get them only by being copied again.
	Stale                  // It may be used once its log is compacted below Log.Level.
	Usable
)

// Level returns the offset below which the log may have forgotten why a record is obsolete.
func (l Log) Level() int64 { return max(l.Cleaned, l.Purged) }

// Judge decides whether an offer may fill a target from an offset on.
func Judge(l Log, target Target, from int64, o Offer) Verdict {
	c, valid := examine(l.Identity, target, from, o)
	if !valid || !sameHistory(l, target, o) {
		return Useless
	}

	// A log that was copied after its topic ceased to be compacted shows that only by its empty appends.
	compacted := l.Compacted || o.Compacted || (c.empties && !o.Archived)
	thinned := c.records < o.Next-c.base // Some of the offered offsets have no record.
	switch {
	case c.same:
		return Usable
	//rule: a repair takes a donor's other form; off: !compacted && (c.covered < o.Next-c.base || o.Next == target.End)
	case !compacted && c.covered < o.Next-c.base:
		return Useless
	case c.lost && (o.Archived || target.Bytes < OfferBytes):
		return Useless // Another donor may have the records that this one has given up.
	case !compacted && c.empties:
		return Useless // In the archives of earlier releases, plain empty appends stand for lost records too.
	case !compacted:
		return Usable
	case o.Archived && (thinned || from < l.Level()):
		return Useless
	case from < l.Level() && o.Cleaned < l.Level(): //rule: a patch is as compacted as its log; off: false
		return Stale // It may have records whose tombstone or abort marker this log has forgotten.
	case thinned && min(o.Purged, o.Next) > max(l.Cleaned, from):
		return Unfit // It may lack a tombstone that this log has yet to apply.
	}
	return Usable
}

// sameHistory reports whether the log and the donor agree on the leader epoch at the last offered offset, or else just after the
// target. The second test is needed because a log that was recovered across the damage does not know which epochs began in it.
func sameHistory(l Log, target Target, o Offer) bool {
	if o.Epoch == l.EpochAt(o.Next-1) {
		return true
	}
	// Not every donor knows EpochAtEnd. But if the offer ends in the epoch that follows the target, one leader has written both.
	following := l.EpochAt(target.End)
	return following >= 0 && (o.EpochAtEnd == following || o.Epoch == following)
}

// content sums up the appends of an offer.
type content struct {
	base, records int64
	covered       int64 // offsets that belong to an append
	empties       bool  // Compaction has emptied some.
	lost          bool  // Some were given up.
	same          bool  // They are those that the target had.
}

// examine sums up an offer. It is valid if its appends pass verification, are in order, and lie within the target.
func examine(identity uint32, target Target, from int64, o Offer) (c content, valid bool) {
	if o.Next <= from || o.Next > target.End {
		return c, false
	}

	var last model.AppendHeader
	c.base = from
	next := target.Base // The log start may lie inside the first append.
	for b := o.Appends; len(b) > 0; b = b[last.Length:] {
		var err error
		last, _, err = model.ScanAppend(b, identity, -1 /* expectOffset */, math.MinInt32 /* minEpoch */)
		if err != nil || last.BaseOffset < next || last.LastOffset < from || last.LastOffset >= o.Next {
			return c, false
		}

		next = last.LastOffset + 1
		c.covered += next - last.BaseOffset
		c.base = min(c.base, last.BaseOffset)
		c.records += int64(last.RecordCount)
		c.empties = c.empties || (last.Kind == model.KindEmpty && !last.Lost())
		c.lost = c.lost || last.Lost()
	}

	// Compaction removes records in the same order everywhere, so an equal size means equal records. Between a packed append and an
	// unpacked one, an equal count does.
	sameOffsets := c.base == target.Base && o.Next == target.End
	sameSize := int64(len(o.Appends)) == target.Bytes
	hasHeader := target.Header.Length > 0
	otherForm := hasHeader && target.Header.Packed() != last.Packed()
	c.same = sameOffsets && (sameSize || otherForm) && (!hasHeader || alike(target.Header, last))
	return c, true
}

// alike reports whether two headers are equal, apart from the form, from the delete horizon, which each replica sets by its own clock,
// and from TransactionStarted, which the horizon overwrites.
func alike(a, b model.AppendHeader) bool {
	if a.Packed() != b.Packed() {
		b.Length, b.BlockCount = a.Length, a.BlockCount
		b.BodyCodec, b.BodyCRC, b.ContentLength = a.BodyCodec, a.BodyCRC, a.ContentLength
		if a.Flags&model.FlagLogAppendTime != 0 { // Only the packed form keeps the base of the producer's times.
			b.BaseTimestamp = a.BaseTimestamp
		}
	}
	a.Flags &^= model.FlagDeleteHorizon
	b.Flags &^= model.FlagDeleteHorizon
	a.DeleteHorizon, b.DeleteHorizon = 0, 0
	a.TransactionStarted, b.TransactionStarted = 0, 0
	return a == b
}
