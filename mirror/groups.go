package mirror

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine/model"
	"millrace/kafka/group"
	"millrace/kafka/group/consumer"
	"millrace/meta/cluster"
)

// groupsPerRequest limits the groups in one OffsetFetch request.
const groupsPerRequest = 500

// sourceGroups holds the source's groups and their committed offsets in some mirror topics.
type sourceGroups struct {
	listed  []kmsg.ListGroupsResponseGroup
	offsets map[string][]group.CommitOffset // by group, sorted, with this cluster's topic ids
}

// readGroups reads the source's groups and their offsets. On error it still returns whatever it could read. If stable is set,
// offsets that are pending in an open transaction are an error.
func readGroups(ctx context.Context, src *source, topics []*cluster.Topic, stable bool) (g sourceGroups, failure error) {
	g.offsets = map[string][]group.CommitOffset{}
	list, err := ask[*kmsg.ListGroupsResponse](ctx, src, kmsg.NewPtrListGroupsRequest())
	if err != nil {
		return g, err
	}
	if list.ErrorCode != 0 {
		return g, fmt.Errorf("ListGroups at the source: %w", codeError(list.ErrorCode, nil))
	}
	byName, byID := map[string]*cluster.Topic{}, map[model.TopicID]*cluster.Topic{}
	for _, t := range topics {
		byName[t.Name], byID[t.Mirror.SourceID] = t, t
	}
	g.listed = slices.DeleteFunc(list.Groups, func(l kmsg.ListGroupsResponseGroup) bool { return l.ProtocolType == "share" })
	for some := range slices.Chunk(g.listed, groupsPerRequest) {
		request := kmsg.NewPtrOffsetFetchRequest()
		request.RequireStable = stable
		for _, l := range some {
			request.Groups = append(request.Groups, kmsg.OffsetFetchRequestGroup{Group: l.Group, MemberEpoch: -1})
		}
		response, err := ask[*kmsg.OffsetFetchResponse](ctx, src, request)
		if err != nil {
			failure = err
			continue
		}
		for _, fetched := range response.Groups {
			if err := g.take(fetched, byName, byID); err != nil {
				failure = fmt.Errorf("offsets of group %q at the source: %w", fetched.Group, err)
			}
		}
	}
	return g, failure
}

func (g sourceGroups) take(
	fetched kmsg.OffsetFetchResponseGroup, byName map[string]*cluster.Topic, byID map[model.TopicID]*cluster.Topic,
) error {
	if fetched.ErrorCode != 0 && fetched.ErrorCode != kerr.GroupIDNotFound.Code {
		return codeError(fetched.ErrorCode, nil)
	}
	var offsets []group.CommitOffset
	for _, t := range fetched.Topics {
		local := cmp.Or(byID[t.TopicID], byName[t.Topic])
		for _, p := range t.Partitions {
			switch {
			case local == nil || local.Partition(p.Partition) == nil:
			case p.ErrorCode != 0:
				return codeError(p.ErrorCode, nil)
			case p.Offset >= 0:
				offsets = append(offsets, group.CommitOffset{Topic: local.ID, Name: local.Name, Partition: p.Partition, Offset: p.Offset,
					Metadata: *cmp.Or(p.Metadata, new(string))})
			}
		}
	}
	slices.SortFunc(offsets, func(a, b group.CommitOffset) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Partition, b.Partition))
	})
	if len(offsets) > 0 {
		g.offsets[fetched.Group] = offsets
	}
	return nil
}

// subscriptions returns the subscribed topics of each group that has members. If they cannot be determined, as during a
// rebalance or under another protocol, it uses the topics of the group's committed offsets instead.
func (g sourceGroups) subscriptions(ctx context.Context, src *source) (map[string][]string, error) {
	live := map[string][]string{}
	classic, modern := kmsg.NewPtrDescribeGroupsRequest(), kmsg.NewPtrConsumerGroupDescribeRequest()
	for _, l := range g.listed {
		if l.GroupState == "Empty" || l.GroupState == "Dead" {
			continue
		}
		live[l.Group] = nil
		if l.GroupType == "consumer" {
			modern.Groups = append(modern.Groups, l.Group)
		} else if l.ProtocolType == "consumer" {
			classic.Groups = append(classic.Groups, l.Group)
		}
	}
	if err := cmp.Or(describeClassic(ctx, src, classic, live), describeModern(ctx, src, modern, live)); err != nil {
		return nil, err
	}
	for id, topics := range live {
		for _, o := range g.offsets[id] {
			if len(topics) == 0 {
				live[id] = append(live[id], o.Name)
			}
		}
	}
	return live, nil
}

