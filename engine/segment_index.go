package engine

import (
	"errors"
	"slices"
	"sync"
	"time"

	"millrace/engine/ondisk"
)

const indexFlushInterval = time.Second

// indexer is the goroutine that writes index entries to the index store in batches. It does not fsync, because the entries can
// always be rebuilt from the segments.
type indexer struct {
	store *Store
	stop  chan struct{}

	mu    sync.Mutex
	queue []*segment

	round   sync.Mutex          // one flush at a time
	entries []ondisk.IndexEntry // a buffer that flush reuses
}

func newIndexer(s *Store) *indexer { return &indexer{store: s, stop: make(chan struct{})} }

// enqueue queues a segment that has new index entries.
func (x *indexer) enqueue(s *segment) {
	x.mu.Lock()
	x.queue = append(x.queue, s)
	x.mu.Unlock()
}

func (x *indexer) run() {
	ticker := time.NewTicker(indexFlushInterval)
	defer ticker.Stop()
	for {
		select {
		case <-x.stop:
			return
		case <-ticker.C:
			x.flush()
		}
	}
}

// flush writes all entries that are not in the index store yet. A failed commit is only logged, and its entries are not queued again.
func (x *indexer) flush() {
	x.round.Lock()
	defer x.round.Unlock()

	x.mu.Lock()
	queue := x.queue
	x.queue = nil
	x.mu.Unlock()
	if len(queue) == 0 || x.store.index.Fence.Failed() != nil {
		return
	}

	// Hold the catalogue lock, so that this flush cannot restore entries that a concurrent truncation or deletion removes.
	x.store.catalogue.Lock()
	defer x.store.catalogue.Unlock()

	b := x.store.index.NewBatch()
	count := 0
	for _, s := range queue {
		s.index.Pin()
		defer s.index.Unpin()
		var purges bool
		x.entries, purges = s.index.TakeUnflushed(x.entries[:0])
		if s.removed.Load() || s.shard.deleted.Load() {
			continue
		}

		// The stored entries are obsolete: the index was rebuilt, or they may belong to an earlier segment with this number.
		if purges {
			b.DeleteIndex(s.id(), 0 /* from */)
		}
		for i := range x.entries {
			b.SetIndexEntry(s.id(), &x.entries[i])
		}
		count += len(x.entries)
	}

	if err := x.store.index.Commit(b, false /* sync */); err != nil {
		x.store.log.Warn("index flush failed", "err", err)
		return
	}
	x.store.metrics.IndexFlushes.Add(1)
	x.store.metrics.IndexEntries.Add(int64(count))
}

// loadIndex loads a segment's index from the index store. It rebuilds it by a scan if the entries cannot be read, or if there are none
// and the segment is too long for a reader to walk from its start. The caller has pinned the index. It blocks.
func (s *segment) loadIndex() error {
	if s.index.Complete() {
		return nil
	}

	entries, err := s.shard.store.index.SegmentIndex(s.id(), s.published.Load())
	if err != nil {
		s.shard.store.log.Warn("index entries cannot be read", "segment", s.path, "err", err)
		return s.rebuildIndex()
	}
	if len(entries) == 0 && s.published.Load() > ondisk.SegmentHeaderSize+walkMax {
		return s.rebuildIndex()
	}
	s.index.Prepend(entries, true /* stored */)
	return nil
}

// rebuildIndex rebuilds a segment's index from its append headers, and blocks while it reads the segment. After a corrupt
// append header, the scan resumes at the next append that the index store knows. After an I/O error, the scan stops and the
// known entries beyond that point are kept. Neither is returned as an error: the place is logged and queued for the damageLocator.
func (s *segment) rebuildIndex() error {
	if s.compressed { // Its table is its index.
		return nil
	}

	h, err := s.shard.store.handles.openSegment(s)
	if err != nil {
		return err
	}
	defer h.release()
	limit := s.published.Load()
	mapping, err := h.mapTo(limit)
	if err != nil {
		return err
	}

	stored, _ := s.shard.store.index.SegmentIndex(s.id(), s.published.Load())
	scan := headerScan{segment: s, mapping: mapping, limit: limit, position: ondisk.SegmentHeaderSize}
	scan.index.Reset(true /* complete */)
	for {
		scanErr := Guard(&scan)
		if scanErr == nil {
			break
		}

		s.shard.store.warnDamage("segment is damaged", s, "position", scan.position, "err", scanErr)
		s.shard.Suspect(max(scan.next, s.base))
		if errors.Is(scanErr, ErrStorage) {
			s.index.Prepend(stored, true /* stored */)
			limit = scan.position
			break
		}

		// Resume at the next append that the index store knows.
		next := slices.IndexFunc(stored, func(e ondisk.IndexEntry) bool { return e.Position > scan.position && !e.Block })
		if next < 0 {
			break
		}
		scan.position = stored[next].Position
	}

	found := scan.index.TakeEntries()
	s.index.Replace(found, limit, s.written.Load())
	s.shard.store.metrics.IndexRebuilds.Add(1)
	s.shard.store.log.Debug("segment index rebuilt", "segment", s.path, "entries", len(found))
	s.shard.store.indexer.enqueue(s)
	return nil
}
