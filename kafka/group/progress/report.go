package progress

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"millrace/internal/escape"
)

// Status is the verdict on a partition or a group, with its figures. Those that are not known are nil.
type Status struct {
	Verdict Verdict `json:"verdict"`
	Cause   Cause   `json:"cause,omitempty"`
	Trouble bool    `json:"trouble"` // Somebody should look into it.

	BehindSeconds    *float64   `json:"behind_seconds"`               // The age of the oldest unread record.
	Estimated        bool       `json:"behind_estimated,omitempty"`   // That record is older than the history.
	CurrentInSeconds *float64   `json:"current_in_seconds,omitempty"` // If it catches up.
	ExpiresInSeconds *float64   `json:"expires_in_seconds,omitempty"` // Until retention deletes unread records, at the present rates.
	Skipped          int64      `json:"skipped_records,omitempty"`    // Those that were deleted unread.
	SkippedAt        *time.Time `json:"skipped_at,omitempty"`         // When that was last found.
	// Member has the partition, or is the one that a rebalance waits for.
	Member *Member `json:"member,omitempty"`
}

// Partition is the status of a group in a partition.
type Partition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Status
	Offset int64 `json:"offset"` // The committed offset, or -1.
	Start  int64 `json:"log_start_offset"`
	Lag    int64 `json:"lag"`

	ReadRate       *float64 `json:"read_per_second"` // In records, as is WriteRate.
	WriteRate      float64  `json:"written_per_second"`
	CommitAge      float64  `json:"commit_age_seconds"`
	CommitInterval float64  `json:"commit_interval_seconds"`
}

// Report is the status of a group, which is that of its worst partition. Its times are the most pressing of any partition.
type Report struct {
	Group string `json:"group"` // Escaped, as are the ids of members.
	Status
	MaySkip  bool     `json:"may_skip,omitempty"` // Neither expiring nor skipped records are trouble.
	Members  int      `json:"members"`
	Lag      *int64   `json:"lag"`             // Nil while a leader does not answer.
	ReadRate *float64 `json:"read_per_second"` // In records, as is LagRate.
	LagRate  *float64 `json:"lag_growth_per_second"`
	// Uncommitted is the part of Lag in the partitions in which a stopped group has no offset.
	Uncommitted *Uncommitted `json:"without_offset,omitempty"`

	Summary    string      `json:"summary,omitempty"` // What the group does, as the predicate of a sentence.
	Advice     string      `json:"advice,omitempty"`
	Partitions []Partition `json:"partitions,omitempty"` // The worst first.
}

// Unjudged returns the status of what has no history.
func Unjudged() Status { return Status{Verdict: Unknown, Cause: ShortHistory} }

// SkippedLately reports whether records were deleted unread so recently that this is still trouble.
func (s *Status) SkippedLately(now time.Time) bool {
	return s.SkippedAt != nil && now.Sub(*s.SkippedAt).Seconds() <= memory
}

// Compare puts the worse status first. Of equal verdicts, that is one which has lost records.
func Compare(a, b *Status) int {
	behind := func(s *Status) float64 {
		if s.BehindSeconds == nil {
			return -1
		}
		return *s.BehindSeconds
	}
	return cmp.Or(compareFlags(b.Trouble, a.Trouble), cmp.Compare(b.Verdict.rank(), a.Verdict.rank()),
		compareFlags(b.Skipped > 0, a.Skipped > 0), cmp.Compare(behind(b), behind(a)))
}

