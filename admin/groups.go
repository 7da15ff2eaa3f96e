package admin

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"millrace/access/acl"
	"millrace/engine/model"
	"millrace/internal/escape"
	"millrace/kafka/coordinator"
	"millrace/kafka/group"
	"millrace/kafka/group/progress"
)

// GroupRow is a group in /api/groups. Rates are nil until they are known.
type GroupRow struct {
	ID       string   `json:"id"`
	Type     string   `json:"type"`
	State    string   `json:"state"`
	Members  int      `json:"members"`
	Offsets  int      `json:"offsets"` // Committed offsets in partitions whose end is known.
	Lag      *int64   `json:"lag"`     // In records, summed over those and the uncommitted partitions; see knownLag.
	ReadRate *float64 `json:"records_committed_per_second"`
	LagRate  *float64 `json:"lag_growth_per_second"` // From commit to commit; negative while the group catches up.

	Uncommitted int `json:"uncommitted"` // Assigned partitions without a committed offset.
	Unknown     int `json:"unknown"`     // Partitions that are missing from Lag because their end is not known.

	progress.Status

	lag         int64
	assigned    []groupOffset // The uncommitted partitions, with those whose end is not known.
	uncommitted []groupOffset
	neverRead   progress.Uncommitted // What the counts include of the partitions in which a stopped group has no offset.
	queues      []queueRow           // Set for share groups.
}

// groupRows returns the groups that have members, and those that have committed most recently. Only these have verdicts and rates.
func (v *view) groupRows() []GroupRow {
	return v.groupBoard.look(func([]GroupRow, float64) []GroupRow {
		rows := v.rowsOf(v.Kafka.Groups().WatchedGroups(), v.uncommitted())
		v.addVerdicts(rows, coordinator.ReportsQuery{})
		return rows
	})
}

func (v *view) rowsOf(summaries []group.Summary, uncommitted map[string][]groupOffset) []GroupRow {
	queues, lags := v.queuesOf(summaries), v.Kafka.Groups().Lags()
	rows := make([]GroupRow, 0, len(summaries))
	for _, s := range summaries {
		row := GroupRow{ID: escape.ID(s.ID), Type: s.Type, State: s.State, Members: s.Members, Status: progress.Unjudged(),
			queues: queues[s.ID]}
		if row.queues != nil {
			row.setSum(sumQueues(row.queues))
		} else {
			row.setSum(lags.Sum(s.ID, nil))
		}
		row.addUncommitted(uncommitted[s.ID])
		rows = append(rows, row)
	}
	return rows
}

// emptyRows returns the rows of groups that groupRows leaves out, which have no members.
func (v *view) emptyRows(ids []string) []GroupRow {
	var summaries []group.Summary
	for _, id := range ids {
		if s, ok := v.Kafka.Groups().GroupStore().EmptySummary(id); ok {
			summaries = append(summaries, s)
		}
	}
	return v.rowsOf(summaries, nil)
}

// hasUnwatched reports whether groupRows leaves groups out.
func (v *view) hasUnwatched() bool {
	groups, _ := v.Kafka.Groups().GroupStore().Sizes()
	return groups > coordinator.WatchedMax
}

// unwatched counts the groups that a caller may see and that are not among rows, and those of them whose id contains part. It
// returns the first of the latter.
func (v *view) unwatched(c caller, rows []GroupRow, part string, most int) (total, matches int, first []string) {
	if !v.hasUnwatched() {
		return 0, 0, nil
	}
	watched := make(map[string]bool, len(rows))
	for i := range rows {
		watched[groupID(&rows[i])] = true
	}
	v.Kafka.Groups().GroupStore().EachID(func(id string) {
		if watched[id] || !c.sees(acl.Group, id) {
			return
		}
		total++
		if part == "" || containsFolded(escape.ID(id), part) {
			matches++
			if len(first) < most {
				first = append(first, id)
			}
		}
	})
	return total, matches, first
}

func (g *GroupRow) setSum(sum coordinator.LagSum) {
	g.Offsets, g.Unknown, g.lag = sum.Offsets, sum.Unknown, sum.Lag
	g.Lag = g.knownLag()
}

func (g *GroupRow) addUncommitted(partitions []groupOffset) {
	g.uncommitted = nil
	for _, u := range partitions {
		if u.unknown {
			g.Unknown++
			continue
		}
		g.uncommitted = append(g.uncommitted, u)
		g.lag += u.Lag
	}
	g.assigned, g.Uncommitted = partitions, len(g.uncommitted)
	g.Lag = g.knownLag()
}

// knownLag returns nil in place of a 0 that lacks partitions, which would say that the group has read everything.
func (g *GroupRow) knownLag() *int64 {
	if g.lag == 0 && g.Unknown > 0 {
		return nil
	}
	return new(g.lag)
}

func groupID(g *GroupRow) string { return escape.ParseID(g.ID) }

