package progress

// facts is all that decides the verdict on a bookmark. A bookmark with none of them is current.
type facts struct {
	beyondEnd     bool // Its offset lies beyond the end of the log.
	rejoining     bool // It waits for a consumer that keeps losing its membership.
	restarting    bool // Consumers come and go without advancing it.
	looping       bool // Its member keeps going back.
	longRebalance bool // It has waited too long for rebalances.
	stalled       bool // It has waited too long for a commit.
	skipped       bool // Unread records have lately been deleted.
	expiring      bool // Unread records will soon be deleted.
	offsetExpires bool // Its offset will soon be deleted, although records are unread.
	losing        bool // Its backlog grows.

	idle        bool // It is not attended.
	stopped     bool // It is idle, but neither left nor abandoned.
	rebalancing bool // It waits for a rebalance.
	unassigned  bool // The members subscribe to its topic, and none has it.
	behind      bool // It had a backlog at its reader's last commit.

	doubt    Cause // Why the evidence is short, if it is.
	obstacle Cause // What keeps it from advancing, if the broker knows.
	waste    Cause // What slows it down, if the broker knows.
}

// blocked reports whether consumers ought to advance the bookmark, and do not.
func (f *facts) blocked() bool {
	return f.beyondEnd || f.rejoining || f.restarting || f.looping || f.longRebalance || f.stalled
}

// standsStill reports whether the bookmark does not advance, whatever its earlier rate was.
func (f *facts) standsStill() bool {
	return f.blocked() || f.idle || f.rebalancing || f.unassigned || f.doubt == Overdue
}

// decide gives a bookmark its verdict.
func (r *round) decide(p *bookmark, rd *reader) {
	if !r.judged {
		p.outcome = outcome{Unknown, ShortHistory, false}
		return
	}

	f := r.factsOf(p, rd)
	p.stuck = (f.stalled && !f.unassigned) || f.restarting || (p.stuck && f.rebalancing) // A rebalance only hides a stall.

	r.countLoss(p, &f)
	if !r.maySkip {
		f.skipped = p.skipped > 0 && r.now-p.skippedAt <= memory
		f.expiring = (f.stopped && p.expiresSoon(r.now)) || (p.attended && !f.standsStill() && p.expiry <= expiryHorizon)
		f.offsetExpires = f.stopped && r.offsetExpiresSoon(p)
	}
	p.outcome = f.outcome()
}

// factsOf returns the facts about the consumers of a bookmark, which are all but those about a loss.
func (r *round) factsOf(p *bookmark, rd *reader) (f facts) {
	waits := p.hasUnread() && (p.readable || p.held())
	lately := r.now-r.lastAlive <= memory
	behind := rd.isBehind(p, r.step)

	beyond := p.log.Known && p.offset > max(p.log.End, p.log.Limit)
	f.beyondEnd = !r.share && !p.left && beyond && (p.attended || r.now-p.committedAt <= abandonedAfter)
	f.rejoining = r.keepsRejoining() && !p.left && p.hasUnread() && (behind || r.now-p.movedAt > briskSpan)
	f.restarting = waits && p.restarts == attemptsMin && lately
	f.looping = p.repeats(r.now)
	switch {
	case p.log.failsReads(r.now):
		f.obstacle = Unreadable
	case p.held():
		f.obstacle = Transaction
	}

	if !p.attended {
		f.stalled = waits && p.stuck && r.membership == nil && lately
		// Consumers without a membership may be at work before their commits prove it.
		if r.epoch == 0 && r.now-p.committedAt <= patience {
			f.doubt = ShortHistory
			return f
		}
		f.idle = true
		f.stopped = !p.left && !p.isAbandoned(r.now)
		return f
	}

	f.longRebalance = p.rebalanced >= rebalancePatience && (behind || r.awaitsRebalance(p))
	f.rebalancing = f.longRebalance || r.awaitsRebalance(p) || (r.isUnassigned(p) && r.isRebalancing())
	f.stalled = !f.rebalancing && (waits || p.lostAll()) && (p.stuck || r.waitedTooLong(p, rd))
	f.unassigned = !f.rebalancing && r.isUnassigned(p) && (f.stalled || p.streak < streakMin)
	if f.rebalancing || f.unassigned {
		return f
	}

	f.doubt = r.doubtAbout(p, rd)
	f.behind = behind && p.hasUnread()
	f.losing = f.behind && f.doubt == "" && rd.fallsBehind()
	if p.refetches == refetchesMin {
		f.waste = Refetches
	}
	return f
}

// doubtAbout returns why it is not known whether an attended bookmark keeps pace, or "".
func (r *round) doubtAbout(p *bookmark, rd *reader) Cause {
	behind := rd.isBehind(p, r.step)
	usual := 2*max(min(rd.gap, patience), rd.wait) + tolerance + r.step // For a record to wait.
	if rd.gap == 0 {
		usual = patience
	}

	switch {
	case p.offset == uncommitted && p.lag > 0:
		return NoCommit
	case !p.hasUnread() && !p.lostAll():
		return ""
	case !rd.busy && float64(p.stalled) > usual, !behind && p.arrivedAt > 0 && r.now-p.arrivedAt > usual:
		return Overdue
	case p.movedAt == 0:
		return ShortHistory
	case behind && !rd.busy && p.movedAt < rd.committedAt:
		return Overdue
	case behind && !rd.fallsBehind() && (rd.samples == 0 || (rd.growing > 0 && rd.read < keepingUpRatio*rd.write)):
		return ShortHistory
	}
	return ""
}
