package tier

// A kill soon after an upload loses its receipt, and earlier releases leave objects without one. In an outage such an object would keep
// all later records on the disk, since a log is evicted from its start. So what no replica has a receipt for is read while the store is up.
// A node reads one object at a time, which leaves the rest of the link to evictions and consumers.

// optionalObjectsMax limits, in full objects, what one run of a node reads although it may never be evicted. That is enough
// for a kill after a log's first upload.
const optionalObjectsMax = 2

// backfill reads the objects that lack receipts, until none is left or the store fails. The partitions take turns.
func (s *Service) backfill() {
	for all := s.all(); len(all) > 0 && s.ctx.Err() == nil && !s.storeState().InOutage(); {
		p := all[0]
		all = all[1:]
		if s.backfillStep(p) {
			all = append(all, p)
		}
	}
}

// backfillStep reads about one object's worth of the oldest local records without receipts, and reports whether they were intact.
func (s *Service) backfillStep(p *partition) bool {
	l, ok := s.evictable(p)
	if !ok {
		return false
	}

	from, end := max(l.state.LogStart, l.tier.Start), min(l.state.HighWatermark, l.tier.End)
	s.locked(func() {
		// An eviction in progress reads the same objects, and recheck goes on after a failure.
		ok = !p.committing && !p.renewing && !p.verifying && p.unverified == nil
		from = max(from, p.backfilled)
		if !s.o.Alone {
			end = min(end, p.askedEnd)
		}
	})
	from, end = p.receipts.load().Missing(from, end)
	if !ok || from == end { //rule: lost receipts are made up for; off: true
		return false
	}
	optional := optionalBytes(l, from, end)
	if (optional > 0 && s.optionalRead+optional > optionalObjectsMax*s.objectBytesMax()) || s.peerHasBackfilled(p, from, end) {
		return false
	}

	end = stepEnd(l, from, end)
	if !s.storeHas(p, l, &p.receipts, from, end) {
		return false
	}
	s.optionalRead += optional
	s.locked(func() { p.backfilled = end })
	return true
}

// optionalBytes returns the size of the offsets [from, end) if they may never be evicted, and otherwise 0. That is so at the beginning
// of a log that has never evicted, on a disk that is less than half full. Data of 0.6.0 or earlier has no receipts at all.
func optionalBytes(l logView, from, end int64) int64 {
	spare, total := l.shard.Store().LastSpace()
	if from > max(l.state.LogStart, l.tier.Start) || l.tier.HasEvicted() || spare <= total/2 {
		return 0
	}
	return l.shard.Reader().Behind(from) - l.shard.Reader().Behind(end)
}

// peerHasBackfilled asks the ISR once more for the receipts of the offsets [from, end). If the first has turned up, some peer is reading
// them, and this replica goes back to copying.
func (s *Service) peerHasBackfilled(p *partition, from, end int64) bool {
	if _, assigned := s.image().Partition(p.id); assigned != nil && assigned.Leader >= 0 {
		s.copyReceipts(p, assigned.Leader, assigned.ISR, from, end)
	}
	if p.receipts.load().Reach(from, end) == from {
		return false
	}
	s.locked(func() { p.askedEnd = 0 })
	return true
}
