package tier

import (
	"maps"
	"slices"
	"sync"
	"time"

	"millrace/engine"
	"millrace/engine/copies"
	"millrace/engine/model"
	"millrace/internal/invariant"
	"millrace/internal/sleep"
)

// Receipts spare an eviction the read of its records, and let a filling disk evict in an outage. This file keeps them within their share
// of memory, and on the disk.

const (
	// Receipts get up to 1/receiptDivisor of the cache.
	receiptDivisor = 8
	// evictedReceiptsMax is how many receipts of evicted records are kept for replicas that are behind.
	evictedReceiptsMax = 64
	// The pause between two saves grows with the receipts, so that a large file is written rarely.
	savePause           = time.Second
	savePauseMax        = 10 * time.Second
	savePausePerReceipt = 100 * time.Microsecond
)

// receiptList holds what is known to be verified of a partition's objects. It is safe for concurrent use.
type receiptList struct {
	mu  sync.Mutex // a leaf
	all copies.Receipts
}

func (r *receiptList) load() copies.Receipts {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.all
}

// setLocked replaces the list, whose receipts must be in order. One that overlapped a Gap would let its records go.
func (r *receiptList) setLocked(all copies.Receipts) {
	for i := 0; invariant.Enabled && i < len(all); i++ {
		invariant.Check(all[i].From < all[i].End && (i == 0 || all[i-1].End <= all[i].From), "receipt %d is out of order: %v", i, all)
	}
	r.all = all
}

// add replaces what was known of the offsets of some receipts.
func (r *receiptList) add(some copies.Receipts) {
	if len(some) == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.setLocked(slices.Clone(some).Fill(r.all))
}

// fill adds receipts for offsets that have none.
func (r *receiptList) fill(some copies.Receipts) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.setLocked(r.all.Fill(some))
}

// distrust keeps the offsets [from, end) from being evicted before they are read again. A removed receipt would come back from a peer.
func (r *receiptList) distrust(from, end int64) {
	if from < end {
		r.add(copies.Receipts{{From: from, End: end, Gap: true}}) //rule: a distrusted receipt is not copied again; off: { r.revoke(from, end) }
	}
}

// distrusts reports whether distrust holds for any of the offsets [from, end).
func (r *receiptList) distrusts(from, end int64) bool {
	return slices.ContainsFunc(r.load(), func(own copies.Receipt) bool { return isDistrusted(own) && own.From < end && from < own.End })
}

func isDistrusted(r copies.Receipt) bool { return r.Gap && r.Fingerprint == 0 }

// refresh is add for the receipts of a peer, but leaves what is distrusted. The peer may not know of the damage.
func (r *receiptList) refresh(some copies.Receipts) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var distrusted copies.Receipts
	for _, own := range r.all {
		if isDistrusted(own) { //rule: the leader's receipt ends no distrust; off: false
			distrusted = append(distrusted, own)
		}
	}
	r.setLocked(distrusted.Fill(some).Fill(r.all))
}

// revoke removes the receipts of the offsets [from, end). Unlike distrust, it lets those of a peer take their place.
func (r *receiptList) revoke(from, end int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.setLocked(r.all.Without(from, end))
}

// trim forgets the receipts of deleted records, and most of those of evicted ones. The latter stay while an earlier log of the partition is
// set aside, since its files are deleted only once other copies are verified. trim then shortens the list to limit, by merging receipts
// where it can.
func (r *receiptList) trim(l logView, limit int) {
	setAside := l.shard.Store().SetAside().HasMoved(l.id)
	r.mu.Lock()
	defer r.mu.Unlock()
	// Receipts matter only for records that are evicted or may be, and a compacted topic is never evicted.
	if !l.tier.Holds() || l.config.CleanupCompact {
		r.all = nil
	}

	kept := r.all.From(l.tier.Start)
	if excess := len(kept) - len(kept.From(l.state.LogStart)) - min(evictedReceiptsMax, limit/2); excess > 0 && !setAside {
		kept = kept[excess:]
	}
	if len(kept) < len(r.all) {
		r.all = slices.Clone(kept) // The old array would outlive the count of its receipts.
	}
	r.setLocked(r.all.Shorten(limit))
}

// budgetReceipts charges the receipts of some partitions to the cache, and returns how many each of them may keep.
func (s *Service) budgetReceipts(all []*partition) (limit int) {
	lengths := make([]int, len(all))
	total := 0
	for i, p := range all {
		lengths[i] = len(p.receipts.load())
		total += lengths[i]
	}
	s.chargeReceipts(int64(total) * copies.ReceiptBytes)
	return copies.FairLimit(lengths, int(s.o.Config.Tier.CacheBytes/receiptDivisor/copies.ReceiptBytes))
}

// receiptsLoadedLocked reports whether the receipts of a data directory are in memory. Its first call has them loaded.
func (s *Service) receiptsLoadedLocked(store *engine.Store) bool {
	loaded, known := s.receiptsLoaded[store]
	if !known {
		s.receiptsLoaded[store] = false
		s.goLocked(func() { s.persistReceipts(store) })
	}
	return loaded
}

// persistReceipts loads the receipts of a data directory, and then saves their changes, for the last time when the service closes.
func (s *Service) persistReceipts(store *engine.Store) {
	saved, err := store.LoadReceipts()
	if err != nil {
		s.o.Logger.Debug("no receipts of verified objects are loaded", "dir", store.Dir(), "err", err)
	}
	for _, p := range s.all() {
		p.receipts.fill(saved[p.id])
	}
	s.locked(func() { s.receiptsLoaded[store] = true })

	for running := true; running; {
		pause := savePause
		for _, receipts := range saved {
			pause += time.Duration(len(receipts)) * savePausePerReceipt
		}
		running = sleep.For(s.ctx, min(pause, savePauseMax))

		current := s.receiptsIn(store)
		if maps.EqualFunc(current, saved, slices.Equal) {
			continue
		}
		if err := store.SaveReceipts(current); err != nil {
			s.o.Logger.Debug("the receipts of verified objects are not saved", "dir", store.Dir(), "err", err)
			continue
		}
		saved = current
	}
}

func (s *Service) receiptsIn(store *engine.Store) map[model.ShardID]copies.Receipts {
	all := map[model.ShardID]copies.Receipts{}
	for _, p := range s.all() {
		if receipts := p.receipts.load(); len(receipts) > 0 && store.Shard(p.id) != nil {
			all[p.id] = receipts
		}
	}
	return all
}
