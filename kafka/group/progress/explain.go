package progress

import (
	"fmt"
	"math"
	"strings"

	"millrace/internal/escape"
)

const timeLayout = "2006-01-02 15:04:05 MST"

// Words returns a verdict for a table.
func (v Verdict) Words() string { return strings.ReplaceAll(string(v), "_", " ") }

// Span formats seconds for a reader, as in "45s", "12m" or "3.5h".
func Span(seconds float64) string {
	switch {
	case seconds < 120:
		return fmt.Sprintf("%.0fs", seconds)
	case seconds < 2*3600:
		return fmt.Sprintf("%.0fm", seconds/60)
	case seconds < 48*3600:
		return fmt.Sprintf("%.1fh", seconds/3600)
	}
	return fmt.Sprintf("%.1fd", seconds/86400)
}

// Behind formats the lag in time for a table.
func (s *Status) Behind() string {
	switch {
	case s.BehindSeconds == nil:
		return "-"
	case s.Estimated:
		return "~" + Span(*s.BehindSeconds)
	}
	return Span(*s.BehindSeconds)
}

func (m *Member) String() string {
	return fmt.Sprintf("client %q at %s", m.ClientID, strings.TrimPrefix(m.Host, "/"))
}

// explain says what a group does and what would help. worst is nil if it has no bookmarks.
func (g *group) explain(r *Report, worst *bookmark, all []*bookmark) (summary, advice string) {
	if r.Cause == Refused {
		return g.refusals.explain()
	}

	where, alike := "", 0
	for _, p := range all {
		if p.verdict == worst.verdict {
			alike++
		}
	}
	if worst != nil {
		where = fmt.Sprintf("%s:%d", worst.log.topic, worst.log.ID.Partition)
		if alike > 1 {
			where += fmt.Sprintf(" and %d more of its %d partitions", alike-1, len(all))
		}
	}

	switch r.Verdict {
	case Current:
		summary = "is current."
	case Unknown:
		summary = "has no verdict: " + explainUnknown(r, where)
	case CatchingUp:
		summary = fmt.Sprintf("is %s behind in %s. It keeps pace, but hardly gains.", r.Behind(), where)
		if r.CurrentInSeconds != nil {
			summary = fmt.Sprintf("is %s behind in %s, and will be current in about %s.", r.Behind(), where, Span(*r.CurrentInSeconds))
		}
		if r.Trouble {
			advice = g.scalingAdvice(worst, all)
		}
	case NoMember:
		summary, advice = g.explainNoMember(r, where, worst)
	case Rebalancing:
		summary, advice = g.explainRebalance(r, worst)
	case FallingBehind:
		summary = fmt.Sprintf("falls behind in %s, by %s so far.", where, r.Behind())
		if r.ReadRate != nil {
			summary += fmt.Sprintf(" It reads %.0f records a second while producers write %.0f.", *r.ReadRate, *r.ReadRate+*r.LagRate)
		}
		advice = g.scalingAdvice(worst, all)
	case Skipped:
		summary = fmt.Sprintf("has skipped records in %s.", where)
		advice = "The records are gone from the topic. If its auto.offset.reset is latest, it has also passed over the rest of its backlog."
		if !worst.attended {
			summary = fmt.Sprintf("has no member, and has lost records in %s.", where)
			advice = "The records are gone from the topic. " + stoppedAdvice(r)
		} else if !worst.requested && (worst.growing > 0 || worst.expiry != Never) {
			advice += " " + g.scalingAdvice(worst, all)
		}
	case Stuck:
		summary, advice = g.explainStuck(r, where, worst)
	}

	if r.Skipped > 0 {
		summary += fmt.Sprintf(" %d records were deleted unread, the last of them by %s.",
			r.Skipped, r.SkippedAt.Format(timeLayout))
	}
	requested := worst != nil && worst.requested
	switch {
	case requested && (r.Verdict == Skipped || worst.overtaken()):
		summary += " A DeleteRecords request, as of `millrace topic delete-records`, has moved the log start, and not retention."
	case worst != nil && worst.overtaken() && !worst.attended && !worst.left:
		summary += fmt.Sprintf(" Its committed offset is %d, and the log now begins at %d.", worst.offset, worst.log.Start)
	case r.Trouble && worst != nil && worst.overtaken():
		summary += fmt.Sprintf(" Retention has passed its committed offset %d, so only records that it has fetched already are safe.", worst.offset)
	case r.ExpiresInSeconds != nil:
		summary += fmt.Sprintf(" At the present rates, retention deletes unread records in %s.", Span(*r.ExpiresInSeconds))
	}
	if r.Trouble && ((r.Verdict == Skipped && !requested) || (r.ExpiresInSeconds != nil && *r.ExpiresInSeconds <= expiryHorizon)) {
		advice += " To gain time, raise the topic's retention.ms or retention.bytes."
	}
	return summary, advice
}

