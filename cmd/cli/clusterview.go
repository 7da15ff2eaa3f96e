package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/sleep"
	"millrace/kafka/adminapi"
	"millrace/node"
)

// clusterView holds the brokers and replica assignments of a cluster, as one of its brokers reports them.
type clusterView struct {
	id          string
	controller  int32
	brokers     []kmsg.DescribeClusterResponseBroker // Includes fenced brokers.
	unprotected map[int32]string                     // By node: the security that others enforce and it does not.
	maintenance map[int32]node.Maintenance
	topics      []string
	internal    []string // The topics for which isInternal holds.
	partitions  []partitionView
}

type partitionView struct {
	topicPartition
	Leader   int32   `json:"leader"`
	Replicas []int32 `json:"replicas"`
	ISR      []int32 `json:"isr"`
	ELR      []int32 `json:"elr,omitempty"`
	Adding   []int32 `json:"adding,omitempty"`
	Removing []int32 `json:"removing,omitempty"`
	Throttle int64   `json:"throttle,omitempty"` // the reassignment's own, in bytes per second

	lastKnownELR []int32
}

func (p partitionView) moving() bool { return len(p.Adding)+len(p.Removing) > 0 }

// origin and target return the replicas before and after any reassignment in progress.
func (p partitionView) origin() []int32 { return except(p.Replicas, p.Adding...) }
func (p partitionView) target() []int32 { return except(p.Replicas, p.Removing...) }

func (tp topicPartition) label() string { return fmt.Sprintf("%s-%d", tp.Topic, tp.Partition) }

func except(list []int32, ids ...int32) []int32 {
	return slices.DeleteFunc(append([]int32{}, list...), func(id int32) bool { return slices.Contains(ids, id) })
}

func (v *clusterView) registered(id int32) bool {
	return slices.ContainsFunc(v.brokers, func(b kmsg.DescribeClusterResponseBroker) bool { return b.NodeID == id })
}

func (v *clusterView) up(id int32) bool {
	return slices.ContainsFunc(v.brokers, func(b kmsg.DescribeClusterResponseBroker) bool { return b.NodeID == id && !b.IsFenced })
}

func (v *clusterView) rack(id int32) string {
	for _, b := range v.brokers {
		if b.NodeID == id {
			return base.Deref(b.Rack)
		}
	}
	return ""
}

func readView(ctx context.Context, s *remote.Session) (*clusterView, error) {
	describe := &kmsg.DescribeClusterRequest{EndpointType: 1, IncludeFencedBrokers: true}
	describe.UnknownTags.Set(adminapi.TagMaintenance, nil)
	cluster, err := describe.RequestWith(ctx, s)
	if err != nil {
		return nil, err
	}
	// Read the reassignments first. One that finished between reading the partitions and reading the reassignments would look
	// like a higher replication factor.
	moving, err := kmsg.NewPtrListPartitionReassignmentsRequest().RequestWith(ctx, s)
	if err != nil {
		return nil, err
	}
	moves := map[topicPartition]kmsg.ListPartitionReassignmentsResponseTopicPartition{}
	for _, t := range moving.Topics {
		for _, p := range t.Partitions {
			moves[topicPartition{t.Topic, p.Partition}] = p
		}
	}
	v := &clusterView{id: cluster.ClusterID, controller: cluster.ControllerID, brokers: cluster.Brokers}
	cluster.UnknownTags.Each(func(tag uint32, text []byte) {
		switch tag { // Another implementation may use these tags for something else.
		case adminapi.TagUnprotected:
			_ = json.Unmarshal(text, &v.unprotected)
		case adminapi.TagMaintenance:
			_ = json.Unmarshal(text, &v.maintenance)
		}
	})
	for req := kmsg.NewPtrDescribeTopicPartitionsRequest(); ; {
		page, err := req.RequestWith(ctx, s)
		if err != nil {
			return nil, err
		}
		for _, t := range page.Topics {
			v.topics = append(v.topics, base.Deref(t.Topic))
			if isInternal(base.Deref(t.Topic), t.TopicID) {
				v.internal = append(v.internal, *t.Topic)
			}
			for _, in := range t.Partitions {
				p := partitionView{topicPartition: topicPartition{base.Deref(t.Topic), in.Partition}, Leader: in.LeaderID,
					Replicas: in.Replicas, ISR: except(in.ISR), ELR: in.EligibleLeaderReplicas, lastKnownELR: in.LastKnownELR}
				if m, ok := moves[p.topicPartition]; ok {
					p.Replicas, p.Adding, p.Removing = m.Replicas, m.AddingReplicas, m.RemovingReplicas
					p.Throttle = adminapi.MoveRate(&m.UnknownTags)
				}
				v.partitions = append(v.partitions, p)
			}
		}
		if page.NextCursor == nil {
			v.topics = slices.Compact(v.topics)
			return v, cmp.Or(remote.Refusal(cluster.ErrorCode, cluster.ErrorMessage), remote.Refusal(moving.ErrorCode, moving.ErrorMessage))
		}
		req.Cursor = &kmsg.DescribeTopicPartitionsRequestCursor{Topic: page.NextCursor.Topic, Partition: page.NextCursor.Partition}
	}
}

// clusterReport asks for one of DescribeCluster's reports by node. It is empty if the broker does not know the tag.
func clusterReport[T any](ctx context.Context, s *remote.Session, tag uint32) (report map[int32]T, _ error) {
	req := &kmsg.DescribeClusterRequest{EndpointType: 1}
	req.UnknownTags.Set(tag, nil)
	resp, err := req.RequestWith(ctx, s)
	if err != nil {
		return nil, err
	}

	resp.UnknownTags.Each(func(found uint32, text []byte) {
		if found == tag {
			_ = json.Unmarshal(text, &report) // Another implementation may use this tag for something else.
		}
	})
	return report, nil
}

// currentView is like view, but waits for a controller to be elected. Commands that change the cluster use it.
func currentView(ctx context.Context, s *remote.Session) (*clusterView, error) {
	for began := time.Now(); ; {
		if v, err := readView(ctx, s); err != nil || v.controller >= 0 {
			return v, err
		}
		if time.Since(began) > s.Timeout/2 || !sleep.For(ctx, 100*time.Millisecond) {
			return nil, remote.ErrNoQuorum
		}
	}
}

// resourcesMax is the number of resources per config request. It keeps requests well below a broker's limits.
const resourcesMax = 2000

// eachConfig visits the named configs of many topics or brokers. Topics deleted meanwhile are skipped. If some owners are
// refused, it visits the others, and returns the first refusal.
func eachConfig(ctx context.Context, s kmsg.Requestor, kind kmsg.ConfigResourceType, owners, names []string,
	visit func(owner string, c kmsg.DescribeConfigsResponseResourceConfig)) error {
	var refusal error
	for chunk := range slices.Chunk(owners, resourcesMax) {
		req := kmsg.DescribeConfigsRequest{IncludeSynonyms: true}
		for _, owner := range chunk {
			resource := kmsg.DescribeConfigsRequestResource{ResourceType: kind, ResourceName: owner, ConfigNames: names}
			req.Resources = append(req.Resources, resource)
		}
		resp, err := req.RequestWith(ctx, s)
		if err != nil {
			return err
		}
		for _, r := range resp.Resources {
			err := remote.Refusal(r.ErrorCode, r.ErrorMessage)
			if refusal == nil && err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
				refusal = fmt.Errorf("configs of %s: %w", r.ResourceName, err)
			}
			for _, c := range r.Configs {
				visit(r.ResourceName, c)
			}
		}
	}
	return refusal
}
