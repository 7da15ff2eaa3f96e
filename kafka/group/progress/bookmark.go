package progress

const (
	uncommitted = -1 // In place of an offset.
	nobody      = -1 // In place of a member.
	// streakMin is how many commits in a row show that consumers without a membership are at work. An operator's reset makes one.
	streakMin = 3
	// A bookmark is stuck once consumers have restarted, or have gone back, attemptsMin times without getting further.
	attemptsMin = 3
)

// bookmark is the history of a group in a partition.
type bookmark struct {
	log *partition

	offset int64 // The committed offset, or uncommitted.
	next   int64 // No record from offset up to here is unread.
	// accounted is where the records begin that the group has neither read nor been found to have skipped.
	accounted int64
	// gone is the log start as of the last round in which it was not attended. No consumer can have buffered a record below it.
	gone    int64
	reached int64 // The highest offset that a member has gone back from.
	lag     int64
	skipped int64
	anchor  int64 // The offset at anchorAt, from which the next sample of the rates is taken.

	committedAt float64
	movedAt     float64 // When the offset last advanced by reading.
	arrivedAt   float64 // That of the oldest unread record, or 0.
	rewoundAt   float64
	skippedAt   float64
	anchorAt    float64 // Is 0 if there is no anchor.
	expiry      float64 // The time until retention deletes unread records, or Never.

	gap        float32 // Between the last two commits, or 0.
	wait       float32 // For how long unread records have lately waited for a commit.
	late       float32 // The age of the oldest unread record just before the offset last advanced.
	stalled    float32 // For how long it has been attended, has had unread records and has not advanced.
	rebalanced float32 // Rises while it waits for a rebalance, and falls otherwise.
	read       float32 // In records a second, as are write and allotted.
	write      float32
	allotted   float32 // The part of its reader's rate that it can expect.
	catchUp    float32 // The time until its reader is current, or 0.

	verdict Verdict
	cause   Cause
	owner   int32
	probe   int32 // Its index in this round's probes, or -1.

	streak   uint8 // Commits in a row without a member.
	restarts uint8
	rewinds  uint8 // Since it last got beyond reached.
	samples  uint8 // Of the rates.
	growing  uint8 // Samples in a row in which its reader's lag grew.

	moved     bool // The offset has changed, and Judge has yet to see it.
	first     bool // That was its first commit, or it went back.
	jumped    bool // It has changed other than by reading since anchorAt.
	readable  bool // An unread record is known to exist.
	attended  bool
	left      bool // The group's last members have not subscribed to its topic.
	seen      bool // It has been judged with an answer of its leader.
	disturbed bool // The members have changed since it last advanced.
	trouble   bool

	unanswered bool // See Commit.
}

func newBookmark(log *partition, c *Commit) bookmark {
	return bookmark{log: log, offset: c.Offset, next: c.Offset, accounted: c.Offset, committedAt: c.At, expiry: Never,
		verdict: Unknown, cause: ShortHistory}
}

// observe takes in a group's commit. lastRound is the time of the last round.
func (p *bookmark) observe(c *Commit, owner int32, lastRound float64) {
	p.owner = owner
	if c.Offset != p.offset {
		p.countRewind(c.Offset, lastRound)
		p.moved = true
		p.first = p.first || p.offset == uncommitted || c.Offset < p.offset
		p.offset = c.Offset
	}
	if c.At == p.committedAt {
		return
	}

	// A commit that a mirror has copied keeps its time.
	if p.committedAt > 0 && c.At > lastRound-stepMax {
		p.gap = float32(max(c.At-p.committedAt, 0))
	}
	p.committedAt = c.At
	if owner == nobody && p.gap <= waitMax {
		p.streak = min(p.streak+1, streakMin)
	}
}

// countRewind follows the changes of the offset, to find a member that reads the same records in a loop.
func (p *bookmark) countRewind(offset int64, now float64) {
	// The rounds see each pass of a loop at other offsets, so a single step beyond reached proves nothing.
	if p.owner == nobody || min(offset, p.offset) > p.reached {
		p.reached, p.rewinds = 0, 0
	}
	if p.owner != nobody && offset < p.offset {
		p.reached = max(p.reached, p.offset)
		p.rewinds = min(p.rewinds+1, attemptsMin)
		p.rewoundAt = now
	}
}

// repeats reports whether a member reads the same records in a loop.
func (p *bookmark) repeats(now float64) bool {
	since := now - p.rewoundAt
	return p.rewinds == attemptsMin && p.attended && (since <= patience || (since <= memory && p.hasUnread()))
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

// overtaken reports whether records beyond the committed offset are deleted.
func (p *bookmark) overtaken() bool { return p.offset != uncommitted && p.offset+1 < p.log.Start }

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

	if p.next == uncommitted {
		p.next = log.End // Its consumer may have begun anywhere, so only later records are known to be due.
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
	}
	if p.first {
		p.accounted, p.gone = p.offset, 0
	}

	p.accounted = max(p.accounted, p.offset)
	p.next, p.arrivedAt, p.readable = p.offset, 0, false
	p.stalled, p.restarts, p.disturbed = 0, 0, false
	p.moved, p.first = false, false
	if p.verdict == Stuck {
		p.verdict = Unknown
	}
}

// countSkip counts the deleted records that the offset has just passed without reading them.
//
// That a commit lies below the log start proves nothing, since a consumer may have the records in its buffers. It takes a refused
// fetch, or a deletion while no consumer ran. A fetch names no group, so the jump must also be longer than reading explains.
func (p *bookmark) countSkip(r *round, readerRate float64) bool {
	log, from := p.log, p.accounted
	if r.share { // Its leader moves the start offset along with the log's.
		return p.arrivedAt > 0 && p.offset == log.Start && p.skip(from, log.Start, r.now)
	}

	skipped := p.offset >= p.gone && p.skip(from, p.gone, r.now)
	from = p.accounted
	if p.offset < log.MissedTo {
		return skipped
	}
	read := int64(readerRate * float64(p.gap))
	switch {
	case from <= log.MissedFrom && log.MissedFrom <= from+2*read:
		from = log.MissedFrom
	case log.MissedTo > from+2*read:
		from += read / 2
	default:
		return skipped
	}
	return p.skip(from, log.MissedTo, r.now) || skipped
}

// skip counts the offsets [from, to) as deleted unread, and reports whether there are any.
func (p *bookmark) skip(from, to int64, now float64) bool {
	// A single offset that was never looked at is most likely the marker after the last record.
	if to <= from || (to == from+1 && !p.readable) {
		return false
	}
	p.skipped += to - from
	p.skippedAt = now
	p.accounted = to
	return true
}

func (p *bookmark) forgetRates() {
	p.anchorAt, p.samples, p.growing = 0, 0, 0
	p.read, p.write, p.allotted, p.catchUp = 0, 0, 0, 0
}
