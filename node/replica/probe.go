package replica

// A follower whose disk is full needs its leader's log start, which frees its space. It must not pull for it: a pull confirms
// its log, so the leader would take it back into the ISR and wait for records that it cannot store.

// Probe returns the pull changed so that it confirms nothing. It lies below every log start, so a leader answers
// it at once with Restart. Only the answer's LogStart may be used.
func (p Pull) Probe() Pull {
	p.Next = -1
	p.LastEpoch = -1
	return p
}

// MustMatch reports whether a follower needs a real pull in order to follow the given log start. Above its high watermark its
// records may differ from the leader's, and deleting those would leave their producers and transactions behind.
func MustMatch(log Log, leaderStart int64) bool {
	_, high, end := log.Offsets()
	return high < min(leaderStart, end)
}
