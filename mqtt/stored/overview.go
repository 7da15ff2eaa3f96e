package stored

import (
	"slices"

	"millrace/engine/model"
	"millrace/internal/fields"
	"millrace/mqtt/packet"
)

// Overview is the part of a State that determines the session's backlog. It refers to the encoded bytes instead of copying
// them, so that many sessions can be measured without allocating.
type Overview struct {
	Positions     []Position
	Subscriptions []OverviewSubscription
	Followed      bool
	Deliveries    int
	Collected     int // The deliveries that the offline queue added and that were never sent.
}

// OverviewSubscription is a subscription in an Overview.
type OverviewSubscription struct {
	Filter  []byte
	Options packet.Options
}

// FilterBytes returns the size of the filters.
func (o *Overview) FilterBytes() (n int) {
	for _, s := range o.Subscriptions {
		n += len(s.Filter)
	}
	return n
}

// Parse reads the overview of an encoded State. It reuses the memory of o.
func (o *Overview) Parse(b []byte) {
	var topic model.TopicID
	r := fields.New(b)
	_, _, _ = r.Varint(), r.Varint(), r.Varint() // SavedAt, LastID, Serial
	o.Positions = parsePositions(o.Positions[:0], &r, &topic)
	o.Subscriptions = o.Subscriptions[:0]
	for range r.Count(6) {
		o.Subscriptions = append(o.Subscriptions, OverviewSubscription{r.Take(r.Count(1)), packet.Options(r.Byte())})
		r.Varint() // ID
		parseOwed(&r)
		for range r.Count(4) {
			ParsePosition(&r, &topic)
		}
	}
	marks := o.Positions[:min(len(o.Positions), 2)]
	o.Followed = slices.Contains(marks, Position{Shard: model.ShardID{Partition: markFollowed}})
	o.Deliveries, o.Collected = r.Count(7), 0
	for range o.Deliveries {
		ParsePosition(&r, &topic)
		if id, _, flags := r.Varint(), r.Byte(), r.Byte(); id == 0 && flags&FlagCollected != 0 {
			o.Collected++
		}
	}
}
