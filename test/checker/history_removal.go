package checker

// sparseLog holds the records that remain in a replica of a partition, by offset.
type sparseLog map[int64]RecordID

// day returns the timestamp of a record of the trimmed topic, in days since 1970. Days are far apart so that no clock jump
// decides whether a record has expired.
func (id RecordID) day() int64 { return 1 + int64(id.Number/100) }

// key returns the key of a record of the compacted topic. Each key is used only briefly, so that no later record hides a loss.
func (id RecordID) key() uint32 { return id.Number/64*4 + id.Number%4 }

func (id RecordID) tombstone() bool { return id.Number%5 == 0 }

// allowDeletion is called before DeleteRecords is sent, and deleted once it has been acknowledged.
func (h *History) allowDeletion(below LogSlot) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.deletable[below.Partition] = max(h.deletable[below.Partition], below.Offset)
}

func (h *History) deleted(below LogSlot) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.deletedBelow[below.Partition] = max(h.deletedBelow[below.Partition], below.Offset)
}

// TakeDeletions returns the offsets below which DeleteRecords has been acknowledged, and no longer requires those records to be gone.
func (h *History) TakeDeletions() (below map[int32]int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	below, h.deletedBelow = h.deletedBelow, map[int32]int64{}
	return below
}

// allowExpiry is called before the retention is shortened to let the records of a day, and all before it, expire.
func (h *History) allowExpiry(day int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.expiredDay = max(h.expiredDay, day)
}

func (h *History) mayBeTrimmedLocked(at LogSlot, id RecordID) bool {
	return at.Offset < h.deletable[at.Partition] || id.day() <= h.expiredDay
}

// listedEarliest checks a log start at once, before later deletions would excuse it.
func (h *History) listedEarliest(by string, start LogSlot) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for at := (LogSlot{start.Partition, h.startChecked[start.Partition]}); at.Offset < start.Offset; at.Offset++ {
		if s, ok := h.Seen[at]; ok && !h.mayBeTrimmedLocked(at, s.ID) {
			h.reportLocked("lost", "%s starts at %d, but nobody deleted %+v, which is %+v", by, start.Offset, at, s.ID)
		}
	}
	h.startChecked[start.Partition] = max(h.startChecked[start.Partition], start.Offset)
}

// finishTrimmed checks that a replica lacks only what was deleted or has expired, and has nothing that was deleted.
func (h *History) finishTrimmed(by string, partition int32, log sparseLog) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for at, s := range h.Seen {
		switch _, kept := log[at.Offset]; {
		case at.Partition != partition:
		case !kept && !h.mayBeTrimmedLocked(at, s.ID):
			h.reportLocked("lost", "%s lacks %+v, which was %+v for %s", by, at, s.ID, s.by)
		case kept && at.Offset < h.deletedBelow[partition]:
			h.reportLocked("came back", "%s serves %+v after a deletion below %d", by, at, h.deletedBelow[partition])
		}
	}
}

// finishCompacted checks that a replica has the last record of each key, or nothing of a key whose last is a tombstone.
func (h *History) finishCompacted(by string, partition int32, log sparseLog) {
	h.mu.Lock()
	defer h.mu.Unlock()
	last := map[uint32]int64{}
	for at, s := range h.Seen {
		if at.Partition == partition && s.ID.Guarantee == ExactlyOnce { // the seal has a key of its own
			last[s.ID.key()] = max(last[s.ID.key()], at.Offset)
		}
	}
	keptKeys, keptIDs := map[uint32]bool{}, map[RecordID]bool{}
	for offset, id := range log {
		if id.Guarantee != ExactlyOnce {
			continue
		}
		if keptIDs[id] {
			h.reportLocked("doubled", "%s has %+v twice in partition %d, once at %d", by, id, partition, offset)
		}
		keptKeys[id.key()], keptIDs[id] = true, true
	}
	for key, offset := range last {
		at := LogSlot{partition, offset}
		switch _, kept := log[offset]; {
		case kept:
		case !h.Seen[at].ID.tombstone():
			h.reportLocked("lost", "%s lacks %+v, the last record of key %d", by, at, key)
		case keptKeys[key]:
			h.reportLocked("came back", "%s has key %d without its tombstone at %+v", by, key, at)
		}
	}
}
