package patch

import (
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// Add adds an append that overlaps the requested offsets, and reports whether more may follow. An empty append is cut to the request.
// Any other that reaches beyond the request's end is left out, and ends the offer.
func (o *Offer) Add(r Request, h *model.AppendHeader, stored []byte) bool {
	from, end := max(h.BaseOffset, r.From), min(h.LastOffset+1, r.End)
	switch {
	case h.Kind == model.KindEmpty && (from > h.BaseOffset || end <= h.LastOffset): // Replicas divide a gap in different ways.
		part := ondisk.GapHeader(h.Identity, h.LeaderEpoch, from, end)
		part.MaxTimestamp = h.MaxTimestamp
		o.Appends = ondisk.AppendEmpty(o.Appends, part)
	case end <= h.LastOffset:
		return false
	default:
		o.Appends = append(o.Appends, stored...)
	}

	o.Next = end
	o.Epoch = h.LeaderEpoch
	return end < r.End && len(o.Appends) < OfferBytes
}

// OfferArchived makes an offer of verified appends that come from outside a log, such as the object store. Archived tells the receiver
// that their progress of compaction is unknown.
func OfferArchived(appends []byte, identity uint32, r Request) Offer {
	o := Offer{Archived: true, EpochAtEnd: -1}
	var h model.AppendHeader
	for {
		if err := h.Parse(appends, identity); err != nil || h.BaseOffset >= r.End {
			break
		}
		stored := appends[:h.Length]
		appends = appends[h.Length:]
		if h.LastOffset < r.From {
			continue
		}
		if more := o.Add(r, &h, stored); !more {
			break
		}
	}
	return o
}
