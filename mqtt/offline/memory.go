package offline

import (
	"millrace/mqtt/filter"
	"millrace/mqtt/stored"
)

// Mailboxes are opened up to seven eighths of Limits.MemoryMax, which leaves the rest for their messages. A session without a
// mailbox, like one whose mailbox takes no more, is still owed all its messages, but they wait in their topics.

// These are the sizes on the heap, in bytes, including the parts of the maps that refer to each.
const (
	// DeliveryBytes is the size of a stored.Delivery.
	DeliveryBytes = 32

	mailboxBytes      = 400 // A mailbox with its reader.
	subscriptionBytes = 200 // A subscription, without 4 for each unit of filter.Cost.
	copyBytes         = 200 // A messageCopy.
	referenceBytes    = 12  // A holder's reference to one.
)

// Memory returns what the mailboxes, their queues and the index of the copies take of the heap.
func (o *Office) Memory() int64 {
	return o.bytes + o.copies.count*copyBytes + o.copies.holds*referenceBytes
}

// Charge adds bytes, which may be negative, to Memory. It is for the queues of shared groups.
func (o *Office) Charge(bytes int64) { o.bytes += bytes }

// OutOfMemory reports whether Memory has reached its budget.
func (o *Office) OutOfMemory() bool { return o.Memory() >= o.options.Limits.MemoryMax }

func (o *Office) admits(cost int) bool {
	most := o.options.Limits.MemoryMax
	return o.Memory()+int64(cost) <= most-most/8
}

func mailboxCost(id string, subscriptions []stored.Subscription) int {
	cost := mailboxBytes + len(id)
	for _, sub := range subscriptions {
		cost += subscriptionBytes + 4*filter.Cost(sub.Filter)
	}
	return cost
}

// account brings the mailbox's part of Office.Memory up to date.
func (m *Mailbox) account() {
	if !m.closed {
		cost := m.base + int32(DeliveryBytes*cap(m.queue)+8*cap(m.kept)+m.reader.CursorBytes())
		m.office.bytes += int64(cost - m.cost)
		m.cost = cost
	}
}

// adoptRefused continues the pass that gives mailboxes to the sessions that went without. It begins once half of the budget is
// free, so that it is rare.
func (o *Office) adoptRefused(now int64) {
	if o.revisit == 0 && o.refused && o.Memory() < o.options.Limits.MemoryMax/2 {
		o.revisit, o.refused = o.table.Buckets(), false
	}
	for seen := 0; o.revisit > 0 && seen < tickOpensMax; {
		o.revisit--
		seen += o.adoptBucket(now, o.revisit, false)
	}
}
