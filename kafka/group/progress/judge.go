package progress

import "slices"

// rejoinsMin is how often one consumer must have joined anew. A network fault may cause it once.
const rejoinsMin = 2

// round is the judgement of one group at one time.
type round struct {
	*group
	now  float64
	step float64 // Since the last round.
}

// judge gives each bookmark of the group its verdict. It returns readers, which is scratch space.
func (r *round) judge(readers []reader) []reader {
	m := r.membership
	alive := m != nil || r.changed
	if alive {
		r.lastAlive = r.now
	}
	if r.isRebalancing() && r.judged {
		r.rebalancing += r.step
	} else {
		r.rebalancing = 0
	}

	// The members of a share group read all its partitions together, so each partition is a reader there.
	count := 1
	if r.share {
		count = len(r.bookmarks)
	} else if m != nil {
		count += len(m.Members)
	}
	readers = slices.Grow(readers[:0], count)[:count]
	clear(readers)
	each := func(f func(*bookmark, *reader)) {
		for i := range r.bookmarks {
			p, at := &r.bookmarks[i], i
			if !r.share {
				at = int(p.owner + 1)
			}
			if p.answered() {
				f(p, &readers[at])
			}
		}
	}

	r.findAttended()
	each(func(p *bookmark, rd *reader) { rd.addCommits(p, r.now) })
	each(func(p *bookmark, rd *reader) {
		if p.advance(r, alive || p.attended, rd.read) {
			p.jumped = true
		}
		rd.jumped = rd.jumped || p.jumped
		r.countWait(p)
		rd.addMove(p)
	})
	r.measure(each, readers)
	each(r.decide)

	for i := range r.bookmarks {
		if p := &r.bookmarks[i]; !p.answered() {
			p.verdict, p.cause, p.trouble, p.expiry = Unknown, NoAnswer, false, Never
		}
	}
	r.judged = true
	return readers
}

func (g *group) isRebalancing() bool { return g.membership != nil && g.membership.Rebalancing }

func (g *group) keepsRejoining() bool { return g.rejoin != nil && g.rejoin.Count >= rejoinsMin }

// findAttended sets bookmark.attended, one topic at a time.
func (r *round) findAttended() {
	for rest := r.bookmarks; len(rest) > 0; {
		n, read := 0, false
		for ; n < len(rest) && rest[n].log.ID.Topic == rest[0].log.ID.Topic; n++ {
			p := &rest[n]
			if p.owner != nobody || r.now-p.committedAt > max(patience, 2.5*float64(min(p.gap, waitMax))) {
				p.streak = 0
			}
			read = read || p.owner != nobody || p.streak == streakMin
		}
		if m := r.membership; m != nil {
			read = read || r.share || slices.Contains(m.Subscribed, rest[0].log.ID.Topic)
		}

		for i := range rest[:n] {
			p := &rest[i]
			p.left = !read && (p.left || (r.membership != nil && !r.isRebalancing()))
			// Partitions have no member for a part of a rebalance.
			p.attended = read || (r.isRebalancing() && !p.left && (p.attended || len(r.membership.Assigned) == 0))
		}
		rest = rest[n:]
	}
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
		p.forgetRates()
	}
	// Consumers without a membership may be at work before their commits prove it.
	if !p.attended && (r.epoch > 0 || r.now-p.committedAt > patience) {
		p.gone = p.log.Start
	}
}

// measure updates the rates of the bookmarks, and sums them up for their readers.
func (r *round) measure(each func(func(*bookmark, *reader)), readers []reader) {
	for i := range readers {
		readers[i].read = 0
	}
	each(func(p *bookmark, rd *reader) {
		if !p.attended {
			return
		}
		rd.sample(p, r)

		rd.read += float64(p.read)
		rd.write += float64(p.write)
		rd.samples = max(rd.samples, p.samples)
		rd.growing = max(rd.growing, p.growing)
		if rd.isBehind(p, r.step) {
			rd.lag += p.lag
			rd.turns = rd.turns || p.movedAt < rd.movedAt-sampleSpanMin
		}
		hadBacklog := float64(p.late) > rd.gap+rd.tolerance(r.step)
		rd.busy = rd.busy || (hadBacklog && r.now-p.movedAt <= 2*(rd.wait+r.step)+2*tolerance)
	})

	for i := range readers {
		if rd := &readers[i]; rd.sampled && rd.growth > 0 {
			rd.growing = min(rd.growing+1, growingMax)
		} else if rd.sampled {
			rd.growing = 0
		}
	}
	each(func(p *bookmark, rd *reader) {
		if !p.attended {
			return
		}
		p.growing, p.allotted, p.catchUp = rd.growing, p.read, 0
		if rd.turns && rd.lag > 0 {
			p.allotted = float32(rd.read * min(float64(p.lag)/float64(rd.lag), 1))
		}
		if keepingUpRatio*rd.read > rd.write {
			p.catchUp = float32(float64(rd.lag) / (rd.read - rd.write))
		}
	})
}