// withoutHiddenTopics recounts the groups that have offsets in topics which the caller may not describe.
func (v *view) withoutHiddenTopics(c caller, rows []GroupRow) []GroupRow {
	if !c.session.Restricted() {
		return rows
	}
	hidden := map[model.TopicID]bool{}
	for t := range v.Image().Topics {
		hidden[t.ID] = !c.sees(acl.Topic, t.Name)
	}
	lags := v.Kafka.Groups().Lags()
	var recounted []string
	recount := func(g *GroupRow, sum coordinator.LagSum) {
		g.setSum(sum)
		g.setVerdict(&progress.Report{Status: progress.Unjudged()})
		recounted = append(recounted, g.ID)
	}
	for i := range rows {
		g := &rows[i]
		assigned := visible(c, acl.Topic, g.assigned, func(u *groupOffset) string { return u.Topic })
		affected := len(assigned) < len(g.assigned)
		if seen := visible(c, acl.Topic, g.queues, func(q *queueRow) string { return q.Topic }); len(seen) < len(g.queues) {
			recount(g, sumQueues(seen))
			g.queues = seen
		}
		sum := lags.Sum(groupID(g), func(topic model.TopicID) bool {
			affected = affected || hidden[topic]
			return !hidden[topic]
		})
		if affected {
			recount(g, sum)
			g.addUncommitted(assigned)
		}
	}
	if len(recounted) > 0 {
		v.addVerdicts(rows, coordinator.ReportsQuery{Groups: recounted, Hidden: v.hiddenTopics(c)})
	}
	return rows
}

func (v *view) visibleLags(c caller, id string) []coordinator.GroupLag {
	return visible(c, acl.Topic, v.Kafka.Groups().Lags().Of(id), func(l *coordinator.GroupLag) string { return l.Topic })
}

// groupList is a list of groups that may not have considered all of them.
type groupList[T any] struct {
	List[T]
	Unranked int `json:"unranked"` // Long idle groups whose lag was not looked at.
}

func (v *view) groups(p *parameters) (any, error) {
	order := p.choice("sort", "id", "lag", "rate", "verdict")
	rows := visible(p.caller, acl.Group, v.groupRows(), groupID)
	total, matches, first := v.unwatched(p.caller, rows, p.text("filter"), listMax)
	rows = v.withoutHiddenTopics(p.caller, slices.Concat(rows, v.emptyRows(first)))
	list := listed(p, rows, func(g *GroupRow) string { return g.ID }, func(a, b *GroupRow) int {
		switch order {
		case "lag":
			return cmp.Or(cmp.Compare(b.lag, a.lag), cmp.Compare(b.Unknown, a.Unknown))
		case "rate":
			return byRate(a.ReadRate, b.ReadRate)
		case "verdict":
			return cmp.Or(progress.Compare(&a.Status, &b.Status), cmp.Compare(b.lag, a.lag), strings.Compare(a.ID, b.ID))
		}
		return strings.Compare(a.ID, b.ID)
	})
	list.Total, list.Matches = list.Total+total-len(first), list.Matches+matches-len(first)
	return groupList[GroupRow]{list, matches - len(first)}, nil
}

type groupMember struct {
	ID         string          `json:"id"`
	InstanceID string          `json:"instance_id"`
	ClientID   string          `json:"client_id"`
	Host       string          `json:"host"`
	Assigned   []groupAssigned `json:"assigned"`
	// These are set for members of streams groups. Tasks are named as in Kafka Streams: SUBTOPOLOGY_PARTITION.
	ProcessID string   `json:"process_id,omitempty"`
	Active    []string `json:"active_tasks,omitempty"`
	Standby   []string `json:"standby_tasks,omitempty"`
}

type groupAssigned struct {
	Topic      string  `json:"topic"`
	Partitions []int32 `json:"partitions"`
}

type groupOffset struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"` // The committed offset; without one, the log start offset.
	Lag       int64  `json:"lag"`
	End       int64  `json:"end_offset"` // The high watermark, which a committed offset may exceed.
	*progress.Status

	unknown bool // The partition's leader has not answered.
}

type groupDetail struct {
	GroupRow
	Denied          []string      `json:"denied,omitempty"`
	Obstacle        string        `json:"status,omitempty"` // why a streams group is NotReady
	Summary         string        `json:"summary,omitempty"`
	Advice          string        `json:"advice,omitempty"`
	MemberList      []groupMember `json:"member_list"`
	MembersLeft     int           `json:"members_left"` // Members omitted from the list by its limits.
	OffsetList      []groupOffset `json:"offset_list"`
	UncommittedList []groupOffset `json:"uncommitted_list,omitempty"`
	QueueList       []queueRow    `json:"queue_list,omitempty"` // For share groups, instead of OffsetList.
	OffsetsLeft     int           `json:"offsets_left"`         // Offsets omitted from the list by its limits.
}

