package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
)

func groupCommand(a *base.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "group",
		Short: "List, describe, reset and delete groups",
		Long: `List, describe, reset and delete classic, consumer, share and streams groups. Control characters and invalid UTF-8 in an id
are printed as escapes such as \x1b, and these commands accept a group id in that form.`,
		Args: base.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			return base.Usagef("name a subcommand: list, describe, reset-offsets, delete or delete-offsets")
		},
	}
	cmd.AddCommand(
		groupListCommand(a), groupDescribeCommand(a), groupResetCommand(a), groupDeleteCommand(a), groupDeleteOffsetsCommand(a),
	)
	return cmd
}

// oneGroup validates the arguments of a command that takes one group.
func oneGroup(cmd *cobra.Command, args []string) error {
	switch {
	case len(args) == 0 || args[0] == "":
		return base.Usagef("name a group: %s GROUP", cmd.CommandPath())
	case len(args) > 1:
		return base.Usagef("%s takes one group, not %q as well", cmd.CommandPath(), args[1])
	}
	return nil
}

// someGroups validates the arguments of a command that takes one or more groups.
func someGroups(cmd *cobra.Command, args []string) error {
	if len(args) == 0 || slices.Contains(args, "") {
		return base.Usagef("name a group: %s GROUP...", cmd.CommandPath())
	}
	return nil
}

// explainGroup adds the group's name and, for known errors, a remedy to a broker's error.
func explainGroup(group string, err error) error {
	group = escape.Label(group)
	hint := ""
	switch {
	case err == nil:
		return nil
	case errors.Is(err, kerr.GroupIDNotFound):
		hint = "there is no such group; see `millrace group list`"
	case errors.Is(err, kerr.NonEmptyGroup):
		hint = fmt.Sprintf("it has members; stop them (`millrace group describe --members %s` shows them) and try again", group)
	case errors.Is(err, kerr.GroupSubscribedToTopic):
		hint = "its members are subscribed to the topic; stop them and try again"
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		hint = "there is no such topic or partition; see `millrace topic list`"
	case errors.Is(err, kerr.CoordinatorNotAvailable), errors.Is(err, kerr.NotCoordinator), errors.Is(err, kerr.CoordinatorLoadInProgress):
		hint = "the group's coordinator is not ready; try again"
	case errors.Is(err, kerr.GroupMaxSizeReached):
		hint = "the group has too many members, or millrace.groups.bytes.max is used up; the coordinator's log says which"
	case errors.Is(err, kerr.UnsupportedVersion):
		hint = "the broker does not support this"
	}
	if hint == "" {
		return fmt.Errorf("group %s: %w", group, err)
	}
	return &remote.HintedError{Text: fmt.Sprintf("group %s: %s; %s", group, base.Brief(err), hint), Err: err}
}

// Types of groups, as brokers list them.
const (
	typeShare   = "share"
	typeStreams = "streams"
)

// groupMember is one member, of any kind.
type groupMember struct {
	ID         string           `json:"member_id"`
	InstanceID string           `json:"instance_id,omitempty"`
	ClientID   string           `json:"client_id"`
	Host       string           `json:"host"`
	Epoch      *int32           `json:"epoch,omitempty"`
	Assigned   []topicPartition `json:"assigned"`
	Streams    *streamsMember   `json:"streams,omitempty"`
}

type topicPartition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
}

// groupView is one group, of any kind.
type groupView struct {
	Group       string        `json:"group"`
	Type        string        `json:"type"`
	State       string        `json:"state"`
	Obstacle    string        `json:"status,omitempty"` // why a streams group is NotReady
	Assignor    string        `json:"assignor"`
	Epoch       *int32        `json:"epoch,omitempty"`
	Coordinator int32         `json:"coordinator"`
	Members     []groupMember `json:"members"`
}

// viewGroup describes a group of any kind. It tries each kind's API in turn, since each finds only groups of its own kind.
func viewGroup(ctx context.Context, adm *remote.Session, name string) (groupView, error) {
	v, err := viewConsumerGroup(ctx, adm, name)
	if !errors.Is(err, kerr.GroupIDNotFound) {
		return v, err
	}
	v, err = viewShareGroup(ctx, adm, name)
	if errors.Is(err, kerr.GroupIDNotFound) {
		v, err = viewStreamsGroup(ctx, adm, name)
	}
	return v, explainGroup(name, err)
}