func compareFlags(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// Detail says which groups a report has the sentences and the partitions of.
type Detail uint8

// The levels of detail.
const (
	NoDetail Detail = iota
	OfTroubled
	OfAll
)

// Covers reports whether a report is to have them.
func (d Detail) Covers(r *Report) bool { return d == OfAll || (d == OfTroubled && r.Trouble) }

// Select returns the partitions of a report that are to be kept. OfTroubled keeps only those in trouble.
func (d Detail) Select(r *Report) []Partition {
	if calm := slices.IndexFunc(r.Partitions, func(p Partition) bool { return !p.Trouble }); d == OfTroubled && calm >= 0 {
		return r.Partitions[:calm]
	}
	return r.Partitions
}

// Groups returns the ids of all groups, in order.
func (h *History) Groups() []string { return slices.Sorted(maps.Keys(h.groups)) }

// Report returns the status of a group in the topics that sees accepts, and if detailed is set, its sentences and partitions. ok is
// false if the group has no history.
func (h *History) Report(id string, detailed bool, sees func(topic string) bool) (r Report, ok bool) {
	g := h.groups[id]
	if g == nil || !g.judged {
		return r, false
	}
	r.Group = escape.ID(id)
	r.MaySkip = g.maySkip
	if g.membership != nil {
		r.Members = len(g.membership.Members)
	}

	var shown []*bookmark
	var worst *bookmark
	for i := range g.bookmarks {
		if p := &g.bookmarks[i]; sees(p.log.topic) {
			shown = append(shown, p)
			if worst == nil || g.compare(p, worst) < 0 {
				worst = p
			}
		}
	}

	switch {
	case worst != nil:
		r.Status = g.statusOf(worst, h.now)
		g.addFigures(&r, shown, h.now)
	case g.keepsRejoining():
		r.Status = Status{Verdict: Rebalancing, Cause: Rejoins, Trouble: true}
	case g.membership == nil:
		r.Verdict = NoMember
	case g.isRebalancing():
		r.Status = Status{Verdict: Rebalancing, Trouble: g.rebalancing > rebalancePatience+rebalanceGrace, Member: g.awaited()}
	default:
		r.Status = Status{Verdict: Unknown, Cause: NoCommit}
	}

	// The refused consumer may read partitions that have no bookmark, so this verdict is that of the group alone.
	if g.refusesCommits(h.now) && !r.Trouble {
		r.Verdict = Stuck
		r.Cause = Refused
		r.Trouble = true
		r.Member = g.refusals.client.escaped()
		r.CurrentInSeconds = nil
	}

	uncommitted := h.addUncommitted(&r, g, detailed, sees)
	if detailed {
		r.Summary, r.Advice = g.explain(&r, worst, shown)
		if g.refusesCommits(h.now) && r.Cause != Refused {
			summary, advice := g.refusals.explain()
			r.Summary += " It also " + summary
			r.Advice += " " + advice
		}
		slices.SortStableFunc(shown, g.compare)
		r.Partitions = make([]Partition, len(shown))
		for i, p := range shown {
			r.Partitions[i] = g.partitionOf(p, h.now)
		}
		r.Partitions = append(r.Partitions, uncommitted...)
	}
	return r, true
}

// isMinor reports whether a bookmark says little about its group: the group has left its topic, or has never committed in it.
func (g *group) isMinor(p *bookmark) bool {
	return !p.trouble && (p.cause == NoCommit || (p.verdict == NoMember && !p.attended))
}

// compare puts the worse bookmark first.
func (g *group) compare(a, b *bookmark) int {
	if order := cmp.Or(compareFlags(b.trouble, a.trouble), compareFlags(g.isMinor(a), g.isMinor(b))); order != 0 {
		return order
	}
	if a.verdict != b.verdict {
		return cmp.Compare(b.verdict.rank(), a.verdict.rank())
	}
	return cmp.Or(cmp.Compare(a.expiry, b.expiry), cmp.Compare(cmp.Or(a.arrivedAt, Never), cmp.Or(b.arrivedAt, Never)))
}

// awaited returns a member that the group's rebalance waits for, or nil.
func (g *group) awaited() *Member {
	if g.membership != nil {
		for i, m := range g.membership.Members {
			if m.Awaited {
				return g.member(int32(i))
			}
		}
	}
	return nil
}

func (g *group) member(i int32) *Member {
	if i == nobody {
		return nil
	}
	return g.membership.Members[i].escaped()
}

func (m *Member) escaped() *Member {
	return &Member{ID: escape.ID(m.ID), ClientID: escape.ID(m.ClientID), Host: m.Host}
}

// behind returns the age of the oldest unread record, if that is known.
func (p *bookmark) behind(now float64) (seconds float64, known bool) {
	switch {
	case !p.answered() || (p.offset == uncommitted && p.lag > 0 && !p.trouble):
		return 0, false
	case !p.hasUnread():
		return 0, p.attended || !p.overtaken()
	}
	return max(now-p.arrivedAt, 0), p.arrivedAt > 0
}

// standsStill reports whether the verdict says that the bookmark does not advance, whatever its earlier rate was.
func (p *bookmark) standsStill() bool {
	return p.verdict == Stuck || p.verdict == Rebalancing || p.verdict == NoMember || p.cause == Overdue
}

// readRate returns the records a second that the bookmark advances by, if that is known.
func (p *bookmark) readRate() (rate float64, known bool) {
	switch {
	case !p.answered():
		return 0, false
	case p.standsStill():
		return 0, true
	case p.verdict == Current && p.log.Write == 0:
		return 0, true
	}
	return float64(p.read), p.samples > 0
}

func (g *group) statusOf(p *bookmark, now float64) Status {
	s := Status{Verdict: p.verdict, Cause: p.cause, Trouble: p.trouble, Skipped: p.skipped, Member: g.member(p.owner)}
	if p.verdict == Rebalancing {
		s.Member = cmp.Or(g.awaited(), s.Member)
	}
	if behind, known := p.behind(now); known {
		s.BehindSeconds = rounded(behind)
		s.Estimated = p.hasUnread() && p.next < p.log.firstEnd
	}
	if p.verdict == CatchingUp && p.catchUp > 0 {
		s.CurrentInSeconds = rounded(float64(p.catchUp))
	}
	if p.expiry != Never {
		s.ExpiresInSeconds = rounded(p.expiry)
	}
	if p.skipped > 0 {
		s.SkippedAt = timeOf(p.skippedAt)
	}
	return s
}

func (g *group) partitionOf(p *bookmark, now float64) Partition {
	out := Partition{Topic: p.log.topic, Partition: p.log.ID.Partition, Status: g.statusOf(p, now), Offset: p.offset,
		Start: p.log.Start, Lag: p.lag, WriteRate: *rounded(p.log.Write), CommitInterval: *rounded(float64(p.gap))}
	if rate, known := p.readRate(); known {
		out.ReadRate = rounded(rate)
	}
	if p.offset != uncommitted {
		out.CommitAge = *rounded(max(now-p.committedAt, 0))
	}
	return out
}

// addFigures extends the status of a group's worst partition to the figures of all.
func (g *group) addFigures(r *Report, bookmarks []*bookmark, now float64) {
	var lag int64
	var read, growth, skippedAt, catchUp float64
	answered, rated, expiry := true, false, Never
	inUse := slices.ContainsFunc(bookmarks, func(p *bookmark) bool { return p.attended })

	r.Skipped = 0
	for _, p := range bookmarks {
		r.Skipped += p.skipped
		skippedAt = max(skippedAt, p.skippedAt)
		if !p.answered() {
			answered = false
			continue
		}
		lag += p.lag
		if inUse && g.isMinor(p) {
			continue
		}

		if behind, known := p.behind(now); known && (r.BehindSeconds == nil || behind > *r.BehindSeconds) {
			r.BehindSeconds = rounded(behind)
			r.Estimated = p.hasUnread() && p.next < p.log.firstEnd
		}
		expiry = min(expiry, p.expiry)
		if p.verdict == CatchingUp {
			catchUp = max(catchUp, cmp.Or(float64(p.catchUp), Never))
		}
		if rate, known := p.readRate(); known {
			rated = true
			read += rate
			if p.verdict != Current {
				growth += p.log.Write - rate
			}
		}
	}

	if answered {
		r.Lag = &lag
	}
	if rated {
		r.ReadRate, r.LagRate = rounded(read), rounded(growth)
	}
	r.CurrentInSeconds = nil
	if r.Verdict == CatchingUp && catchUp != Never {
		r.CurrentInSeconds = rounded(catchUp)
	}
	if expiry != Never {
		r.ExpiresInSeconds = rounded(expiry)
	}
	if r.Skipped > 0 {
		r.SkippedAt = timeOf(skippedAt)
	}
}

func rounded(x float64) *float64 { return new(math.Round(100*x)/100 + 0) }

func timeOf(seconds float64) *time.Time { return new(time.Unix(int64(seconds), 0).UTC()) }
