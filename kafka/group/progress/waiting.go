package progress

// A bookmark is stuck once consumers have restarted, or have gone back, attemptsMin times without getting further.
const attemptsMin = 3

// waiting is for how long unread records have waited for a commit, and how long they usually do.
type waiting struct {
	wait       float32 // For how long they have lately waited.
	late       float32 // The age of the oldest unread record just before the offset last advanced.
	stalled    float32 // For how long it has been attended, has had unread records and has not advanced.
	rebalanced float32 // Rises while it waits for a rebalance, and falls otherwise.
	restarts   uint8   // Since it last advanced.
	disturbed  bool    // The members have changed since it last advanced.
	prompt     bool    // It has been committed twice within patience, and has not needed longer since.
	stuck      bool    // It has waited too long, and has not advanced since.
}

// awaitsRebalance reports whether the group's rebalance is what keeps a bookmark from advancing.
func (r *round) awaitsRebalance(p *bookmark) bool {
	m := r.membership
	concerned := r.isRebalancing() && (m.AllRejoin || p.owner == nobody || m.Members[p.owner].Awaited)
	return concerned && p.attended && p.hasUnread() && r.now-p.movedAt > rebalanceGrace+r.step
}

// countWait adds this round to the time for which a bookmark has waited.
func (r *round) countWait(p *bookmark) {
	step := float32(r.step)
	if !r.judged {
		step = 0
	}
	// The first change of members since the last commit explains the wait so far. Further ones may be a loop of crashes.
	if r.changed && !p.disturbed && p.movedAt != r.now {
		p.stalled, p.disturbed = 0, true
	}

	if r.awaitsRebalance(p) {
		p.rebalanced = min(p.rebalanced+step, 2*rebalancePatience)
	} else {
		p.rebalanced = max(p.rebalanced-step, 0)
		if p.attended && p.movedAt != r.now {
			p.stalled += step
		}
	}
	if r.returned && r.judged && p.movedAt != r.now {
		p.restarts = min(p.restarts+1, attemptsMin)
	}

	if p.left || (!p.hasUnread() && p.accounted >= p.log.Start) {
		p.stalled, p.restarts, p.disturbed = 0, 0, false
	}
	if !p.attended {
		p.pace = pace{}
	}
	// Consumers without a membership may be at work before their commits prove it.
	if !p.attended && (r.epoch > 0 || r.now-p.committedAt > patience) {
		p.gone = p.log.Start
	}
}

// waitedTooLong reports whether an attended bookmark has waited too long for its offset to advance.
func (r *round) waitedTooLong(p *bookmark, rd *reader) bool {
	allowed, stalled := float64(patience), float64(p.stalled)
	switch {
	case r.isUnassigned(p) && p.streak < streakMin:
		return stalled >= patience
	case rd.brisk && (p.owner != nobody || r.membership == nil) && !r.share:
		allowed = briskPatience
	case p.offset == uncommitted:
		return false // Its consumer may keep its offsets elsewhere.
	case rd.prompt, r.share, p.log.failsReads(r.now):
	case p.disturbed || p.arrivedAt == 0 || r.now-max(rd.committedAt, p.arrivedAt) < waitMax:
		allowed = waitMax // It may be a sink that commits seldom.
	}

	// Without members, only further commits of this very offset show that something is still meant to read it.
	if r.membership == nil {
		stalled -= r.now - p.committedAt
	}
	return !rd.busy && stalled >= max(allowed, 2*float64(p.wait), 2*rd.wait)
}
