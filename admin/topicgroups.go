package admin

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"millrace/access/acl"
	"millrace/engine/model"
	"millrace/kafka/group/progress"
)

// readerRow is a group's progress in one topic.
type readerRow struct {
	ID      string `json:"id"`
	State   string `json:"state"`
	Members int    `json:"members"`
	Offsets int    `json:"offsets"`
	Lag     *int64 `json:"lag"`

	Uncommitted int `json:"uncommitted,omitempty"`
	Unknown     int `json:"unknown,omitempty"`

	lag int64
}

// topicGroups lists the groups that have committed offsets, start offsets or assigned partitions in a topic, highest lag first.
func (v *view) topicGroups(p *parameters) (any, error) {
	t, err := v.topicNamed(p.text("name"))
	if err != nil {
		return nil, err
	}
	var rows []readerRow
	groups, lags := visible(p.caller, acl.Group, v.groupRows(), groupID), v.Kafka.Groups().Lags()
	extents := sync.OnceValue(func() map[int32]extent { return v.extents(map[string]bool{t.Name: true})[t.Name] })
	for _, g := range groups {
		var in GroupRow
		if g.queues != nil {
			in.setSum(sumQueues(slices.DeleteFunc(slices.Clone(g.queues), func(q queueRow) bool { return q.Topic != t.Name })))
		} else {
			in.setSum(lags.Sum(groupID(&g), func(topic model.TopicID) bool { return topic == t.ID }))
		}
		offsets := in.Offsets + in.Unknown
		if g.neverRead != (progress.Uncommitted{}) && offsets > 0 {
			in.addUncommitted(v.withoutOffset(groupID(&g), t, extents()))
		} else {
			in.addUncommitted(slices.DeleteFunc(slices.Clone(g.assigned), func(u groupOffset) bool { return u.Topic != t.Name }))
		}
		if offsets+len(in.assigned) > 0 {
			rows = append(rows, readerRow{ID: g.ID, State: g.State, Members: g.Members, Offsets: offsets, Lag: in.Lag, lag: in.lag,
				Uncommitted: in.Uncommitted, Unknown: in.Unknown})
		}
	}
	_, unranked, _ := v.unwatched(p.caller, groups, p.text("filter"), 0)
	return groupList[readerRow]{listed(p, rows, func(r *readerRow) string { return r.ID }, func(a, b *readerRow) int {
		return cmp.Or(cmp.Compare(b.lag, a.lag), strings.Compare(a.ID, b.ID))
	}), unranked}, nil
}
