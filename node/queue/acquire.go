package queue

import "time"

// Lease identifies the locks that one fetch acquires.
type Lease struct {
	Owner    string
	deadline time.Duration
}

// Lease returns the lease for a fetch by owner at the time now.
func (w *Window) Lease(owner string, now time.Duration) Lease {
	return Lease{owner, now + w.Rules.LockDuration}
}

func (l Lease) holds(s status) bool {
	return s.state == acquired && s.deadline == l.deadline && s.owner == l.Owner
}

// Claim is a range of acquired offsets.
type Claim struct {
	Range
	Deliveries int16 // this one included
}

// Acquire locks the lowest available offsets below limit, up to the given number of records and the lock limit. It appends them
// to claims, without exceeding that slice's capacity.
func (w *Window) Acquire(claims []Claim, lease Lease, records, limit int64) []Claim {
	from := len(claims)
	records = min(records, w.Rules.LocksMax-w.counts.Locked)
	for i := w.unready; i <= len(w.runs) && records > 0 && len(claims) < cap(claims); i++ {
		r, ok := w.candidate(i, limit)
		if !ok {
			continue
		}
		take := min(r.Len(), records)
		if w.suspect(r.deliveries) {
			if len(claims) > from {
				break
			}
			take, records = w.throttle(r, take), 0
		}
		claims, records = append(claims, Claim{Range{r.First, r.First + take}, r.deliveries + 1}), records-take
	}
	taken := claims[from:]
	w.rewrite(len(taken), func(i int) Range { return taken[i].Range }, func(_ int, piece *run) { piece.lock(lease) })
	return claims
}

// candidate returns the part of run i below limit, and whether it can be acquired. Index len(w.runs) denotes the offsets beyond
// the window.
func (w *Window) candidate(i int, limit int64) (r run, ok bool) {
	if i < len(w.runs) {
		r = w.runs[i]
	} else if !w.Paused() {
		r.Range = Range{w.End(), limit}
	}
	r.Next = min(r.Next, limit)
	return r, r.ready() && r.Len() > 0
}

// Next returns the lowest offset below limit that can be acquired, and how many can.
func (w *Window) Next(limit int64) (offset, count int64) {
	room := max(w.Rules.LocksMax-w.counts.Locked, 0)
	for i := w.unready; i <= len(w.runs) && count < room; i++ {
		r, ok := w.candidate(i, limit)
		if !ok {
			continue
		}
		if count == 0 {
			offset = r.First
		}
		count += r.Len()
	}
	return offset, min(count, room)
}

// suspect reports whether records have failed so often that one of them may be a poison record. They are then delivered
// separately and in ever smaller claims, so that the poison record does not drive its neighbours to the delivery limit.
func (w *Window) suspect(deliveries int16) bool {
	return deliveries >= max(1, (w.Rules.DeliveriesMax+1)/2)
}

// Isolation says which other records a consumer may hold when it acquires some records. A Window isolates records within its
// partition; the window's owner must do so across partitions.
type Isolation uint8

// The degrees of isolation.
const (
	// Shared records may be delivered together with any others.
	Shared Isolation = iota
	// Apart is for records of which one may be a poison record. The fetch that delivers them contains no others.
	Apart
	// Exclusive is for the last delivery of a record whose previous consumer vanished. The next consumer may hold nothing else
	// meanwhile, not even prefetched records, so that if it dies too, only this record can be the cause.
	Exclusive
)

// Isolation returns the isolation required by the records that Acquire would lock next.
func (w *Window) Isolation(limit int64) Isolation {
	if w.counts.Retrying == 0 || w.counts.Locked >= w.Rules.LocksMax {
		return Shared
	}
	for i := w.unready; i < len(w.runs); i++ {
		switch r, ok := w.candidate(i, limit); {
		case !ok:
		case !w.suspect(r.deliveries):
			return Shared
		case r.deliveries >= w.Rules.DeliveriesMax-1 && r.First < w.abandoned:
			return Exclusive
		default:
			return Apart
		}
	}
	return Shared
}

func (w *Window) throttle(r run, take int64) int64 {
	if r.deliveries >= w.Rules.DeliveriesMax-1 {
		return 1
	}
	return max(take/2, 1)
}

func (r *run) lock(lease Lease) {
	r.status = status{acquired, r.deliveries + 1, lease.Owner, lease.deadline}
}

// widenMax limits an extension, and so the records that can be locked beyond the limit. It is the highest limit that can be set.
const widenMax = 10_000

// Widen extends a claim up to the offset next, and reports whether it could. The claim must be a first delivery at the end of
// the window. As in Kafka, the rest of a batch may exceed the lock limit.
func (w *Window) Widen(c *Claim, lease Lease, next int64) bool {
	more := Range{c.Next, next}
	if c.Deliveries != 1 || c.Next != w.End() || w.counts.Locked+more.Len() > w.Rules.LocksMax+widenMax {
		return false
	}
	w.rewrite(1, func(int) Range { return more }, func(_ int, piece *run) { piece.lock(lease) })
	c.Next = next
	return true
}

// Unsent is a range of offsets that a fetch did not deliver.
type Unsent struct {
	Range
	// Absent means that the log has nothing to deliver there: a gap, a marker or aborted records. It may reach beyond the
	// lease. Otherwise the records did not fit.
	Absent bool
}

// ReturnUnsent marks the absent offsets as finished, and makes the others available again without counting a delivery. The ranges
// must be ascending.
func (w *Window) ReturnUnsent(lease Lease, unsent []Unsent) {
	w.rewrite(len(unsent), func(i int) Range { return unsent[i].Range }, func(i int, piece *run) {
		switch held := lease.holds(piece.status); {
		case unsent[i].Absent && (held || piece.state == available):
			piece.status = status{state: finished}
		case held:
			piece.status = status{deliveries: piece.deliveries - 1}
		}
	})
}
