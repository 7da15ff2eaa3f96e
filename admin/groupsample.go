package admin

import (
	"cmp"
	"slices"
	"time"

	"millrace/access/acl"
	"millrace/admin/census"
	"millrace/internal/escape"
	"millrace/kafka/coordinator"
	"millrace/kafka/group"
	"millrace/perf/diagnosis"
)

// groupReading holds the positions of the groups at one moment, by id.
type groupReading struct {
	at        time.Time
	members   map[string]int
	positions map[string][]coordinator.GroupLag // CommittedAt is 0 in an assigned partition without a commit.
}

// readGroups reads up to census.LagsMax positions, those of groups with members first.
func (v *view) readGroups() groupReading {
	groups := v.Kafka.Groups().WatchedGroups()
	slices.SortStableFunc(groups, func(a, b group.Summary) int { return cmp.Compare(min(b.Members, 1), min(a.Members, 1)) })
	lags, uncommitted := v.Kafka.Groups().Lags(), v.uncommitted()

	r := groupReading{time.Now(), map[string]int{}, map[string][]coordinator.GroupLag{}}
	room := census.LagsMax
	for _, g := range groups {
		if room <= 0 {
			break
		}
		r.members[g.ID] = g.Members
		positions := lags.Of(g.ID)
		for _, u := range uncommitted[g.ID] {
			if !u.unknown {
				positions = append(positions, coordinator.GroupLag{Topic: u.Topic, Partition: u.Partition, End: u.End})
			}
		}
		r.positions[g.ID] = positions
		room -= len(positions)
	}
	return r
}

// since returns the groups that have lag, and that a caller may see with all their topics.
func (r groupReading) since(before groupReading, c caller) (groups []diagnosis.Group) {
	type partition struct {
		topic string
		index int32
	}

	for id, positions := range r.positions {
		hidden := func(l coordinator.GroupLag) bool { return !c.sees(acl.Topic, l.Topic) }
		if !c.sees(acl.Group, id) || slices.ContainsFunc(positions, hidden) {
			continue
		}
		earlier := map[partition]coordinator.GroupLag{}
		for _, l := range before.positions[id] {
			earlier[partition{l.Topic, l.Partition}] = l
		}

		g := diagnosis.Group{ID: escape.ID(id), Members: r.members[id], Seconds: r.at.Sub(before.at).Seconds()}
		var lag int64
		for _, l := range positions {
			// An offset that went back was reset, and says nothing about the group's rate.
			if old, known := earlier[partition{l.Topic, l.Partition}]; known && l.Offset >= old.Offset {
				g.Positions = append(g.Positions, positionSince(old, l, r.at))
				lag += l.Records
			}
		}
		if lag >= diagnosis.LagMin {
			groups = append(groups, g)
		}
	}
	slices.SortFunc(groups, func(a, b diagnosis.Group) int { return cmp.Compare(a.ID, b.ID) })
	return groups
}

func positionSince(old, l coordinator.GroupLag, now time.Time) diagnosis.Position {
	if old.CommittedAt == 0 {
		return diagnosis.Position{Topic: l.Topic, Partition: l.Partition, Produced: max(l.End-old.End, 0), Uncommitted: true}
	}
	return diagnosis.Position{
		Topic: l.Topic, Partition: l.Partition, Lag: l.Records,
		Produced:       max(l.End-old.End, 0),
		Committed:      l.Offset - old.Offset,
		CommitInterval: float64(max(l.CommittedAt-old.CommittedAt, 0)) / 1e3,
		CommitAge:      max(now.Sub(time.UnixMilli(l.CommittedAt)).Seconds(), 0),
	}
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
