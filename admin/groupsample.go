package admin

import (
	"slices"
	"time"

	"millrace/access/acl"
	"millrace/internal/escape"
	"millrace/kafka/coordinator"
	"millrace/kafka/group/progress"
	"millrace/perf/diagnosis"
)

// groupSamples returns the groups that are in trouble or have lag, as far as a caller may see them and their topics. missing is
// set if the coordinator has not answered.
func (v *view) groupSamples(c caller, seconds float64) (groups []diagnosis.Group, missing bool) {
	q := coordinator.ReportsQuery{Hidden: v.hiddenTopics(c), Detail: progress.OfAll, LagMin: diagnosis.LagMin}
	reports, answered := v.Kafka.Groups().AwaitReports(q, sampleTimeout)
	for _, r := range reports {
		if !c.sees(acl.Group, escape.ParseID(r.Group)) || r.Summary == "" {
			continue
		}
		g := diagnosis.Group{ID: r.Group, Members: r.Members, Seconds: seconds, Bookmarks: []diagnosis.Bookmark{},
			Verdict: string(r.Verdict), Finding: findingOf(&r), Summary: r.Summary, Advice: r.Advice}
		g.Reads = r.ReadRate != nil && *r.ReadRate > 0
		g.Refused = r.Cause == progress.Refused
		for _, p := range r.Partitions {
			g.Bookmarks = append(g.Bookmarks, bookmarkOf(&p, seconds))
			g.Undecided = g.Undecided || (!r.Trouble && isUndecided(&p))
		}
		groups = append(groups, g)
	}
	return groups, !answered
}

// findingOf returns the cause that diagnose names for a verdict, or "" if that is no trouble.
func findingOf(r *progress.Report) diagnosis.Cause {
	switch {
	case !r.Trouble:
		return ""
	case r.Verdict == progress.Rebalancing:
		return diagnosis.Rebalancing
	case r.Verdict == progress.Skipped:
		return diagnosis.SkippedRecords
	case r.Cause == progress.Refused:
		return diagnosis.StuckPartition
	case r.Cause == progress.Expiring, r.Cause == progress.OffsetExpiring:
		return diagnosis.GrowingLag
	case (r.Verdict == progress.Stuck || r.Verdict == progress.NoMember) && keepsUp(r):
		return diagnosis.StuckPartition
	}
	return diagnosis.GrowingLag // Scripts wait for this cause, whatever makes the lag grow.
}

// keepsUp reports whether a group as a whole reads nearly as much as is written.
func keepsUp(r *progress.Report) bool {
	const ratioMin = 0.9
	return r.ReadRate == nil || r.LagRate == nil || *r.ReadRate >= ratioMin*(*r.ReadRate+*r.LagRate)
}

// isUndecided reports whether a partition looks wrong, but has no verdict yet.
func isUndecided(p *progress.Partition) bool {
	const backlogSecondsMin = 10
	hadBacklog := p.BehindSeconds != nil && *p.BehindSeconds-p.CommitAge >= backlogSecondsMin
	return p.Cause == progress.Overdue || (p.Cause == progress.ShortHistory && p.Member != nil && hadBacklog)
}

func bookmarkOf(p *progress.Partition, seconds float64) diagnosis.Bookmark {
	at := diagnosis.Bookmark{Topic: p.Topic, Partition: p.Partition, Produced: int64(p.WriteRate * seconds), Uncommitted: p.Offset < 0}
	if !at.Uncommitted {
		at.Lag, at.CommitAge = p.Lag, p.CommitAge
	}
	if p.ReadRate != nil && p.CommitAge <= seconds {
		at.Committed, at.CommitInterval = int64(*p.ReadRate*p.CommitInterval), p.CommitInterval
	}
	return at
}

// transactionSamples returns the transactions that have records in partitions which a caller may see.
func (v *view) transactionSamples(c caller) (samples []diagnosis.Transaction) {
	rows, _ := visibleTransactions(c, v.transactionBoard.look(v.surveyTransactions)[0].Rows)
	for _, row := range rows {
		t := diagnosis.Transaction{
			ID: row.ID, ProducerID: row.ProducerID, Hanging: row.State == stateHanging, Abort: row.Command,
			AgeSeconds: row.AgeSeconds, TimeoutSeconds: float64(row.TimeoutMillis) / 1e3,
		}
		for _, held := range row.Held {
			t.Topics = append(t.Topics, held.Topic)
			t.Records += held.Records
		}
		t.Topics = slices.Compact(t.Topics)
		if t.Records > 0 && t.AgeSeconds >= 1 {
			samples = append(samples, t)
		}
	}
	return samples
}

func (v *view) rejoinSamples() (samples []diagnosis.Rejoin) {
	for _, r := range v.Kafka.Rejoins() {
		samples = append(samples, diagnosis.Rejoin{
			Group: escape.ID(r.Group), User: escape.ID(r.User), Client: escape.ID(r.Client), Count: r.Count, Left: r.Left,
			PollSeconds: r.PollInterval.Seconds(), AgeSeconds: time.Since(r.At).Seconds(),
		})
	}
	return samples
}
