package tier

import (
	"slices"
	"time"

	"millrace/engine"
	"millrace/engine/chunkformat"
	"millrace/engine/model"
	"millrace/engine/tierformat"
)

// A leader compares the chain with its log to learn whether compaction has removed records that the store still has. Equal sizes count as
// equal records. Unequal ones may come from the appends' forms alone, so that chunk is read, and the first real difference ends the search.

// comparisonRetry is how long a comparison rests after the store has failed it. Uploads go on meanwhile.
const comparisonRetry = 10 * time.Second

// comparesLocked reports whether a comparison is to be made now. A shutdown has no use for one.
func (s *Service) comparesLocked(l logView) bool {
	chain := s.chainStateLocked(l)
	return chain.comparisonDue(l) && !time.Now().Before(chain.compareAt) && !s.uploads.stopping
}

// compare checks, if a comparison is due, whether the chain still has the same records as the log. If the store fails, it stays due. It
// blocks, and no upload of the partition may be in progress.
func (s *Service) compare(l logView) {
	var due bool
	s.locked(func() { due = s.comparesLocked(l) })
	if !due {
		return
	}

	progress := l.shard.CompactionProgress()
	differs, err := s.chainDiffers(l)

	s.mu.Lock()
	defer s.mu.Unlock()
	if chain := s.chainStateLocked(l); err == nil || permanent(err) {
		chain.noteComparison(progress, differs || err != nil)
	} else {
		chain.compareAt = time.Now().Add(comparisonRetry)
	}
}

// hasBytes reports whether the log's appends at the offsets [from, end) have the given size.
func (l logView) hasBytes(from, end, want int64) bool {
	bytes, err := l.shard.Reader().BytesBetween(from, end)
	return err == nil && bytes == want
}

// chainDiffers reports whether the chain and the log have other records. Its errors are those of the store.
func (s *Service) chainDiffers(l logView) (bool, error) {
	t := l.tier
	if !t.Holds() || l.hasBytes(t.Start, t.End, t.Bytes) {
		return false, nil
	}

	entries, err := s.objects.entries(s.ctx, l.id, t)
	if err != nil {
		return false, err
	}
	for _, e := range entries {
		if l.hasBytes(max(e.From, t.Start), e.End, e.Bytes) {
			continue
		}
		if differs, err := s.objectDiffers(l, e); differs || err != nil {
			return differs, err
		}
	}
	return false, nil
}

// objectDiffers reports whether an object and the log have other records. Deleted ones in the object are a difference too.
func (s *Service) objectDiffers(l logView, e tierformat.Entry) (bool, error) {
	if e.From < l.tier.Start {
		return true, nil
	}
	f, err := s.objects.footer(s.ctx, l.id, e.Ref)
	if err != nil {
		return false, err
	}

	for _, c := range listedPart(f, e).Chunks {
		end := min(c.End, e.End)
		if l.hasBytes(c.Base, end, c.Bytes) {
			continue
		}
		appends, err := s.readChunk(s.ctx, l.shard, f, c)
		if err != nil {
			return false, err
		}
		if !logHasExactly(l.shard, c.Base, end, appends) { //rule: a chain with removed records differs; off: false
			return true, nil
		}
	}
	return false, nil
}

// logHasExactly reports whether a log has the records of some verified appends at the offsets [from, end), and no others. A local append
// whose body is damaged is compared by its header, since the store's copy is then wanted in its place.
func logHasExactly(shard *engine.Shard, from, end int64, appends []byte) bool {
	identity := shard.Identity()
	theirs, _ := withRecords(appends, identity)
	theirs = slices.DeleteFunc(theirs, func(a storedAppend) bool { return a.BaseOffset >= end })

	var local staging
	defer local.stored.Release()
	for ; from < end; from = local.stored.Next() {
		if shard.Reader().ReadStored(&local.stored, from, end, chunkformat.ChunkBytes) != nil || engine.Guard(&local) != nil {
			return false
		}
		if len(local.appends) == 0 {
			break
		}
		ours, err := withRecords(local.appends, identity)
		if err != nil || len(ours) > len(theirs) {
			return false
		}

		matches := func(a, b storedAppend) bool {
			return a.sameRecords(b) || (a.sameBatch(b) && new(model.AppendHeader).Verify(a.bytes, identity) != nil)
		}
		if !slices.EqualFunc(ours, theirs[:len(ours)], matches) {
			return false
		}
		theirs = theirs[len(ours):]
	}
	return len(theirs) == 0
}

// withRecords lists the appends that have records. Replicas divide the gaps between those in different ways.
func withRecords(appends []byte, identity uint32) (all []storedAppend, _ error) {
	for len(appends) > 0 {
		a, err := firstAppend(appends, identity)
		if err != nil {
			return nil, err
		}
		if a.RecordCount > 0 {
			all = append(all, a)
		}
		appends = appends[a.Length:]
	}
	return all, nil
}
