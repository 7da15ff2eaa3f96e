package admin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/engine/model"
)

type configRow struct {
	Name    string  `json:"name"`
	Value   *string `json:"value"`
	Source  string  `json:"source"`  // As Kafka's tools name it.
	Setting string  `json:"setting"` // The name of the setting that supplies the value.
}

// topicConfigs lists a topic's effective configs, as DescribeConfigs does. Those that were set explicitly come first.
func (v *view) topicConfigs(p *parameters) (any, error) {
	t, err := v.topicNamed(p.text("name"))
	if err != nil {
		return nil, err
	}
	response, err := v.Kafka.DoAs(p.ctx, v.Access.Internal(), &kmsg.DescribeConfigsRequest{IncludeSynonyms: true,
		Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: t.Name}}})
	described, ok := response.(*kmsg.DescribeConfigsResponse)
	if !ok {
		return nil, fmt.Errorf("the broker did not answer: %v", err)
	}
	resource := described.Resources[0]
	slices.SortFunc(resource.Configs, func(a, b kmsg.DescribeConfigsResponseResourceConfig) int {
		return cmp.Or(cmp.Compare(a.Source, b.Source), strings.Compare(a.Name, b.Name))
	})
	rows := []configRow{}
	for _, c := range resource.Configs {
		row := configRow{c.Name, c.Value, c.Source.String(), c.Name}
		if len(c.ConfigSynonyms) > 0 {
			row.Setting = c.ConfigSynonyms[0].Name
		}
		rows = append(rows, row)
	}
	return List[configRow]{len(rows), len(rows), rows}, refusalOf(resource.ErrorCode, resource.ErrorMessage)
}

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
	for _, g := range groups {
		var in GroupRow
		if g.queues != nil {
			in.setSum(sumQueues(slices.DeleteFunc(slices.Clone(g.queues), func(q queueRow) bool { return q.Topic != t.Name })))
		} else {
			in.setSum(lags.Sum(groupID(&g), func(topic model.TopicID) bool { return topic == t.ID }))
		}
		offsets := in.Offsets + in.Unknown
		in.addUncommitted(slices.DeleteFunc(slices.Clone(g.assigned), func(u groupOffset) bool { return u.Topic != t.Name }))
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