func explainUnknown(r *Report, where string) string {
	switch r.Cause {
	case NoAnswer:
		return fmt.Sprintf("the leader of %s is down, or does not answer.", where)
	case NoCommit:
		return "it has committed no offset."
	case Overdue:
		return fmt.Sprintf("it is %s behind, and the next commit in %s takes longer than usual.", r.Behind(), where)
	}
	return "the coordinator has not seen enough of its commits yet."
}

func (g *group) explainNoMember(r *Report, where string, worst *bookmark) (summary, advice string) {
	switch {
	case r.Cause == Expiring:
		return fmt.Sprintf("has no member, and is %s behind in %s.", r.Behind(), where), stoppedAdvice(r)
	case r.Cause == OffsetExpiring:
		return fmt.Sprintf("has no member, and is %s behind in %s. By offsets.retention.minutes, its offset expires at %s. Its consumers "+
			"then begin where auto.offset.reset says, and so skip or repeat records.",
			r.Behind(), where, timeOf(g.offsetExpiresAt(worst)).Format(timeLayout)), stoppedAdvice(r)
	case r.Cause == Unassigned:
		return fmt.Sprintf("has no member for %s, although its members subscribe to that topic.", where),
			"Check that all members have the same subscription and assignor: services that read different topics need different groups. " +
				"Clients find a new partition within their metadata.max.age.ms, or when one restarts."
	case g.membership != nil:
		return "has members, but none that reads the partitions in which it has committed.", ""
	}
	return "has no member.", ""
}

func stoppedAdvice(r *Report) string {
	return fmt.Sprintf("Start its consumers. If it needs no such records, delete the group, or run "+
		"`millrace config set group %s millrace.skipping.allowed=true`.", escape.Word(r.Group))
}

func (g *group) explainRebalance(r *Report, worst *bookmark) (summary, advice string) {
	if r.Cause == Rejoins && g.rejoin != nil {
		j := g.rejoin
		summary = fmt.Sprintf("keeps rebalancing: client %q has joined anew %d times while it ran.", escape.ID(j.ClientID), j.Count)
		advice = fmt.Sprintf("Lower max.poll.records, or set max.poll.interval.ms=%.0f in the consumers, or more if processing takes longer. "+
			"A member that hangs is then replaced that much later.", 4e3*j.PollSeconds)
		if j.Left {
			return summary + fmt.Sprintf(" It leaves by itself, as clients do that exceed max.poll.interval.ms (%.0f) between two polls.",
				1e3*j.PollSeconds), advice
		}
		return summary + " The coordinator removes it, because it misses its heartbeats or is too late for a rebalance.",
			"Look for long pauses of that process, and raise session.timeout.ms above them. If it only polls too rarely: " + advice
	}

	summary = "is rebalancing"
	if r.Trouble {
		waited := g.rebalancing
		if worst != nil {
			waited = max(waited, float64(worst.rebalanced))
		}
		summary = fmt.Sprintf("has been held up by rebalances for at least %s", Span(waited))
		advice = "A rebalance waits for a member that has crashed until its session times out, and for one that does not poll until " +
			"max.poll.interval.ms has passed. Look for a consumer that keeps restarting or hangs; more members do not help. " +
			"With group.instance.id, a restart causes no rebalance."
	}
	if m := g.awaited(); m != nil {
		summary += fmt.Sprintf(", and waits for %s", m)
	}
	return summary + ".", advice
}

