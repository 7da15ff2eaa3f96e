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
			return deref(b.Rack)
		}
	}
	return ""
}

func (s *session) view(ctx context.Context) (*clusterView, error) {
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
			v.topics = append(v.topics, deref(t.Topic))
			for _, in := range t.Partitions {
				p := partitionView{topicPartition: topicPartition{deref(t.Topic), in.Partition}, Leader: in.LeaderID,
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
			return v, cmp.Or(refusal(cluster.ErrorCode, cluster.ErrorMessage), refusal(moving.ErrorCode, moving.ErrorMessage))
		}
		req.Cursor = &kmsg.DescribeTopicPartitionsRequestCursor{Topic: page.NextCursor.Topic, Partition: page.NextCursor.Partition}
	}
}

// clusterReport asks for one of DescribeCluster's reports by node. It is empty if the broker does not know the tag.
func clusterReport[T any](ctx context.Context, s *session, tag uint32) (report map[int32]T, _ error) {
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
func (s *session) currentView(ctx context.Context) (*clusterView, error) {
	for began := time.Now(); ; {
		if v, err := s.view(ctx); err != nil || v.controller >= 0 {
			return v, err
		}
		if time.Since(began) > s.timeout/2 || !sleep.For(ctx, 100*time.Millisecond) {
			return nil, errNoQuorum
		}
	}
}

type raftMember = kmsg.DescribeQuorumResponseTopicPartitionReplicaState

type quorumView struct {
	kmsg.DescribeQuorumResponseTopicPartition
	peers map[int32]string
}

func memberIDs(members []raftMember) []int32 {
	ids := []int32{}
	for _, m := range members {
		ids = append(ids, m.ReplicaID)
	}
	return ids
}

func quorumRequest() *kmsg.DescribeQuorumRequest {
	topic := kmsg.DescribeQuorumRequestTopic{Topic: node.ReservedTopic, Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)}
	return &kmsg.DescribeQuorumRequest{Topics: []kmsg.DescribeQuorumRequestTopic{topic}}
}

func (s *session) quorum(ctx context.Context) (*quorumView, error) {
	resp, err := quorumRequest().RequestWith(ctx, s)
	if err != nil {
		return nil, err
	}
	return parseQuorum(resp)
}

// secondOpinionWait is how long silent brokers can delay secondOpinion.
const secondOpinionWait = 2 * time.Second

// secondOpinion is for a session whose broker knows no controller, which may be that broker's own fault. It returns a broker
// that knows one and its view, or a nil view.
func (s *session) secondOpinion(ctx context.Context, first *quorumView) (from int32, second *quorumView) {
	ctx, cancel := context.WithTimeout(ctx, secondOpinionWait)
	defer cancel()
	requests := map[int32]kmsg.Request{}
	for _, id := range memberIDs(first.CurrentVoters) {
		requests[id] = quorumRequest()
	}
	requestEach(ctx, s, requests, func(id int32, resp kmsg.Response, err error) {
		if err != nil || second != nil {
			return
		}
		if q, err := parseQuorum(resp.(*kmsg.DescribeQuorumResponse)); err == nil && q.LeaderID >= 0 {
			from, second = id, q
		}
	})
	return from, second
}

func parseQuorum(resp *kmsg.DescribeQuorumResponse) (*quorumView, error) {
	if len(resp.Topics) == 0 || len(resp.Topics[0].Partitions) == 0 {
		return nil, fmt.Errorf("the broker does not describe its quorum: %v", refusal(resp.ErrorCode, resp.ErrorMessage))
	}
	q := &quorumView{resp.Topics[0].Partitions[0], map[int32]string{}}
	for _, n := range resp.Nodes {
		for _, l := range n.Listeners {
			q.peers[n.NodeID] = hostPort(l.Host, int32(l.Port))
		}
	}
	return q, refusal(q.ErrorCode, q.ErrorMessage)
}

// resourcesMax is the number of resources per config request. It keeps requests well below a broker's limits.
const resourcesMax = 2000

// eachConfig visits the named configs of many topics or brokers. Topics deleted meanwhile are skipped.
func (s *session) eachConfig(ctx context.Context, kind kmsg.ConfigResourceType, owners, names []string,
	visit func(owner string, c kmsg.DescribeConfigsResponseResourceConfig)) error {
	for chunk := range slices.Chunk(owners, resourcesMax) {
		var req kmsg.DescribeConfigsRequest
		for _, owner := range chunk {
			resource := kmsg.DescribeConfigsRequestResource{ResourceType: kind, ResourceName: owner, ConfigNames: names}
			req.Resources = append(req.Resources, resource)
		}
		resp, err := req.RequestWith(ctx, s)
		if err != nil {
			return err
		}
		for _, r := range resp.Resources {
			if err := refusal(r.ErrorCode, r.ErrorMessage); err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
				return fmt.Errorf("configs of %s: %w", r.ResourceName, err)
			}
			for _, c := range r.Configs {
				visit(r.ResourceName, c)
			}
		}
	}
	return nil
}
