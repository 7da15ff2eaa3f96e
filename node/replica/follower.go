package replica

// Follower is the follower's side of one partition. The zero value has no outstanding pull.
type Follower struct {
	number     uint64 // the number of the outstanding pull, or 0
	tombstones int64  // the TombstoneBound that it last adopted
}

// Pull returns a new pull, which supersedes the outstanding one. No write to the log may be pending.
func (f *Follower) Pull(log Log, number uint64, epoch, lastEpoch int32) Pull {
	start, high, end := log.Offsets()
	f.number = number
	own := Marks{HighWatermark: high, LogStart: start, TombstoneBound: f.tombstones}
	return Pull{Number: number, Epoch: epoch, Next: end, LastEpoch: lastEpoch, Cleaned: log.Cleaned(), Marks: own}
}

// Cancel invalidates the outstanding pull. It must be called when the leader epoch changes.
func (f *Follower) Cancel() { f.number = 0 }

// Accept reports whether a is the answer to the outstanding pull. Any other answer may describe a log that has changed since.
func (f *Follower) Accept(a Answer) bool {
	if a.Number != f.number { //rule: numbered answers; off: f.number == 0
		return false
	}
	if a.Kind != Watermarks { //rule: one answer per pull; off: false
		f.Cancel()
	}
	return true
}

// Adopt applies the marks of an accepted answer: at once for Watermarks, and for Records once they are stored, since only then is the
// log known to match.
func (f *Follower) Adopt(log Log, m Marks) {
	_, _, end := log.Offsets()
	log.SetReplicatedEnd(min(m.HighWatermark, end))
	//rule: a copy inherits what was purged
	log.RaisePurged(m.Purged) // a copy lacks whatever was purged from the leader's log
	f.tombstones = m.TombstoneBound
}

// Cut returns where to truncate after Diverged or Restart. With reset, the log is to be emptied and begin there. The
// next pull may find an earlier divergence.
func Cut(log Log, a Answer) (offset int64, reset bool) {
	// The logs agree at most up to where the answer's epoch ends in either of them.
	_, ownEnd := log.EndOffsetForEpoch(a.Epoch)
	offset = min(a.EpochEnd, ownEnd) //rule: cut to the own end of the epoch; off: a.EpochEnd

	if a.Kind == Restart {
		return a.LogStart, true
	}
	// After an unclean election, truncation may remove records that compaction has kept in place of older ones.
	if offset < log.Cleaned() { //rule: no cut into what was cleaned; off: false
		return a.LogStart, true
	}
	return offset, false
}
