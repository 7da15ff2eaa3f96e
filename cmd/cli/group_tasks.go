package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
	"millrace/kafka/groupapi"
)

// streamsMember holds the fields specific to a member of a streams group. Tasks are named as in Kafka Streams:
// SUBTOPOLOGY_PARTITION.
type streamsMember struct {
	Process string   `json:"process_id"`
	Active  []string `json:"active_tasks"`
	Standby []string `json:"standby_tasks"`
}

// viewStreamsGroup describes a streams group. A member's assignment is the partitions that its active tasks read.
func viewStreamsGroup(ctx context.Context, adm *remote.Session, name string) (groupView, error) {
	coordinator := adm.FindGroupCoordinators(ctx, name)[name] // the client does not route this request
	if coordinator.Err != nil {
		return groupView{}, coordinator.Err
	}
	req := &kmsg.StreamsGroupDescribeRequest{Groups: []string{name}}
	req.UnknownTags.Set(groupapi.StreamsStatusTag, nil)
	resp, err := req.RequestWith(ctx, adm.Raw.Broker(int(coordinator.NodeID)))
	if err != nil || len(resp.Groups) != 1 {
		return groupView{}, undescribed(ctx, adm, kmsg.StreamsGroupDescribe, err)
	}
	g := &resp.Groups[0]
	if err := kerr.ErrorForCode(g.ErrorCode); err != nil {
		return groupView{}, err
	}
	sources, topics := sourcesOf(g.Topology)
	details, err := adm.ListTopics(ctx, topics...)
	if err != nil {
		return groupView{}, err
	}
	v := groupView{Group: escape.ID(name), Type: typeStreams, State: g.State, Assignor: base.Deref(g.AssignorName), Epoch: &g.Epoch,
		Coordinator: coordinator.NodeID, Members: []groupMember{}}
	v.Obstacle, _ = groupapi.StreamsStatus(&g.UnknownTags)
	for _, m := range g.Members {
		member := groupMember{
			ID: escape.ID(m.MemberID), InstanceID: escape.ID(base.Deref(m.InstanceID)), ClientID: escape.ID(m.ClientID),
			Host: m.ClientHost, Epoch: &m.MemberEpoch, Assigned: []topicPartition{},
			Streams: &streamsMember{escape.ID(m.ProcessID), taskNames(m.Assignment.ActiveTasks), taskNames(m.Assignment.StandbyTasks)},
		}
		for _, tasks := range m.Assignment.ActiveTasks {
			for _, topic := range sources[tasks.SubtopologyID] {
				for _, p := range tasks.Partitions {
					// A subtopology has one task per partition of its largest source topic, so smaller topics lack some.
					if _, exists := details[topic].Partitions[p]; exists {
						member.Assigned = append(member.Assigned, topicPartition{topic, p})
					}
				}
			}
		}
		sortPartitions(member.Assigned)
		v.Members = append(v.Members, member)
	}
	return v, nil
}

// sourcesOf returns the topics that each subtopology reads, and all of them.
func sourcesOf(topology *kmsg.StreamsGroupDescribeResponseGroupTopology) (sources map[string][]string, all []string) {
	sources = map[string][]string{}
	if topology == nil {
		return sources, nil
	}
	for _, sub := range topology.Subtopologies {
		topics := slices.Clone(sub.SourceTopics)
		for _, t := range sub.RepartitionSourceTopics {
			topics = append(topics, t.Topic)
		}
		sources[sub.SubtopologyID], all = topics, append(all, topics...)
	}
	return sources, all
}

func taskNames(list []kmsg.TaskIDs) []string {
	names := []string{}
	for _, tasks := range list {
		for _, p := range tasks.Partitions {
			names = append(names, fmt.Sprintf("%s_%d", escape.ID(tasks.SubtopologyID), p))
		}
	}
	return names
}

// cells returns the columns PROCESS, ACTIVE and STANDBY. m may be nil.
func (m *streamsMember) cells() (process, active, standby string) {
	if m == nil {
		m = &streamsMember{}
	}
	return base.Dash(m.Process), base.Dash(strings.Join(m.Active, ",")), base.Dash(strings.Join(m.Standby, ","))
}