func (g *group) explainStuck(r *Report, where string, worst *bookmark) (summary, advice string) {
	at := worst.next
	if worst.overtaken() {
		at = worst.offset
	}
	summary = fmt.Sprintf("is stuck in %s, at offset %d and %d records behind.", where, at, worst.lag)
	assigned := ""
	if r.Member != nil {
		assigned = fmt.Sprintf(" It is assigned to %s.", r.Member)
	}
	summary += assigned

	switch {
	case r.Cause == BeyondEnd:
		return fmt.Sprintf("has committed offset %d in %s, where the log ends at %d.%s", worst.offset, where, worst.log.End, assigned),
			"The topic was probably created anew or restored, and the offset is one of the old log. A consumer that resumes there skips " +
				"records. Stop the consumers, clear any offsets that they keep elsewhere, and reset the group."
	case r.Cause == Unreadable:
		return summary + " The leader fails to read records there.", "See `millrace cluster status`, which names the damage and its remedy."
	case r.Cause == Transaction:
		return summary + " An open transaction holds back read_committed consumers there.", "See `millrace transaction list`."
	case r.Cause == Repeats:
		return fmt.Sprintf("is stuck in %s: it keeps going back, and does not get beyond offset %d.%s", where, worst.reached, assigned),
			"Look for a seek in the consumer, such as one that retries after an error. More members do not help."
	case g.share:
		return summary, "Its oldest record is not finished. Look for it in the members' logs; more members do not help."
	case r.Cause == Restarts:
		summary += " Its consumers keep starting and stopping without committing there."
	case g.membership == nil:
		summary += " It has no member now."
	}
	advice = "Look in the consumer's log for a record that keeps failing, a call that hangs, or commits that fail or are left out. " +
		"More members do not help."
	if worst.lag == 1 {
		advice += " If it has processed that record, it commits the record's offset where it must commit the next."
	}
	return summary, advice
}

// scalingAdvice says whether more members would let the reader of a bookmark keep up.
func (g *group) scalingAdvice(worst *bookmark, all []*bookmark) string {
	const faster = "Make the processing of a record faster, or process a partition's records in parallel."
	if g.share {
		return "More members help, since they share each partition."
	}
	for _, p := range all {
		if p.owner == worst.owner && p.refetches == refetchesMin && p.read > 0 {
			return fmt.Sprintf("It fetches the same records again and again: in %s:%d about %.0f times as many as it commits. "+
				"Some clients drop what they have fetched at each pause or seek. Pause less often, or lower max.partition.fetch.bytes.",
				p.log.topic, p.log.ID.Partition, p.fetched/p.read)
		}
	}
	if g.membership == nil || worst.owner == nobody {
		return "Spread its partitions over more consumers, as far as any has several. " + faster
	}

	type load struct {
		partitions  int
		read, write float64
		behind      bool
	}
	loads := make([]load, len(g.membership.Members))
	var total load
	hottest := 0.0
	for _, p := range all {
		if p.owner == nobody {
			continue
		}
		l := &loads[p.owner]
		l.partitions++
		l.read += float64(p.read)
		l.write += p.log.Write
		l.behind = l.behind || p.verdict != Current
		total.partitions++
		total.write += p.log.Write
		hottest = max(hottest, p.log.Write)
	}

	own, members, idle, keepingUp := loads[worst.owner], len(loads), 0, 0.0
	for _, l := range loads {
		if l.partitions == 0 {
			idle++
		} else if !l.behind {
			keepingUp = max(keepingUp, l.write)
		}
	}
	needed := int(math.Ceil(1.2 * total.write / max(own.read, 1e-3)))

	switch {
	case keepingUp >= keepingUpRatio*own.write && own.write > 0:
		return fmt.Sprintf("Look at %s, which is slower than a member that keeps up with as many records.", g.member(worst.owner))
	case idle > 0 && own.partitions > 1:
		return fmt.Sprintf("More members cannot help, since %d have no partition. An assignor that spreads the partitions of all topics, "+
			"such as cooperative-sticky, would use them.", idle)
	case own.partitions == 1 && members >= total.partitions:
		return "More members cannot help: each partition has a member of its own already. " + faster +
			" More partitions would let more members work, but move keys."
	case own.partitions == 1 || (hottest > own.read && hottest >= total.write/2 && total.partitions > 2):
		return "More members can hardly help, since one partition gets more records than a member reads. " + faster
	case needed > total.partitions || hottest > own.read:
		return fmt.Sprintf("More members help, up to one for each of its %d partitions, but that may not be enough. %s",
			total.partitions, faster)
	}
	return fmt.Sprintf("More members help: run %d instead of %d. Up to %d can work, one for each partition.",
		min(max(needed, members+1), total.partitions), members, total.partitions)
}
