package diagnosis

import (
	"fmt"
	"slices"
	"strings"
)

const (
	// LagMin is the lag, in records, from which a sample has a group that is not in trouble.
	LagMin = 100
	// WindowSecondsMax is the length of the longest window. longWindowSeconds covers a poll of 500 records that take 60 ms each.
	WindowSecondsMax, longWindowSeconds = 60, 30
	// heldSecondsMin is the age from which a transaction counts as holding up its readers.
	heldSecondsMin = 10
)

// stopped reports whether nothing reads for the group. It may lose records, but it is no part of the load.
func (g *Group) stopped() bool {
	return g.Members == 0 && !g.Reads && (g.Verdict == "no_member" || g.Verdict == "skipped")
}

// troubledGroups reports the groups with consumers whose verdicts amount to one of the causes.
func (a *analysis) troubledGroups(causes ...Cause) (found []Finding) {
	for i, g := range a.sample.Groups {
		if g.stopped() || g.Refused || !slices.Contains(causes, g.Finding) || (g.Finding != SkippedRecords && a.isHeld(&g)) {
			continue
		}

		f := Finding{
			Cause: g.Finding, Nodes: []int32{}, severity: float64(-i), key: key{group: g.ID},
			Subject: fmt.Sprintf("the consumers of group %q", g.ID),
			Text:    sentence("consumer group %q %s", g.ID, g.Summary),
			Advice:  g.Advice,
		}
		switch f.Cause {
		case Rebalancing:
			f.Subject = fmt.Sprintf("the rebalances of group %q", g.ID)
		case StuckPartition:
			f.Commands = command("group", "describe", g.ID)
		case GrowingLag:
			f.Commands = command("group", "describe", g.ID)
			if slices.ContainsFunc(a.Findings, func(f Finding) bool { return f.Bottleneck && f.key.group == "" }) {
				f.Advice = "Begin with the findings above, which may hold it back. " + f.Advice
			}
		}
		found = append(found, f)
	}
	return found
}

// endangeredGroups reports the groups whose trouble limits no load: those without consumers that have lost records, or are about to lose
// records or offsets, and those in which a second program cannot commit.
func (a *analysis) endangeredGroups() (found []Finding) {
	for i, g := range a.sample.Groups {
		if g.Finding == "" || !(g.stopped() || g.Refused) {
			continue
		}

		f := Finding{
			Cause: g.Finding, Nodes: []int32{}, severity: float64(-i), key: key{group: g.ID},
			Subject:  fmt.Sprintf("group %q has no member, and its unread records are at stake", g.ID),
			Text:     sentence("consumer group %q %s", g.ID, g.Summary),
			Advice:   g.Advice,
			Commands: command("group", "describe", g.ID),
		}
		if g.Refused {
			f.Subject = fmt.Sprintf("a second program uses the id of group %q, and its commits are refused", g.ID)
		}
		found = append(found, f)
	}
	return found
}

// isEndangeredGroup reports whether the finding is one of endangeredGroups.
func (f Finding) isEndangeredGroup() bool { return !f.Bottleneck && f.key.group != "" }

// groupWarning returns a sentence, after a space, about the worst of the endangeredGroups. It is empty without any.
func (a *analysis) groupWarning() string {
	if i := slices.IndexFunc(a.Findings, Finding.isEndangeredGroup); i >= 0 {
		return " " + sentence("%s.", a.Findings[i].Subject)
	}
	return ""
}

// noteUndecidedGroup names a group that looks wrong, but has no verdict yet, or says that all verdicts are missing.
func (a *analysis) noteUndecidedGroup() {
	if a.sample.GroupsMissing {
		a.note("Consumer groups were not looked at: their coordinator does not answer.")
	}
	i := slices.IndexFunc(a.sample.Groups, func(g Group) bool { return g.Undecided && !a.isHeld(&g) })
	if i < 0 {
		return
	}

	a.note("Group %q %s", a.sample.Groups[i].ID, a.sample.Groups[i].Summary)
	for _, seconds := range []int{longWindowSeconds, WindowSecondsMax} {
		if float64(seconds) > a.Seconds {
			a.WatchSeconds = seconds
			a.note("Watch for %d seconds to see whether it is in trouble.", seconds)
			break
		}
	}
}

// hasReaders reports whether a read_committed consumer seems to read the topics of a transaction. One that is held up fetches no
// records, so it may show only by its group's offsets.
func (a *analysis) hasReaders(t Transaction) bool {
	inTopics := func(at Bookmark) bool { return slices.Contains(t.Topics, at.Topic) }
	hasGroup := slices.ContainsFunc(a.sample.Groups, func(g Group) bool { return g.Members > 0 && slices.ContainsFunc(g.Bookmarks, inTopics) })

	fetches := func(f Flow) bool { return f.FetchedBytes > 0 && slices.Contains(t.Topics, f.Topic) }
	reads := func(c Client) bool {
		return c.call("Fetch").Committed > 0 && (hasGroup || slices.ContainsFunc(c.Flows, fetches))
	}
	return slices.ContainsFunc(a.measured, func(n *Node) bool { return slices.ContainsFunc(n.Clients, reads) })
}

// isHeld reports whether the findings about transactions explain half of a group's lag.
func (a *analysis) isHeld(g *Group) bool {
	var lag, held int64
	for _, at := range g.Bookmarks {
		lag += at.Lag
		held = max(held, a.held[at.Topic])
	}
	return held > 0 && 2*held >= lag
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
