package patch

import (
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// Add adds an append that overlaps the requested offsets, and reports whether more may follow.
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
	o.Next, o.Epoch = end, h.LeaderEpoch
	return end < r.End && len(o.Appends) < OfferBytes
}

// OfferArchived makes an offer of verified appends that come from outside a log, such as the object store.
func OfferArchived(appends []byte, identity uint32, r Request) Offer {
	o := Offer{Archived: true, EpochAtEnd: -1}
	for h := (model.AppendHeader{}); h.Parse(appends, identity) == nil && h.BaseOffset < r.End; appends = appends[h.Length:] {
		if h.LastOffset >= r.From && !o.Add(r, &h, appends[:h.Length]) {
			break
		}
	}
	return o
}
