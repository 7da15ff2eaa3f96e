package progress

// loss is what a group has lost, or is going to lose, by the deletion of records.
type loss struct {
	// accounted is where the records begin that the group has neither read nor been found to have skipped.
	accounted int64
	// gone is the log start as of the last round in which it was not attended. No consumer can have buffered a record below it.
	gone      int64
	skipped   int64
	skippedAt float64
	wholeAt   float64 // When it was last attended or not overtaken, or 0.
	expiry    float64 // The time until retention deletes unread records, or Never.
	requested bool    // A client's request has deleted the last of the skipped records, and not retention.
	seen      bool    // It has been judged with an answer of its leader.
}

// overtaken reports whether records beyond the committed offset are deleted.
func (p *bookmark) overtaken() bool { return p.offset != uncommitted && p.offset+1 < p.log.Start }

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
	p.requested = to <= p.log.DeletedTo
	p.accounted = to
	return true
}

// isAbandoned reports whether nothing has read the bookmark since it began to lose records, long ago.
func (p *bookmark) isAbandoned(now float64) bool {
	if p.attended || !p.overtaken() {
		return false
	}

	since := p.wholeAt
	if since == 0 { // That was before this history. Records then lasted about as long as the oldest has by now.
		since = p.committedAt
		if p.arrivedAt > 0 {
			since += now - p.arrivedAt
		}
	}
	return now-since > abandonedAfter
}

// countLoss updates the loss of a bookmark, given the facts about its consumers.
func (r *round) countLoss(p *bookmark, f *facts) {
	if p.attended || !p.overtaken() {
		p.wholeAt = r.now
	}
	if f.standsStill() {
		p.allotted = 0
	}
	// What a blocked consumer has not committed is lost with the next restart, even if it has fetched it.
	if p.offset != uncommitted && (f.blocked() || f.stopped) {
		p.skip(p.accounted, p.log.Start, r.now)
	}

	// A forecast holds only for the rate for which it was asked.
	p.expiry = Never
	if p.probe >= 0 && p.hasUnread() {
		asked := &p.log.Probes[p.probe]
		expected := f.blocked() || f.idle || f.unassigned || (f.behind && f.doubt == "")
		if expected && asked.Forecast && (asked.Read == 0) == (p.allotted == 0) {
			p.expiry = p.log.Findings[p.probe].Expiry
		}
	}
}

// expiresSoon reports whether the unread records of a group that has stopped are in danger. A job between two runs looks the same,
// so they must have used up four fifths of their time, or half of it if that is short.
func (p *bookmark) expiresSoon(now float64) bool {
	waited := now - p.arrivedAt
	return p.arrivedAt > 0 && p.expiry <= min(max(waited/4, min(waited, warningMin)), expiryHorizon)
}

// offsetExpiresAt returns when the coordinator deletes the offset of a bookmark that stays unattended.
func (g *group) offsetExpiresAt(p *bookmark) float64 {
	return max(p.committedAt, g.lastAlive, g.emptiedAt) + g.offsetRetention
}

// offsetExpiresSoon reports whether a group that has stopped is about to lose its place among unread records. With the default
// retentions that happens before any record is deleted, and it ends the bookmark, so no later verdict could warn.
func (r *round) offsetExpiresSoon(p *bookmark) bool {
	if r.share || r.offsetRetention == 0 || p.offset == uncommitted || !p.hasUnread() {
		return false
	}
	left := r.offsetExpiresAt(p) - r.now
	keptLonger := left < -memory // Old clients can ask for a retention of their own.
	return left <= min(r.offsetRetention/5, offsetHorizon) && !keptLonger
}

// lostAll reports whether all unread records are deleted, and have yet to be counted as skipped.
func (p *bookmark) lostAll() bool {
	return !p.hasUnread() && p.offset != uncommitted && p.accounted+1 < p.log.Start
}
