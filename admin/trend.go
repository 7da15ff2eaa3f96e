package admin

// A group's lag rises between its commits and falls at each, so two successive looks say nothing about whether it keeps up. A
// trend compares commits instead. Times are in seconds.
const (
	trendSpan = 30 // The rates reach back this far, or to the commit before.
	// A group with members has stopped if it has lag and no commit for this long. Kafka Streams commits every 30 s.
	commitPatience = 35
	// Consumers that assign partitions themselves are no members. Java's commit every 5 s.
	memberlessPatience = 10
)

// position is a group at one look, summed over its partitions.
type position struct {
	at             float64
	partitions     int
	committed, lag int64
}

// trend follows one group from look to look. It is not changed once made.
type trend struct {
	commits []position  // The first look and those that saw a commit or no lag; oldest first, never empty.
	looks   [2]position // The last two, the newer one last.

	readRate, lagRate *float64 // nil while unknown
}

func newTrend(p position) trend { return trend{commits: []position{p}, looks: [2]position{p, p}} }

// next returns the trend after a look that is since seconds later than the last.
func (t trend) next(p position, since float64, members bool) trend {
	earlier, last, commit := t.looks[0], t.looks[1], t.commits[len(t.commits)-1]
	if p.partitions != last.partitions || p.committed < last.committed {
		return newTrend(p) // The sums cannot be compared.
	}
	p.at = last.at + since
	t.looks = [2]position{last, p}
	patience := float64(memberlessPatience)
	if members {
		patience = commitPatience
	}
	switch {
	case p.committed > last.committed, p.lag == 0:
		for len(t.commits) > 1 && p.at-t.commits[0].at > trendSpan {
			t.commits = t.commits[1:]
		}
		t.measure(t.commits[0], p)
		// The commit may have come just after the last look, so it is held against the log ends of the look before that.
		if p.committed >= earlier.committed+earlier.lag {
			t.lagRate = new(0.0)
		}
		t.commits = append(t.commits[:len(t.commits):len(t.commits)], p)
	case p.at-commit.at > patience, t.readRate == nil && p.lag == commit.lag:
		t.measure(commit, p)
	}
	return t
}

func (t *trend) measure(from, to position) {
	t.readRate, t.lagRate = rate(to.committed, from.committed, to.at-from.at), new(float64(to.lag-from.lag)/(to.at-from.at))
}
