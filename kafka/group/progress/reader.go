package progress

import "math"

const (
	// sampleSpanMin is the least time between two samples of a reader's rates, and rateSpan about how far rates reach back.
	sampleSpanMin = 4
	rateSpan      = 30
	// A reader falls behind if its lag has grown in growingMin samples in a row and it reads less than keepingUpRatio of what is
	// written. One burst fills at most two. After growingMax samples any growth counts.
	growingMin, growingMax = 2, 10
	keepingUpRatio         = 0.9
	// A consumer fetches the same records again and again if it gets refetchRatio times what it commits in refetchesMin samples in a
	// row. One that fills a large buffer does so in one or two.
	refetchRatio, refetchesMin = 10, 3
)

// pace is how fast a bookmark advances. Its rates are in records a second.
type pace struct {
	anchor   int64   // The offset at anchorAt, from which the next sample is taken.
	anchorAt float64 // Is 0 if there is no anchor.

	read, write float32
	allotted    float32 // The part of its reader's rate that it can expect.
	catchUp     float32 // The time until its reader is current, or 0.
	served      float32 // The records that were sent since anchorAt, to fetches from about its offset.
	fetched     float32 // Their rate in the last sample.

	samples   uint8
	growing   uint8 // Samples in a row in which its reader's lag grew.
	refetches uint8 // Samples in a row in which it fetched refetchRatio times what it read.
	jumped    bool  // The offset has changed other than by reading since anchorAt.
}

// reader sums up the bookmarks of one reader in one round. Its rates are measured from commit to commit, because the lag of any
// consumer rises between two commits.
type reader struct {
	committedAt float64 // The newest of each.
	anchorAt    float64
	gap         float64 // The shortest time between two commits of a partition, or 0.
	wait        float64 // That of the bookmark that has advanced last.
	movedAt     float64

	read, write float64 // In records a second.
	growth      float64 // Of its lag in the sample that this round has taken.
	lag         int64   // In the partitions that have a backlog.
	samples     uint8
	growing     uint8

	brisk   bool // It commits often.
	prompt  bool // See waiting.
	busy    bool // It has lately advanced a partition that had a backlog.
	turns   bool // It has a partition with a backlog that did not advance in the last sample.
	sampled bool // This round has taken a sample.
	jumped  bool // An offset has changed other than by reading, which spoils the sample.
}

func (rd *reader) addCommits(p *bookmark, now float64) {
	rd.committedAt = max(rd.committedAt, p.committedAt)
	rd.anchorAt = max(rd.anchorAt, p.anchorAt)
	if gap := float64(p.gap); gap > 0 {
		if rd.gap == 0 || gap < rd.gap {
			rd.gap = gap
		}
		rd.brisk = rd.brisk || now-p.committedAt+gap <= briskSpan
	}
	rd.prompt = rd.prompt || p.prompt
	rd.read += float64(p.read)
}

func (rd *reader) addMove(p *bookmark) {
	if p.movedAt > rd.movedAt {
		rd.movedAt, rd.wait = p.movedAt, float64(p.wait)
	}
}

// tolerance returns how old an unread record may be at a commit. Some sinks commit what they flushed one period earlier.
func (rd *reader) tolerance(step float64) float64 {
	return max(tolerance+step, 1.2*min(rd.gap, patience))
}

// isBehind reports whether a bookmark had a backlog at its reader's last commit.
func (rd *reader) isBehind(p *bookmark, step float64) bool {
	return p.arrivedAt > 0 && rd.committedAt-p.arrivedAt > rd.tolerance(step)
}

// samplesNow reports whether the reader has made the commit that ends a sample.
func (rd *reader) samplesNow() bool { return rd.committedAt-rd.anchorAt >= sampleSpanMin }

// sample updates a bookmark's rates at a commit of its reader.
func (rd *reader) sample(p *bookmark, r *round) {
	// A fetch names no group, so it is known only by its offset.
	reach := 2 * float64(p.read) * (rd.gap + r.step)
	if math.Abs(float64(p.log.ServedFrom-p.offset)) <= reach {
		p.served += float32(p.log.served)
	}

	fresh := r.now-rd.committedAt <= r.step+sampleSpanMin
	if !rd.samplesNow() || (p.anchorAt == 0 && !fresh) {
		return
	}

	if span := rd.committedAt - p.anchorAt; p.anchorAt > 0 && !rd.jumped {
		read := float64(p.offset-p.anchor) / span
		write := p.log.writeRate(p.anchorAt, rd.committedAt)
		p.samples = min(p.samples+1, growingMax)
		weight := max(span/(span+rateSpan), 1/float64(p.samples))
		p.read += float32(weight * (read - float64(p.read)))
		p.write += float32(weight * (write - float64(p.write)))
		rd.growth += (write - read) * span
		rd.sampled = true

		p.fetched = p.served / float32(span)
		p.refetches = min(p.refetches+1, refetchesMin)
		if p.fetched <= refetchRatio*p.read {
			p.refetches = 0
		}
	}
	p.served = 0
	p.anchor, p.anchorAt = p.offset, rd.committedAt
	p.jumped = false
}

func (rd *reader) fallsBehind() bool {
	return rd.growing >= growingMax || (rd.growing >= growingMin && rd.read < keepingUpRatio*rd.write)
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
