package replication

import (
	"time"

	"millrace/node/replica"
)

// probeEvery is how often a replica that cannot store records asks its leader for the log start.
const probeEvery = time.Second

// canFreeSpace reports whether a faulty replica has records, and can be trusted to delete them.
func (p *partition) canFreeSpace() bool {
	start, _, end := p.log.Offsets()
	hasSoundRecords := start < end && !isDamage(p.fault.err) //rule: a full follower follows the log start; off: false
	return hasSoundRecords && p.shard().Store().Failed() == nil
}

// probeDue reports whether a faulty replica is to ask its leader now. While it has a fetcher, it is waiting for an answer, and
// may have to ask again.
func (p *partition) probeDue() bool {
	return p.canFreeSpace() && (p.fetcher != nil || p.r.now()-p.probedAt >= probeEvery)
}

// takeLogStart handles the answer to a probe, or to the pull of a faulty replica, whose records it drops. It returns false for
// an answer that cuts the log, which is carried out as usual.
func (p *partition) takeLogStart(a replica.Answer) bool {
	switch {
	case p.busy || p.fault.err == nil || !p.canFreeSpace(): // the fault has changed meanwhile
		p.stopFollowing()
		return true
	case p.probing: // Only the log start of a probe's answer means anything.
	case a.Kind == replica.Records || a.Kind == replica.Watermarks:
		// The logs match, so the high watermark, which limits trim, may rise to the leader's log start.
		_, _, end := p.log.Offsets()
		p.log.SetReplicatedEnd(min(a.LogStart, end))
	default:
		return false
	}

	// trim deletes the records below the leader's log start in the background, but none above the high watermark. Those need a real
	// pull first, which shows whether the logs match.
	p.logStart = a.LogStart
	p.trim()
	if p.probing && replica.MustMatch(p.log, p.logStart) {
		p.pull()
	} else {
		p.stopFollowing() // DeleteRecords waits for the followers that are connected
	}
	return true
}
