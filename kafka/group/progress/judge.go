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
	if m == nil {
		r.findLeft()
	}
	r.measure(each, readers)
	each(r.decide)

	for i := range r.bookmarks {
		if p := &r.bookmarks[i]; !p.answered() {
			p.outcome = outcome{Unknown, NoAnswer, false}
			p.expiry = Never
		}
	}
	r.judged = true
	return readers
}

func (g *group) isRebalancing() bool { return g.membership != nil && g.membership.Rebalancing }

func (g *group) keepsRejoining() bool { return g.rejoin != nil && g.rejoin.Count >= rejoinsMin }

// isUnassigned reports whether the group has members, and none has the bookmark's partition.
func (g *group) isUnassigned(p *bookmark) bool {
	return p.owner == nobody && g.membership != nil && !g.share
}

// topics yields the bookmarks of each topic.
func (g *group) topics(yield func([]bookmark) bool) {
	for rest := g.bookmarks; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].log.ID.Topic == rest[0].log.ID.Topic {
			n++
		}
		if !yield(rest[:n]) {
			return
		}
		rest = rest[n:]
	}
}

// findAttended sets bookmark.attended and left.
func (r *round) findAttended() {
	m := r.membership
	for topic := range r.topics {
		read := false
		for i := range topic {
			p := &topic[i]
			if p.owner != nobody || r.now-p.committedAt > max(patience, 2.5*float64(min(p.gap, waitMax))) {
				p.streak = 0
			}
			read = read || p.owner != nobody || p.streak == streakMin
		}
		if m != nil {
			read = read || r.share || slices.ContainsFunc(m.Subscribed, func(s Subscription) bool { return s.ID == topic[0].log.ID.Topic })
		}

		for i := range topic {
			p := &topic[i]
			p.left = !read && (p.left || (m != nil && !m.Rebalancing))
			// Partitions have no member for a part of a rebalance.
			p.attended = read || (r.isRebalancing() && !p.left && (p.attended || len(m.Assigned) == 0))
		}
	}
}

// findLeft tells from the commits of a group without members which topics its consumers go on without.
func (r *round) findLeft() {
	all := lastCommitOf(r.bookmarks)
	for topic := range r.topics {
		own := lastCommitOf(topic)
		for i := range topic {
			switch p := &topic[i]; {
			case p.attended, own.renewed:
				p.left = false
			case all.renewed: // Consumers that came and went have worked elsewhere, so they have not failed here.
				p.stalled, p.restarts, p.stuck = 0, 0, false
			case p.arrivedAt > 0 && all.at-max(own.at, p.arrivedAt) > waitMax:
				p.left = true
			}
		}
	}
}

// lastCommit is the newest commit among some bookmarks.
type lastCommit struct {
	at      float64
	renewed bool // It was made since the last round.
}

func lastCommitOf(bookmarks []bookmark) (c lastCommit) {
	for i := range bookmarks {
		c.at = max(c.at, bookmarks[i].committedAt)
		c.renewed = c.renewed || bookmarks[i].renewed
	}
	return c
}
