package diagnosis

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

const (
	// LagMin is the lag, in records, below which a group gets no finding.
	LagMin = 100
	// WindowSecondsMax is the length of the longest window. longWindowSeconds covers a poll of 500 records that take 60 ms each.
	WindowSecondsMax, longWindowSeconds = 60, 30
	// backlogSecondsMin is how far behind its producers a group must have been when it committed.
	backlogSecondsMin = 2
	// keepingUpShare is the share of the producers' rate from which a group counts as keeping up.
	keepingUpShare = 0.9
	// commitPatienceSeconds is the time without a commit after which a group has stopped. Kafka Connect commits every 60 s.
	commitPatienceSeconds = 90
	// rejoinsMin is how often one member must have joined anew. A network fault or a restarted coordinator may cause it once.
	rejoinsMin = 2
	// heldSecondsMin is the age from which a transaction counts as holding up its readers.
	heldSecondsMin = 10
)

// pace is a group's progress, in records per second and records, over the partitions for which it is known.
type pace struct {
	read, produced float64
	backlog        float64 // The lag at the last commits.
	stopped        bool
}

// pace measures from commit to commit, because lag rises between commits in any group.
func (g *Group) pace() (p pace) {
	committed := slices.DeleteFunc(slices.Clone(g.Positions), func(at Position) bool { return at.Uncommitted })
	interval, newest := math.Inf(1), math.Inf(1)
	for _, at := range committed {
		newest = min(newest, at.CommitAge)
		if at.CommitInterval > 0 {
			interval = min(interval, at.CommitInterval)
		}
	}
	p.stopped = g.Members > 0 && newest > commitPatienceSeconds

	for _, at := range committed {
		overdue := p.stopped || at.CommitAge > 1.5*max(interval, g.Seconds)
		if at.CommitInterval == 0 && !overdue {
			continue // Its next commit is not due yet.
		}
		produced := ratio(at.Produced, g.Seconds)
		p.produced += produced
		p.read += ratio(at.Committed, at.CommitInterval)

		// What has arrived since the commit is no backlog. Without a commit, that is known only for the window.
		sinceCommit := g.Seconds
		if at.CommitInterval > 0 {
			sinceCommit = at.CommitAge
		}
		p.backlog += max(float64(at.Lag)-produced*sinceCommit, 0)
	}
	return p
}

// laggingGroups finds the groups that read more slowly than their topics are written.
func (a *analysis) laggingGroups() (found []Finding) {
	for _, g := range a.sample.Groups {
		p := g.pace()
		behind := p.produced > 0 && p.read < keepingUpShare*p.produced && p.backlog >= max(backlogSecondsMin*p.produced, LagMin)
		if !behind || a.explained.groups[g.ID] || a.isHeld(&g) {
			continue
		}

		var lag, largest int64
		var produced float64
		for _, at := range g.Positions {
			lag += at.Lag
			largest = max(largest, at.Lag)
			produced += ratio(at.Produced, g.Seconds)
		}
		read := produced * p.read / p.produced

		f := Finding{
			Cause: GrowingLag, Nodes: []int32{}, severity: produced - read, key: key{group: g.ID},
			Subject: groupSubject(g.ID),
			Text: sentence("the lag of group %q grows: it commits %.0f records a second while producers write %.0f, and is %d behind.",
				g.ID, read, produced, lag),
			Advice: lagAdvice(&g, ratio(produced, read), ratio(largest, lag)),
		}
		if p.stopped {
			f.Advice = "It has members, but has stopped committing. Look for a stuck or failing record in their logs; more members do not help."
		} else if slices.ContainsFunc(a.Findings, func(f Finding) bool { return f.Bottleneck && f.Cause != GrowingLag }) {
			f.Advice = "Begin with the findings above, which may hold it back. " + f.Advice
		}
		found = append(found, f)
	}
	return found
}

// noteSilentGroups names a group that was far behind at its last commit, and has not committed in the window. A slow consumer commits
// only between its polls, so it may be falling behind or catching up.
func (a *analysis) noteSilentGroups() {
	for _, g := range a.sample.Groups {
		var lag, produced, backlog float64
		committed := false
		for _, at := range g.Positions {
			rate := ratio(at.Produced, g.Seconds)
			lag += float64(at.Lag)
			produced += rate
			backlog += max(float64(at.Lag)-rate*at.CommitAge, 0)
			committed = committed || at.CommitInterval > 0
		}

		behind := produced > 0 && backlog >= max(backlogSecondsMin*produced, LagMin)
		if !behind || committed || g.Members == 0 || g.pace().stopped || a.explained.groups[g.ID] || a.isHeld(&g) {
			continue
		}

		a.note("Group %q is %.0f records behind, and did not commit in this window, so its rate is unknown.", g.ID, lag)
		for _, seconds := range []int{longWindowSeconds, WindowSecondsMax} {
			if float64(seconds) > a.Seconds {
				a.WatchSeconds = seconds
				a.note("Watch for %d seconds to see whether its lag grows.", seconds)
				break
			}
		}
		return
	}
}

func groupSubject(id string) string { return fmt.Sprintf("the consumers of group %q", id) }