// undescribed returns the error for a describe request that found no group: GROUP_ID_NOT_FOUND if the request succeeded or the
// broker lacks that API, and otherwise err.
func undescribed(ctx context.Context, s *remote.Session, key kmsg.Key, err error) error {
	resp, failed := (&kmsg.ApiVersionsRequest{ClientSoftwareName: remote.ClientID, ClientSoftwareVersion: "1", NodeID: -1}).RequestWith(ctx,
		s)
	if err == nil || failed == nil && !kversion.FromApiVersionsResponse(resp).HasKey(key.Int16()) {
		return kerr.GroupIDNotFound
	}
	return err
}

// viewConsumerGroup describes a group as a KIP-848 consumer group or, failing that, as a classic group.
func viewConsumerGroup(ctx context.Context, adm *remote.Session, name string) (groupView, error) {
	// A broker without KIP-848 refuses the request. One that has the group as a classic group answers GROUP_ID_NOT_FOUND.
	if modern, err := adm.DescribeConsumerGroups(ctx, name); err == nil {
		g := modern[name]
		switch {
		case g.Err == nil && g.Group == name:
			return modernView(g), nil
		case g.Err != nil && !errors.Is(g.Err, kerr.GroupIDNotFound):
			return groupView{}, explainGroup(name, g.Err)
		}
	}
	classic, err := adm.DescribeGroups(ctx, name)
	if err != nil {
		return groupView{}, explainGroup(name, err)
	}
	g, ok := classic[name]
	switch {
	case !ok:
		return groupView{}, fmt.Errorf("group %s: the broker did not answer for it", escape.Label(name))
	case g.Err != nil:
		return groupView{}, explainGroup(name, g.Err)
	case g.State == "Dead": // Older brokers report an unknown group as Dead.
		return groupView{}, explainGroup(name, kerr.GroupIDNotFound)
	}
	v := groupView{
		Group: escape.ID(name), Type: "classic", State: g.State, Assignor: escape.ID(g.Protocol),
		Coordinator: g.Coordinator.NodeID, Members: []groupMember{},
	}
	for _, m := range g.Members {
		member := groupMember{ID: escape.ID(m.MemberID), InstanceID: escape.ID(base.Deref(m.InstanceID)), ClientID: escape.ID(m.ClientID),
			Host: m.ClientHost, Assigned: []topicPartition{}}
		if assigned, ok := m.Assigned.AsConsumer(); ok {
			for _, t := range assigned.Topics {
				for _, p := range t.Partitions {
					member.Assigned = append(member.Assigned, topicPartition{escape.ID(t.Topic), p})
				}
			}
		}
		sortPartitions(member.Assigned)
		v.Members = append(v.Members, member)
	}
	return v, nil
}

func modernView(g kadm.DescribedConsumerGroup) groupView {
	v := groupView{
		Group: escape.ID(g.Group), Type: "consumer", State: g.State, Assignor: g.AssignorName, Epoch: &g.Epoch,
		Coordinator: g.Coordinator.NodeID, Members: []groupMember{},
	}
	for _, m := range g.Members {
		v.Members = append(v.Members, groupMember{
			ID: escape.ID(m.MemberID), InstanceID: escape.ID(base.Deref(m.InstanceID)), ClientID: escape.ID(m.ClientID),
			Host: m.ClientHost, Epoch: &m.MemberEpoch, Assigned: partitionsOf(m.Assignment),
		})
	}
	return v
}

func partitionsOf(set kadm.TopicsSet) []topicPartition {
	list := []topicPartition{}
	for topic, partitions := range set {
		for p := range partitions {
			list = append(list, topicPartition{topic, p})
		}
	}
	sortPartitions(list)
	return list
}

func sortPartitions(list []topicPartition) { slices.SortFunc(list, comparePartitions) }

func comparePartitions(a, b topicPartition) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}