func (v *view) group(p *parameters) (any, error) {
	out := groupDetail{MemberList: []groupMember{}, OffsetList: []groupOffset{}}
	id := escape.ParseID(p.text("id"))
	rows, escaped := v.groupRows(), escape.ID(id)
	if i := slices.IndexFunc(rows, func(row GroupRow) bool { return row.ID == escaped }); i >= 0 {
		rows = []GroupRow{rows[i]}
	} else if v.hasUnwatched() {
		rows = v.emptyRows([]string{id})
	} else {
		rows = nil
	}
	if len(rows) == 0 {
		return nil, refusef(http.StatusNotFound, "there is no group %q", id)
	}
	out.GroupRow = v.withoutHiddenTopics(p.caller, rows)[0]
	out.Denied = p.denied(acl.Group, id, acl.Read, acl.Delete)
	if out.Type == group.TypeStreams {
		obstacle := v.Kafka.Groups().StreamsObstacle(id)
		if slices.ContainsFunc(obstacle.Topics, func(topic string) bool { return !p.caller.sees(acl.Topic, topic) }) {
			obstacle.Detail = ""
		}
		out.Obstacle = obstacle.String()
	}
	room := listBytesMax
	for _, m := range v.Kafka.Groups().GroupMembers(id) {
		room -= sizeOf(&m)
		if len(out.MemberList) == listMax || room < 0 {
			out.MembersLeft++
			continue
		}
		member := memberOf(&m)
		member.Assigned = visible(p.caller, acl.Topic, member.Assigned, func(a *groupAssigned) string { return a.Topic })
		out.MemberList = append(out.MemberList, member)
	}

	if out.queues != nil {
		out.QueueList = out.queues[:min(len(out.queues), listMax)]
		out.OffsetsLeft = len(out.queues) - len(out.QueueList)
	} else {
		v.listOffsets(&out, v.visibleLags(p.caller, id))
	}
	v.addPartitionVerdicts(&out, p.caller)
	return out, nil
}

type topicPartition struct {
	topic     string
	partition int32
}

// listOffsets fills a group's lists of partitions. It takes the totals from them, because the cached row is older than lags.
func (v *view) listOffsets(g *groupDetail, lags []coordinator.GroupLag) {
	offsets := make([]groupOffset, 0, len(lags))
	hasCommit := make(map[topicPartition]bool, len(lags))
	for _, l := range lags {
		offsets = append(offsets, groupOffset{Topic: l.Topic, Partition: l.Partition, Offset: l.Offset, Lag: l.Records, End: l.End})
		hasCommit[topicPartition{l.Topic, l.Partition}] = true
	}
	// The row may be older than a first commit, and a partition must not be counted twice.
	uncommitted := slices.DeleteFunc(slices.Clone(g.uncommitted), func(u groupOffset) bool {
		return hasCommit[topicPartition{u.Topic, u.Partition}]
	})

	g.OffsetList = offsets[:min(len(offsets), listMax)]
	g.UncommittedList = uncommitted[:min(len(uncommitted), listMax)]
	g.OffsetsLeft = len(offsets) + len(uncommitted) - len(g.OffsetList) - len(g.UncommittedList)
	v.refreshEnds(g.OffsetList)

	g.Offsets = len(offsets)
	g.Uncommitted = len(uncommitted)
	g.Unknown -= g.neverRead.Unknown // The verdict adds those again.
	g.lag = 0
	for _, o := range slices.Concat(offsets, uncommitted) {
		g.lag += o.Lag
	}
	g.Lag = g.knownLag()
}

// refreshEnds takes the end offsets from the leaders. This node's own can be older than a commit, and a consumer that keeps up would
// seem to be past the end.
func (v *view) refreshEnds(offsets []groupOffset) {
	if len(offsets) == 0 || !v.Clustered() {
		return
	}
	topics := map[string]bool{}
	for _, o := range offsets {
		topics[o.Topic] = true
	}

	extents := v.extents(topics)
	for i := range offsets {
		o := &offsets[i]
		if e, known := extents[o.Topic][o.Partition]; known {
			o.End = e.End
			o.Lag = max(e.End-o.Offset, 0)
		}
	}
}

// sizeOf estimates the size of a member in the response, in bytes.
func sizeOf(m *group.Member) int {
	n := len(m.ID) + len(m.InstanceID) + len(m.ClientID) + len(m.Host) + len(m.Process)
	for _, t := range slices.Concat(m.Active, m.Standby) {
		n += (len(t.Subtopology) + 8) * len(t.Partitions)
	}
	for _, a := range m.Assigned {
		n += len(a.Topic) + 8*len(a.Partitions)
	}
	return n
}

func memberOf(m *group.Member) groupMember {
	row := groupMember{
		ID: escape.ID(m.ID), InstanceID: escape.ID(m.InstanceID), ClientID: escape.ID(m.ClientID),
		Host: m.Host, Assigned: []groupAssigned{},
	}
	for _, a := range m.Assigned {
		row.Assigned = append(row.Assigned, groupAssigned{escape.ID(a.Topic), a.Partitions})
	}
	row.ProcessID, row.Active, row.Standby = escape.ID(m.Process), taskNames(m.Active), taskNames(m.Standby)
	return row
}

func taskNames(list []group.Tasks) (names []string) {
	for _, tasks := range list {
		for _, p := range tasks.Partitions {
			names = append(names, fmt.Sprintf("%s_%d", escape.ID(tasks.Subtopology), p))
		}
	}
	return names
}

// sum adds two rates, which must be both known or both nil.
func sum(a, b *float64) *float64 {
	if a == nil {
		return nil
	}
	s := *a + *b
	return &s
}
