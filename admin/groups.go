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
)

// GroupRow is a group in /api/groups. Rates are nil until they are known.
type GroupRow struct {
	ID       string   `json:"id"`
	Type     string   `json:"type"`
	State    string   `json:"state"`
	Members  int      `json:"members"`
	Offsets  int      `json:"offsets"` // Committed offsets in partitions whose end is known.
	Lag      int64    `json:"lag"`     // In records, summed over those and the uncommitted partitions.
	ReadRate *float64 `json:"records_committed_per_second"`
	LagRate  *float64 `json:"lag_growth_per_second"` // From commit to commit; negative while the group catches up.

	Uncommitted int `json:"uncommitted"` // Assigned partitions without a committed offset.

	trend       trend
	uncommitted []groupOffset
	queues      []queueRow // Set for share groups.
}

func (v *view) groupRows() []GroupRow {
	return v.groupBoard.look(func(before []GroupRow, since float64) []GroupRow {
		old := make(map[string]*GroupRow, len(before))
		for i := range before {
			old[before[i].ID] = &before[i]
		}
		summaries, _ := v.Kafka.Groups().GroupSummaries()
		queues, uncommitted := v.queuesOf(summaries), v.uncommitted()
		rows := make([]GroupRow, 0, len(summaries))
		for _, s := range summaries {
			row := GroupRow{ID: escape.ID(s.ID), Type: s.Type, State: s.State, Members: s.Members, queues: queues[s.ID]}
			var committed int64
			if row.queues != nil {
				row.Offsets, row.Lag, committed = sumQueues(row.queues)
			} else {
				row.Offsets, row.Lag, committed = v.Kafka.Groups().GroupLagSum(s.ID)
			}
			row.addUncommitted(uncommitted[s.ID])
			for _, u := range row.uncommitted {
				committed += u.Offset
			}
			now := position{partitions: row.Offsets + row.Uncommitted, committed: committed, lag: row.Lag}
			if o := old[row.ID]; o != nil {
				row.trend = o.trend.next(now, since, s.Members > 0)
			} else {
				row.trend = newTrend(now)
			}
			row.ReadRate, row.LagRate = row.trend.readRate, row.trend.lagRate
			rows = append(rows, row)
		}
		return rows
	})
}

func (g *GroupRow) addUncommitted(partitions []groupOffset) {
	g.uncommitted, g.Uncommitted = partitions, len(partitions)
	for _, u := range partitions {
		g.Lag += u.Lag
	}
}

func groupID(g *GroupRow) string { return escape.ParseID(g.ID) }

// withoutHiddenTopics recounts the groups that have offsets in topics which the caller may not describe. Their rates are unknown.
func (v *view) withoutHiddenTopics(c caller, rows []GroupRow) []GroupRow {
	if !c.session.Restricted() {
		return rows
	}
	hidden := map[model.TopicID]bool{}
	for t := range v.Image().Topics {
		hidden[t.ID] = !c.sees(acl.Topic, t.Name)
	}
	for i := range rows {
		g := &rows[i]
		uncommitted := visible(c, acl.Topic, g.uncommitted, func(u *groupOffset) string { return u.Topic })
		affected := len(uncommitted) < len(g.uncommitted)
		if seen := visible(c, acl.Topic, g.queues, func(q *queueRow) string { return q.Topic }); len(seen) < len(g.queues) {
			g.Offsets, g.Lag, _ = sumQueues(seen)
			g.queues, g.ReadRate, g.LagRate = seen, nil, nil
		}
		v.Kafka.Groups().GroupStore().EachOffset(groupID(g), func(topic model.TopicID, _ int32, _ int64) {
			affected = affected || hidden[topic]
		})
		if affected {
			lags := v.visibleLags(c, groupID(g))
			g.Offsets, g.Lag, g.ReadRate, g.LagRate = len(lags), 0, nil, nil
			for _, l := range lags {
				g.Lag += l.Records
			}
			g.addUncommitted(uncommitted)
		}
	}
	return rows
}

func (v *view) visibleLags(c caller, id string) []coordinator.GroupLag {
	return visible(c, acl.Topic, v.Kafka.Groups().GroupLagsOf(id), func(l *coordinator.GroupLag) string { return l.Topic })
}

func (v *view) groups(p *parameters) (any, error) {
	order := p.choice("sort", "id", "lag", "rate")
	rows := v.withoutHiddenTopics(p.caller, visible(p.caller, acl.Group, v.groupRows(), groupID))
	return listed(p, rows, func(g *GroupRow) string { return g.ID }, func(a, b *GroupRow) int {
		switch order {
		case "lag":
			return cmp.Compare(b.Lag, a.Lag)
		case "rate":
			return byRate(a.ReadRate, b.ReadRate)
		}
		return strings.Compare(a.ID, b.ID)
	}), nil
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
}

