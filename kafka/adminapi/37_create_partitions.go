package adminapi

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/meta/cluster"
)

// CreatePartitions (37), versions 0 to 3 (KIP-195).

// CreatePartitions answers each topic once.
func (s *Service) CreatePartitions(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.CreatePartitionsRequest)
	resp := req.ResponseKind().(*kmsg.CreatePartitionsResponse)
	counts := make(map[string]int, len(req.Topics))
	for i := range req.Topics {
		counts[req.Topics[i].Topic]++
	}
	image := s.node.Image()
	var command cluster.CreatePartitions
	var at []int
	for i := range req.Topics {
		in := &req.Topics[i]
		n := counts[in.Topic]
		if n == 0 {
			continue // answered already
		}
		counts[in.Topic] = 0
		out := kmsg.NewCreatePartitionsResponseTopic()
		out.Topic = in.Topic
		if !r.May(acl.Topic, in.Topic) {
			code, message := r.Denial(acl.Topic)
			out.ErrorCode, out.ErrorMessage = code, &message
		} else if n > 1 {
			out.ErrorCode, out.ErrorMessage = errcode.InvalidRequest, call.TextOrNull("topic appears in the request more than once")
		} else {
			command.Topics = append(command.Topics, newPartitions(in))
			at = append(at, len(resp.Topics))
		}
		resp.Topics = append(resp.Topics, out)
	}
	command.Topics, at = mayMutate(r, 3, command.Topics, at, func() []int { return addedPartitions(image, command) }, func(place int) {
		out := &resp.Topics[place]
		out.ErrorCode, out.ErrorMessage = errcode.ThrottlingQuotaExceeded, call.TextOrNull(overMutations)
	})
	if len(at) == 0 {
		return resp
	}
	ctx, cancel := r.Deadline(req.TimeoutMillis)
	defer cancel()
	outcomes, err := s.node.CreatePartitions(ctx, command, req.ValidateOnly)
	for i, index := range at {
		out := &resp.Topics[index]
		out.ErrorCode, out.ErrorMessage = outcomeAt(outcomes, i, err)
	}
	return resp
}

// addedPartitions counts the partitions that each topic of a command would get.
func addedPartitions(image *cluster.Image, command cluster.CreatePartitions) []int {
	counts := make([]int, len(command.Topics))
	for i, outcome := range image.CheckCreatePartitions(command) {
		if n := &command.Topics[i]; !outcome.Failed() {
			counts[i] = int(n.Count) - len(image.TopicByName([]byte(n.Topic)).Partitions)
		}
	}
	return counts
}

func newPartitions(in *kmsg.CreatePartitionsRequestTopic) cluster.NewPartitions {
	n := cluster.NewPartitions{Topic: in.Topic, Count: in.Count}
	if in.Assignment != nil {
		n.Assignments = make([][]int32, len(in.Assignment))
		for i := range in.Assignment {
			n.Assignments[i] = in.Assignment[i].Replicas
		}
	}
	return n
}
