package progress

const (
	uncommitted = -1 // In place of an offset.
	nobody      = -1 // In place of a member.
	// streakMin is how many commits in a row show that consumers without a membership are at work. A reset by an unknown tool makes one.
	streakMin = 3
)

// bookmark is the history of a group in a partition. The package comment says how one round's judgement reaches into the next.
type bookmark struct {
	log *partition
	commits
	backlog
	waiting
	loop
	loss
	pace

	owner    int32
	probe    int32 // Its index in this round's probes, or -1.
	attended bool
	left     bool // The group goes on without its topic.

	outcome // Of the last round.
}

// commits is what the group has committed.
type commits struct {
	offset      int64 // The committed offset, or uncommitted.
	committedAt float64
	movedAt     float64 // When the offset last advanced by reading.
	gap         float32 // Between the last two commits, or 0.
	streak      uint8   // Commits in a row without a member.

	renewed    bool // It has been committed since the last round.
	moved      bool // The offset has changed, and Judge has yet to see it.
	first      bool // That was its first commit, or it went back.
	unanswered bool // See Commit.
}

// backlog is what the group has yet to read.
type backlog struct {
	next      int64 // No record from offset up to here is unread.
	lag       int64
	arrivedAt float64 // That of the oldest unread record, or 0.
	readable  bool    // An unread record is known to exist.
}

func newBookmark(log *partition, c *Commit) bookmark {
	return bookmark{log: log, commits: commits{offset: c.Offset, committedAt: c.At}, backlog: backlog{next: c.Offset},
		loss: loss{accounted: c.Offset, expiry: Never}, outcome: outcome{verdict: Unknown, cause: ShortHistory}}
}

// observe takes in a group's commit. lastRound is the time of the last round.
func (p *bookmark) observe(c *Commit, owner int32, lastRound float64) {
	if p.offset == uncommitted && p.owner == nobody && owner != nobody {
		p.backlog = backlog{next: uncommitted} // Its first member may begin anywhere.
	}
	p.owner = owner

	p.renewed = c.At != p.committedAt && (c.Offset != p.offset || !c.Copied)
	if c.Offset != p.offset {
		p.countRewind(c.Offset, lastRound)
		p.moved = true
		p.first = p.first || p.offset == uncommitted || c.Offset < p.offset
		p.offset = c.Offset
	}
	if !p.renewed {
		return
	}

	// A commit that a mirror has copied keeps its time.
	if p.committedAt > 0 && c.At > lastRound-stepMax {
		p.gap = float32(max(c.At-p.committedAt, 0))
		p.prompt = p.prompt || p.gap <= patience
	}
	p.committedAt = c.At
	if owner == nobody && p.gap <= waitMax {
		p.streak = min(p.streak+1, streakMin)
	}
}

// observeQueue precedes observe for a share group. A change of its start offset counts as a commit.
func (p *bookmark) observeQueue(c *Commit, lastRound float64) {
	p.unanswered = c.Unanswered
	if c.Unanswered {
		c.Offset, c.Unfinished = p.offset, p.lag
	}
	p.lag = c.Unfinished
	c.At = p.committedAt
	if c.Offset != p.offset {
		c.At = lastRound
	}
}

// ask adds a probe to the partition's question, unless the partition's own history says enough.
func (p *bookmark) ask() {
	probe := Probe{Offset: p.next, Read: float64(p.allotted)}
	if p.moved {
		probe.Offset = p.offset
	}
	probe.Inspect = !p.moved && !p.readable
	probe.Forecast = p.verdict != Current && p.verdict != Unknown
	needsAge := probe.Offset < p.log.firstEnd && (p.moved || p.arrivedAt == 0)

	p.probe = -1
	if probe.Offset != uncommitted && probe.Offset < p.log.End && (probe.Inspect || probe.Forecast || needsAge) {
		p.probe = int32(len(p.log.Probes))
		p.log.Probes = append(p.log.Probes, probe)
	}
}

// answered reports whether this round has the facts for a verdict.
func (p *bookmark) answered() bool { return p.log.Known && !p.unanswered }

func (p *bookmark) hasUnread() bool { return p.next < p.log.End }

// held reports whether an open transaction holds back all unread records from a read_committed consumer.
func (p *bookmark) held() bool { return p.hasUnread() && p.next >= p.log.Stable }

// advance updates the bookmark with what has happened in this round. byConsumer is false if no consumer can have committed.
func (p *bookmark) advance(r *round, byConsumer bool, readerRate float64) (jumped bool) {
	log := p.log
	// The consumer of an empty log has no reason to commit, so each new history would find the same old loss.
	if !p.seen && p.attended && p.offset != uncommitted && log.Start == log.End {
		p.accounted = max(p.accounted, log.Start)
	}
	p.seen = true

	// A consumer that was refused at this very offset may have nothing to commit for a long time.
	if (p.attended || p.moved) && !p.first && log.MissedFrom == p.accounted {
		jumped = p.skip(p.accounted, log.MissedTo, r.now)
	}
	if p.moved {
		jumped = p.first || !byConsumer || p.countSkip(r, readerRate) || jumped
		p.move(r, jumped)
	}

	// A consumer may have begun anywhere, so only later records are known to be due. Without one, all are.
	if p.next == uncommitted && !r.isUnassigned(p) {
		p.next = log.End
	}
	p.setNext(log.Start)
	if p.probe >= 0 {
		probe, found := &log.Probes[p.probe], &log.Findings[p.probe]
		if probe.Inspect && found.Next > p.next {
			p.stalled = 0
			if p.accounted == p.next {
				p.accounted = found.Next
			}
			p.setNext(found.Next)
		}
		p.readable = p.readable || found.Readable
		if p.arrivedAt == 0 && p.next < log.firstEnd {
			p.arrivedAt = min(r.now-found.Age, log.firstSeen)
		}
	}
	if p.arrivedAt == 0 && p.next >= log.firstEnd && p.hasUnread() {
		p.arrivedAt = log.arrivedAt(p.next)
	}

	switch {
	case r.share: // Its leader has counted the unfinished records.
	case p.offset == uncommitted:
		p.lag = log.End - log.Start
	default:
		p.lag = max(log.End-p.offset, 0)
	}
	return jumped
}

// setNext raises next.
func (p *bookmark) setNext(offset int64) {
	if offset > p.next {
		p.next = offset
		p.arrivedAt = 0
		p.readable = p.readable && offset < p.log.Stable
	}
}

// move ends the wait of a bookmark whose offset has changed.
func (p *bookmark) move(r *round, jumped bool) {
	p.late = 0
	if p.arrivedAt > 0 {
		p.late = float32(r.now - p.arrivedAt)
	}
	p.movedAt = r.now
	// A wait that ends while the members stay the same is how long they need.
	if !jumped && !p.disturbed && !r.changed {
		p.wait = min(max(p.stalled, 0.7*p.wait), waitMax)
		p.prompt = p.prompt && p.stalled <= patience
	}
	if p.first {
		p.accounted, p.gone = p.offset, 0
	}

	p.accounted = max(p.accounted, p.offset)
	p.next, p.arrivedAt, p.readable = p.offset, 0, false
	p.stalled, p.restarts, p.disturbed = 0, 0, false
	p.moved, p.first = false, false
	p.stuck = false
}