type groupDetail struct {
	GroupRow
	Denied          []string      `json:"denied,omitempty"`
	Status          string        `json:"status,omitempty"` // why a streams group is NotReady
	MemberList      []groupMember `json:"member_list"`
	MembersLeft     int           `json:"members_left"` // Members omitted from the list by its limits.
	OffsetList      []groupOffset `json:"offset_list"`
	UncommittedList []groupOffset `json:"uncommitted_list,omitempty"`
	QueueList       []queueRow    `json:"queue_list,omitempty"` // For share groups, instead of OffsetList.
	OffsetsLeft     int           `json:"offsets_left"`         // Offsets omitted from the list by its limits.
}

func (v *view) group(p *parameters) (any, error) {
	out := groupDetail{MemberList: []groupMember{}, OffsetList: []groupOffset{}}
	id, found := escape.ParseID(p.text("id")), false
	escaped := escape.ID(id)
	for _, row := range v.groupRows() {
		if row.ID == escaped {
			out.GroupRow, found = v.withoutHiddenTopics(p.caller, []GroupRow{row})[0], true
		}
	}
	if !found {
		return nil, refusef(http.StatusNotFound, "there is no group %q", id)
	}
	out.Denied = p.denied(acl.Group, id, acl.Read, acl.Delete)
	if out.Type == group.TypeStreams {
		obstacle := v.Kafka.Groups().StreamsObstacle(id)
		if slices.ContainsFunc(obstacle.Topics, func(topic string) bool { return !p.caller.sees(acl.Topic, topic) }) {
			obstacle.Detail = ""
		}
		out.Status = obstacle.String()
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
	out.QueueList = out.queues[:min(len(out.queues), listMax)]
	out.OffsetsLeft = len(out.queues) - len(out.QueueList)
	out.UncommittedList = out.uncommitted[:min(len(out.uncommitted), listMax)]
	out.OffsetsLeft += len(out.uncommitted) - len(out.UncommittedList)
	for _, l := range v.visibleLags(p.caller, id) {
		// The row may be older than a first commit, and a partition must not be listed twice.
		same := func(u groupOffset) bool { return u.Partition == l.Partition && u.Topic == l.Topic }
		if i := slices.IndexFunc(out.UncommittedList, same); i >= 0 {
			out.UncommittedList = slices.Concat(out.UncommittedList[:i], out.UncommittedList[i+1:])
		}
		if len(out.OffsetList) == listMax {
			out.OffsetsLeft++
			continue
		}
		out.OffsetList = append(out.OffsetList, groupOffset{l.Topic, l.Partition, l.Offset, l.Records})
	}
	return out, nil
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

// ClientRow is a client id in /api/clients. Rates are nil until they are known.
type ClientRow struct {
	ID           string   `json:"id"`
	Address      string   `json:"address"`
	Connections  int      `json:"connections"`
	Requests     int64    `json:"requests"`
	Produced     int64    `json:"produced_bytes"`
	Fetched      int64    `json:"fetched_bytes"`
	RequestRate  *float64 `json:"requests_per_second"`
	ProducedRate *float64 `json:"produced_bytes_per_second"`
	FetchedRate  *float64 `json:"fetched_bytes_per_second"`
}

func (v *view) clients(p *parameters) (any, error) {
	rows := v.clientBoard.look(func(before []ClientRow, since float64) []ClientRow {
		old := make(map[string]*ClientRow, len(before))
		for i := range before {
			old[before[i].ID] = &before[i]
		}
		var rows []ClientRow
		for _, c := range v.Clients.List() {
			row := ClientRow{
				ID: escape.ID(c.ID), Address: c.Address, Connections: c.Connections,
				Requests: c.Requests, Produced: c.ProducedBytes, Fetched: c.FetchedBytes,
			}
			if o := old[row.ID]; o != nil {
				row.RequestRate, row.ProducedRate, row.FetchedRate =
					rate(row.Requests, o.Requests, since), rate(row.Produced, o.Produced, since), rate(row.Fetched, o.Fetched, since)
			}
			rows = append(rows, row)
		}
		return rows
	})
	order := p.choice("sort", "id", "rate", "requests")
	return listed(p, rows, func(c *ClientRow) string { return c.ID }, func(a, b *ClientRow) int {
		switch order {
		case "rate":
			return byRate(sum(a.ProducedRate, a.FetchedRate), sum(b.ProducedRate, b.FetchedRate))
		case "requests":
			return byRate(a.RequestRate, b.RequestRate)
		}
		return strings.Compare(a.ID, b.ID)
	}), nil
}

// sum adds two rates, which must be both known or both nil.
func sum(a, b *float64) *float64 {
	if a == nil {
		return nil
	}
	s := *a + *b
	return &s
}
