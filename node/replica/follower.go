package replica

// Follower is the following side of one partition. The zero value has no pull out.
type Follower struct {
	number     uint64 // of the standing pull
	tombstones int64
}

// Pull supersedes the standing pull. No write to the log may be pending.
func (f *Follower) Pull(log Log, number uint64, epoch, lastEpoch int32) Pull {
	start, high, end := log.Offsets()
	f.number = number
	own := Marks{HighWatermark: high, LogStart: start, TombstoneBound: f.tombstones}
	return Pull{Number: number, Epoch: epoch, Next: end, LastEpoch: lastEpoch, Cleaned: log.Cleaned(), Marks: own}
}

// Cancel voids the standing pull. A change of the leader epoch requires it.
func (f *Follower) Cancel() { f.number = 0 }

// Accept reports whether an answer is to the standing pull. Any other may describe a log that has changed since.
func (f *Follower) Accept(a Answer) bool {
	if a.Number != f.number {
		return false
	}
	if a.Kind != News {
		f.Cancel()
	}
	return true
}

// Adopt takes the marks of accepted News, or of Records once they are stored: only then is the log known to match.
func (f *Follower) Adopt(log Log, m Marks) {
	_, _, end := log.Offsets()
	log.SetReplicatedEnd(min(m.HighWatermark, end))
	log.RaisePurged(m.Purged) // what the leader's log lacks, its copy lacks too
	f.tombstones = m.TombstoneBound
}

// Cut returns where to truncate after Diverged or Restart. With reset, the log is to be emptied and begin there. The
// next pull may find an earlier divergence.
func Cut(log Log, a Answer) (offset int64, reset bool) {
	_, ownEnd := log.EndOffsetForEpoch(a.Epoch)
	offset = min(a.EpochEnd, ownEnd)
	// After an unclean election the cut may remove records in favour of which compaction has dropped others.
	if a.Kind == Restart || offset < log.Cleaned() {
		return a.LogStart, true
	}
	return offset, false
}