func describeClassic(ctx context.Context, src *source, request *kmsg.DescribeGroupsRequest, topics map[string][]string) error {
	if len(request.Groups) == 0 {
		return nil
	}
	response, err := ask[*kmsg.DescribeGroupsResponse](ctx, src, request)
	if err != nil {
		return err
	}
	for _, g := range response.Groups {
		for _, m := range g.Members {
			if subscribed, ok := consumer.SubscribedTopics(m.ProtocolMetadata); ok {
				topics[g.Group] = append(topics[g.Group], subscribed...)
			}
		}
	}
	return nil
}

func describeModern(ctx context.Context, src *source, request *kmsg.ConsumerGroupDescribeRequest, topics map[string][]string) error {
	if len(request.Groups) == 0 {
		return nil
	}
	response, err := ask[*kmsg.ConsumerGroupDescribeResponse](ctx, src, request)
	if err != nil {
		return err
	}
	for _, g := range response.Groups {
		for _, m := range g.Members {
			topics[g.Group] = append(topics[g.Group], m.SubscribedTopics...)
			for _, t := range slices.Concat(m.Assignment.TopicPartitions, m.TargetAssignment.TopicPartitions) {
				topics[g.Group] = append(topics[g.Group], t.Topic)
			}
		}
	}
	return nil
}

// ownOffsets returns a note for each group that has committed a different offset here than on the source, and therefore keeps
// its own. behind describes the first group whose consumers would read records twice.
func (s *Service) ownOffsets(g sourceGroups) (notes []TopicNote, behind error) {
	for _, id := range slices.Sorted(maps.Keys(g.offsets)) {
		noted := false
		for _, o := range g.offsets[id] {
			own, has := s.o.Groups.GroupStore().Offset(id, o.Topic, o.Partition)
			if !has || own.Mirrored() || own.Offset == o.Offset {
				continue
			}
			text := fmt.Sprintf("group %q has committed offset %d of partition %d here, so the source's %d is not copied; "+
				"`millrace group delete-offsets` here gives it the source's", id, own.Offset, o.Partition, o.Offset)
			if !noted {
				notes, noted = append(notes, TopicNote{o.Name, text}), true
			}
			if behind == nil && own.Offset < o.Offset {
				behind = fmt.Errorf("topic %s would be read twice: %s", o.Name, text)
			}
		}
	}
	return notes, behind
}

// copyOffsets commits the source's offsets here, capped at the local high watermark. A consumer that started above it after a
// forced promotion would skip new records.
func (s *Service) copyOffsets(ctx context.Context, g sourceGroups, leaders survey) error {
	return s.inGroups(ctx, slices.Collect(maps.Keys(g.offsets)), func(c *group.Coordinator, now group.Now, id string, done func(error)) {
		var offsets []group.CommitOffset
		for _, o := range g.offsets[id] {
			if p, ok := leaders.partitions[model.ShardID{Topic: o.Topic, Partition: o.Partition}]; ok {
				o.Offset = min(o.Offset, p.HighWatermark)
				offsets = append(offsets, o)
			}
		}
		c.MirrorOffsets(now, id, offsets, done)
	})
}

// inGroups applies change to each group in the coordinator, which runs on this node, and waits until all changes are durable.
func (s *Service) inGroups(
	ctx context.Context, ids []string, change func(c *group.Coordinator, now group.Now, id string, done func(error)),
) (failure error) {
	results := make(chan error, len(ids))
	for _, id := range ids {
		done := func(err error) {
			if err != nil {
				err = fmt.Errorf("store the offsets of group %q: %w", id, err)
			}
			results <- err
		}
		if !s.o.Groups.Run(func(c *group.Coordinator, now group.Now) { change(c, now, id, done) }) {
			done(kerr.NotCoordinator)
		}
	}
	for range ids {
		select {
		case err := <-results:
			failure = cmp.Or(failure, err)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return failure
}
