package admin

import (
	"cmp"
	"slices"

	"millrace/access/acl"
	"millrace/kafka/coordinator"
	"millrace/kafka/group/progress"
)

// hiddenTopics returns the sorted names of the topics that a caller may not describe.
func (v *view) hiddenTopics(c caller) (names []string) {
	if !c.session.Restricted() {
		return nil
	}
	for t := range v.Image().Topics {
		if !c.sees(acl.Topic, t.Name) {
			names = append(names, t.Name)
		}
	}
	slices.Sort(names)
	return names
}

// addVerdicts gives rows the verdicts that a query selects.
func (v *view) addVerdicts(rows []GroupRow, q coordinator.ReportsQuery) {
	byID := make(map[string]*GroupRow, len(rows))
	for i := range rows {
		byID[rows[i].ID] = &rows[i]
	}
	for _, r := range v.Kafka.Groups().Reports(q) {
		if row := byID[r.Group]; row != nil {
			row.setVerdict(&r)
		}
	}
}

// setVerdict must follow the count of the lag, to which it adds.
func (g *GroupRow) setVerdict(r *progress.Report) {
	g.Status, g.ReadRate, g.LagRate = r.Status, r.ReadRate, r.LagRate
	g.neverRead = progress.Uncommitted{}
	if r.Uncommitted != nil && g.Members == 0 { // Only the verdicts follow the partitions that have neither a member nor an offset.
		g.neverRead = *r.Uncommitted
		g.lag += r.Uncommitted.Lag
		g.Uncommitted += r.Uncommitted.Partitions
		g.Unknown += r.Uncommitted.Unknown
		g.Lag = g.knownLag()
	}
}

// addPartitionVerdicts gives a group and its listed partitions the verdicts of one moment.
func (v *view) addPartitionVerdicts(g *groupDetail, c caller) {
	reports := v.Kafka.Groups().Reports(coordinator.ReportsQuery{Groups: []string{g.ID}, Hidden: v.hiddenTopics(c), Detail: progress.OfAll})
	if len(reports) == 0 {
		return
	}
	r := &reports[0]
	g.setVerdict(r)
	g.Summary, g.Advice = r.Summary, r.Advice

	byPartition := make(map[topicPartition]*progress.Status, len(r.Partitions))
	for i := range r.Partitions {
		p := &r.Partitions[i]
		byPartition[topicPartition{p.Topic, p.Partition}] = &p.Status
	}
	g.addUnassigned(r.Partitions)
	for _, list := range [][]groupOffset{g.OffsetList, g.UncommittedList} {
		for i := range list {
			list[i].Status = byPartition[topicPartition{list[i].Topic, list[i].Partition}]
		}
	}
	g.QueueList = slices.Clone(g.QueueList) // All callers share the cached rows.
	for i := range g.QueueList {
		q := &g.QueueList[i]
		q.Status = byPartition[topicPartition{q.Topic, q.Partition}]
	}
}

// addUnassigned lists the partitions that have neither a member nor a commit, although the group reads their topics.
func (g *groupDetail) addUnassigned(judged []progress.Partition) {
	listed := make(map[topicPartition]bool, len(g.UncommittedList))
	for _, u := range g.UncommittedList {
		listed[topicPartition{u.Topic, u.Partition}] = true
	}
	for _, p := range judged {
		untouched := p.NeverRead() || (p.Cause == progress.Unassigned && p.Offset < 0)
		if untouched && !listed[topicPartition{p.Topic, p.Partition}] && len(g.UncommittedList) < listMax {
			g.UncommittedList = append(g.UncommittedList,
				groupOffset{Topic: p.Topic, Partition: p.Partition, Offset: p.Start, Lag: p.Lag, End: p.Start + p.Lag})
		}
	}
	slices.SortFunc(g.UncommittedList, func(a, b groupOffset) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
}