// isStuck reports whether an attended bookmark has waited too long for its offset to advance.
func (r *round) isStuck(p *bookmark, rd *reader) bool {
	allowed, stalled := float64(patience), float64(p.stalled)
	if rd.brisk && (p.owner != nobody || r.membership == nil) && !r.share {
		allowed = briskPatience
	} else if p.offset == uncommitted {
		return false // Its consumer may keep its offsets elsewhere.
	}
	if r.membership == nil {
		stalled -= r.now - rd.committedAt // They may have ended with that commit.
	}
	return !rd.busy && stalled >= max(allowed, 2*float64(p.wait), 2*rd.wait)
}

// decide sets a bookmark's verdict.
func (r *round) decide(p *bookmark, rd *reader) {
	hadForecast := p.probe >= 0 && p.log.Probes[p.probe].Forecast
	p.verdict, p.cause, p.trouble = r.verdictOf(p, rd)

	if p.standsStill() {
		p.allotted = 0
	}
	// What a stuck consumer has not committed is lost with the next restart, even if it has fetched it.
	if p.trouble && p.allotted == 0 && p.offset != uncommitted && p.verdict != FallingBehind {
		p.skip(p.accounted, p.log.Start, r.now)
	}

	// A forecast holds only for the rate for which it was asked.
	p.expiry = Never
	expects := p.trouble || p.verdict == CatchingUp || p.verdict == NoMember
	if expects && hadForecast && p.hasUnread() && (p.log.Probes[p.probe].Read == 0) == (p.allotted == 0) {
		p.expiry = p.log.Findings[p.probe].Expiry
	}
	if p.verdict == CatchingUp && p.expiry <= expiryHorizon {
		p.trouble = true
	}

	if p.skipped > 0 && r.now-p.skippedAt <= memory && !(p.trouble && p.verdict != FallingBehind && p.verdict != CatchingUp) {
		p.verdict, p.cause, p.trouble = Skipped, "", true
	}
}

func (r *round) verdictOf(p *bookmark, rd *reader) (_ Verdict, _ Cause, trouble bool) {
	waits := p.hasUnread() && (p.readable || p.held())
	deleted := !p.hasUnread() && p.offset != uncommitted && p.accounted+1 < p.log.Start
	recent := r.now-r.lastAlive <= memory
	unassigned := p.owner == nobody && r.membership != nil && !r.share
	behind := rd.isBehind(p, r.step)
	usual := 2*max(min(rd.gap, patience), rd.wait) + tolerance + r.step // For a record to wait.
	if rd.gap == 0 {
		usual = patience
	}

	switch {
	case !r.judged:
		return Unknown, ShortHistory, false
	case r.keepsRejoining() && !p.left && p.hasUnread() && (behind || r.now-p.movedAt > briskSpan):
		return Rebalancing, Rejoins, true
	case waits && p.restarts == attemptsMin && recent:
		return Stuck, Restarts, true
	case p.repeats(r.now):
		return Stuck, Repeats, true
	case !p.attended && waits && p.verdict == Stuck && r.membership == nil && recent:
		return Stuck, p.cause, true
	case !p.attended && r.epoch == 0 && r.now-p.committedAt <= patience:
		return Unknown, ShortHistory, false
	case !p.attended:
		return NoMember, "", false
	case r.awaitsRebalance(p), unassigned && r.isRebalancing(), p.rebalanced >= rebalancePatience && behind:
		return Rebalancing, "", p.rebalanced >= rebalancePatience

	case (waits || deleted) && ((p.verdict == Stuck && p.cause != Repeats) || r.isStuck(p, rd)):
		if unassigned {
			return NoMember, Unassigned, true
		}
		if p.held() {
			return Stuck, Transaction, true
		}
		return Stuck, "", true
	case unassigned && p.streak < streakMin:
		return NoMember, Unassigned, false
	case p.offset == uncommitted && p.lag > 0:
		return Unknown, NoCommit, false
	case !p.hasUnread():
		return Current, "", false
	case !rd.busy && float64(p.stalled) > usual, !behind && p.arrivedAt > 0 && r.now-p.arrivedAt > usual:
		return Unknown, Overdue, false
	case p.movedAt == 0:
		return Unknown, ShortHistory, false
	case !behind:
		return Current, "", false
	case !rd.busy && p.movedAt < rd.committedAt:
		return Unknown, Overdue, false
	case rd.fallsBehind():
		return FallingBehind, "", true
	case rd.samples == 0, rd.growing > 0 && rd.read < keepingUpRatio*rd.write:
		return Unknown, ShortHistory, false
	}
	return CatchingUp, "", false
}
