package adminapi

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/meta"
	"millrace/meta/cluster"
)

// UnregisterBroker (64), version 0 (KIP-631). Unlike Kafka it refuses a broker that is running or has the last clean replica
// of a partition.

// UnregisterBroker also takes the node out of the Raft group. A repeated request finishes what an earlier one left undone.
func (s *Service) UnregisterBroker(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.UnregisterBrokerRequest)
	resp := req.ResponseKind().(*kmsg.UnregisterBrokerResponse)
	ctx, cancel := context.WithTimeout(r.Ctx, alterTimeout)
	defer cancel()
	outcomes, err := s.node.Controller.Operate(ctx, cluster.UnregisterBroker{NodeID: req.BrokerID})
	resp.ErrorCode, resp.ErrorMessage = onlyOutcome(outcomes, err)
	if err == nil && outcomes[0].Code == cluster.ErrUnknownBroker {
		resp.ErrorCode = errcode.BrokerIDNotRegistered
	} else if resp.ErrorCode != errcode.None {
		return resp
	}
	if s.node.Clustered() && slices.ContainsFunc(s.node.Raft.Members(), func(m meta.Member) bool { return m.NodeID == req.BrokerID }) {
		resp.ErrorCode, resp.ErrorMessage = failure(s.node.Raft.RemoveMember(ctx, req.BrokerID))
	}
	return resp
}
