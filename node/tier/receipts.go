package tier

import (
	"maps"
	"slices"
	"sync"
	"time"

	"millrace/engine"
	"millrace/engine/copies"
	"millrace/engine/model"
	"millrace/internal/sleep"
)

const (
	// receiptsMax limits the receipts of a replica, which are about one for each object. Later objects are verified as earlier ones
	// are evicted.
	receiptsMax = 1 << 14
	// evictedReceiptsMax is how many receipts of evicted records are kept for replicas that are behind.
	evictedReceiptsMax = 64
	// The pause between two saves grows with the receipts, so that a large file is written rarely.
	savePause           = time.Second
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

func (r *receiptList) add(run copies.Receipts) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all = r.all.With(run)
}

func (r *receiptList) revoke(from, end int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all = r.all.Without(from, end)
}

// restore takes the receipts of an earlier run, unless this run has some.
func (r *receiptList) restore(saved copies.Receipts) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.all) == 0 {
		r.all = saved
	}
}

// trim forgets the receipts of deleted records, and most of those of evicted ones. A log that is set aside still needs the latter.
func (r *receiptList) trim(l lead) {
	setAside := l.shard.Store().SetAside().HasMoved(l.id)
	r.mu.Lock()
	defer r.mu.Unlock()
	if !l.tier.Holds() || l.config.CleanupCompact {
		r.all = nil
	}
	r.all = r.all.From(l.tier.Start)
	if evicted := len(r.all) - len(r.all.From(l.state.LogStart)); evicted > evictedReceiptsMax && !setAside {
		r.all = r.all[evicted-evictedReceiptsMax:]
	}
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
		p.receipts.restore(saved[p.id])
	}
	s.locked(func() { s.receiptsLoaded[store] = true })

	for running := true; running; {
		pause := savePause
		for _, receipts := range saved {
			pause += time.Duration(len(receipts)) * savePausePerReceipt
		}
		running = sleep.For(s.ctx, pause)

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
