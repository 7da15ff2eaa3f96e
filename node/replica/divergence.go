package replica

// match compares the follower's log with the leader's, and decides whether it is continued, truncated or begun again. It changes
// nothing. f.LogEnd is negative until a pull of the follower's session has matched in this leader epoch.
func (l *Leader) match(f *Progress, p Pull) Answer {
	start, _, end := l.log.Offsets()
	empty := p.LastEpoch < 0
	if p.Next < start { //rule: a follower below the log start begins again; off: false
		return Answer{Kind: Restart}
	}
	if empty && p.Next > end { //rule: restart above the log end; off: false
		return Answer{Kind: Restart}
	}

	// Logs that do not overlap cannot be compared, so a replica that is neither eligible nor confirmed in this epoch must
	// restart at the leader's log start.
	disjoint := empty || p.Next == start
	unproven := f.LogEnd < 0 &&
		!l.state.Eligible(f.NodeID) //rule: no restart of eligible replicas; off: true
	if disjoint && unproven && p.LogStart != start { //rule: restart without overlap; off: false
		return Answer{Kind: Restart}
	}

	// A broker that missed its removal and was assigned again has a log for which no tombstones were kept.
	if unproven && !empty && l.state.Incoming(f.NodeID) && l.log.Compacted() { //rule: restart after a missed removal; off: false
		return Answer{Kind: Restart}
	}

	// A log that went back in time, such as a restored backup, may end before tombstones and markers that have since been
	// purged. It would keep deleted keys, and mistake a later commit marker for the end of an aborted transaction.
	if unproven && !empty && p.Next < l.log.Purged() { //rule: an old copy that missed tombstones is copied again; off: false
		return Answer{Kind: Restart}
	}

	// The follower's log is a prefix of the leader's if the leader has its last epoch, and at least as much of it (KIP-279).
	epoch, epochEnd := l.log.EndOffsetForEpoch(p.LastEpoch)
	unknownEpoch := !disjoint && epoch != p.LastEpoch //rule: divergence by epoch; off: false
	beyondEpoch := !disjoint && epochEnd < p.Next     //rule: divergence by offset; off: false
	if unknownEpoch || beyondEpoch {                  //rule: followers truncate; off: false
		return Answer{Kind: Diverged, Epoch: epoch, EpochEnd: epochEnd}
	}
	return Answer{Kind: Records}
}
