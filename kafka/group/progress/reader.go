package progress

const (
	// sampleSpanMin is the least time between two samples of a reader's rates, and rateSpan about how far rates reach back.
	sampleSpanMin = 4
	rateSpan      = 30
	// A reader falls behind if its lag has grown in growingMin samples in a row and it reads less than keepingUpRatio of what is
	// written. One burst fills at most two. After growingMax samples any growth counts.
	growingMin, growingMax = 2, 10
	keepingUpRatio         = 0.9
)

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
	}
	p.anchor, p.anchorAt = p.offset, rd.committedAt
	p.jumped = false
}

func (rd *reader) fallsBehind() bool {
	return rd.growing >= growingMax || (rd.growing >= growingMin && rd.read < keepingUpRatio*rd.write)
}