// lagAdvice says whether more members help. shortfall is the producers' rate over the group's, and largestShare is the share of the
// lag that one partition has.
func lagAdvice(g *Group, shortfall, largestShare float64) string {
	const faster = "Make the processing of a record faster, or process a partition's records in parallel."
	partitions := len(g.Positions)
	allKnown := !slices.ContainsFunc(g.Positions, func(at Position) bool { return at.Uncommitted })
	needed := int(math.Ceil(1.2 * shortfall * float64(max(g.Members, 1))))

	switch {
	case g.Members >= partitions:
		return fmt.Sprintf("More members cannot help: it has %d for %d partitions, and each partition has one reader. %s "+
			"More partitions would let more members work, but move keys.", g.Members, partitions, faster)
	case largestShare >= 0.8 && partitions > 1 && allKnown:
		return "More members can hardly help, since one partition has most of the lag. " + faster
	case needed > partitions || needed == 0:
		return fmt.Sprintf("More members help, up to one for each of its %d partitions, but that may not be enough. %s", partitions, faster)
	}
	return fmt.Sprintf("More members help: run %d instead of %d. Up to %d can work, one for each partition.", needed, g.Members, partitions)
}

// rebalancingGroups finds the groups whose members keep losing their membership while they run. A deployment replaces processes,
// and so is not among them.
func (a *analysis) rebalancingGroups() (found []Finding) {
	type churn struct {
		worst Rejoin
		nodes []int32
		count int
	}
	groups := map[string]churn{}
	for _, n := range a.measured {
		for _, r := range n.Rejoins {
			c := groups[r.Group]
			if r.Count > c.worst.Count {
				c.worst = r
			}
			groups[r.Group] = churn{c.worst, including(c.nodes, n.ID), c.count + r.Count}
		}
	}

	for id, c := range groups {
		r := c.worst
		if r.Count < rejoinsMin {
			continue
		}

		f := Finding{
			Cause: Rebalancing, Nodes: c.nodes, severity: float64(c.count), key: key{group: id},
			Subject: fmt.Sprintf("the rebalances of group %q", id),
			Text: sentence("group %q keeps rebalancing: running members have joined anew %d times, among them %s %.0f s ago.",
				id, c.count, identity{r.User, r.Client}, r.AgeSeconds),
		}
		slower := fmt.Sprintf("Lower max.poll.records, or set max.poll.interval.ms=%.0f in the consumers, or more if processing takes longer. "+
			"A member that hangs is then replaced that much later.", 4e3*r.PollSeconds)
		if r.Left {
			f.Text += fmt.Sprintf(" It leaves by itself, as clients do that exceed max.poll.interval.ms (%.0f) between two polls.", 1e3*r.PollSeconds)
			f.Advice = slower
		} else {
			f.Text += " The coordinator removes it, because it misses its heartbeats or is too late for a rebalance."
			f.Advice = "Look for long pauses of that process, and raise session.timeout.ms above them. If it only polls too rarely: " + slower
		}
		a.explained.groups[id] = true
		found = append(found, f)
	}
	return found
}

// hasReaders reports whether a read_committed consumer seems to read the topics of a transaction. One that is held up fetches no
// records, so it may show only by its group's offsets.
func (a *analysis) hasReaders(t Transaction) bool {
	inTopics := func(at Position) bool { return slices.Contains(t.Topics, at.Topic) }
	hasGroup := slices.ContainsFunc(a.sample.Groups, func(g Group) bool { return g.Members > 0 && slices.ContainsFunc(g.Positions, inTopics) })

	fetches := func(f Flow) bool { return f.FetchedBytes > 0 && slices.Contains(t.Topics, f.Topic) }
	reads := func(c Client) bool {
		return c.call("Fetch").Committed > 0 && (hasGroup || slices.ContainsFunc(c.Flows, fetches))
	}
	return slices.ContainsFunc(a.measured, func(n *Node) bool { return slices.ContainsFunc(n.Clients, reads) })
}

// isHeld reports whether the findings about transactions explain half of a group's lag.
func (a *analysis) isHeld(g *Group) bool {
	var lag, held int64
	for _, at := range g.Positions {
		lag += at.Lag
		held = max(held, a.held[at.Topic])
	}
	return 2*held >= lag
}

func (a *analysis) openTransactions() (found []Finding) {
	noted := false
	for _, t := range a.sample.Transactions {
		if t.AgeSeconds < heldSecondsMin {
			continue
		}
		if !a.hasReaders(t) {
			if !noted {
				a.note("A transaction has been open for %.0f s, and would hold up read_committed consumers of %s: see `millrace transaction list`.",
					t.AgeSeconds, strings.Join(t.Topics, ", "))
			}
			noted = true
			continue
		}
		for _, topic := range t.Topics {
			a.held[topic] = max(a.held[topic], t.Records)
		}

		what := fmt.Sprintf("transaction %q", t.ID)
		f := Finding{Cause: OpenTransaction, Nodes: []int32{}, severity: t.AgeSeconds}
		state := fmt.Sprintf("open for %.0f s of its timeout of %.0f s", t.AgeSeconds, t.TimeoutSeconds)
		switch {
		case t.Hanging:
			what = fmt.Sprintf("a hanging transaction of producer %d", t.ProducerID)
			state = "which the broker should end within two minutes"
			f.Advice = "If it does not end, abort it."
			f.Commands = []string{t.Abort}
		case t.Abort == "":
			state = "whose end waits for a partition to accept writes"
			f.Advice = "See `millrace cluster status`."
		default:
			f.Advice = "Let its producer commit sooner. If that producer is stuck or gone, abort the transaction, which discards its records."
			f.Commands = command("transaction", "abort", "--transactional-id", t.ID)
		}

		f.Subject = what
		f.Text = sentence("the read_committed consumers of %s are held up by %s, %s. %d records wait behind it.",
			strings.Join(t.Topics, ", "), what, state, t.Records)
		found = append(found, f)
	}
	return found
}
