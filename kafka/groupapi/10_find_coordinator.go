package groupapi

import (
	"fmt"

	"millrace/access/acl"
	"millrace/kafka/call"
	"millrace/kafka/errcode"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// FindCoordinator (10), versions 0 to 6: v1 types of keys, v4 several keys (KIP-699), v6 share groups (KIP-932).
// Share keys are refused as an unknown type: only Kafka's brokers send them, and millrace has no separate share coordinator.

const (
	coordinatorOfGroup       = 0
	coordinatorOfTransaction = 1
)

// FindCoordinator returns the Raft leader for every group and transactional ID. During an election, the dispatcher has already
// waited briefly for a leader.
func (s *Service) FindCoordinator(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.FindCoordinatorRequest)
	resp := req.ResponseKind().(*kmsg.FindCoordinatorResponse)
	kind := int8(coordinatorOfGroup)
	if r.Version >= 1 {
		kind = req.CoordinatorType
	}
	answer := kmsg.NewFindCoordinatorResponseCoordinator()
	answer.NodeID, answer.Port = -1, -1
	switch kind {
	case coordinatorOfGroup, coordinatorOfTransaction:
		answer.ErrorCode = errcode.CoordinatorNotAvailable
		coordinator := s.node.ControllerID()
		for _, e := range s.node.Endpoints(s.node.Image(), r.Listener) {
			if e.Node == coordinator {
				answer.ErrorCode, answer.NodeID, answer.Host, answer.Port = errcode.None, e.Node, e.Host, e.Port
			}
		}
	default:
		answer.ErrorCode = errcode.InvalidRequest
		answer.ErrorMessage = call.TextOrNull(fmt.Sprintf("coordinator type %d is not known", kind))
	}
	answerFor := func(key string) kmsg.FindCoordinatorResponseCoordinator {
		if kind == coordinatorOfGroup && !r.May(acl.Group, key) {
			return kmsg.FindCoordinatorResponseCoordinator{ErrorCode: errcode.GroupAuthorizationFailed, NodeID: -1, Port: -1}
		}
		if kind == coordinatorOfTransaction && !r.May(acl.TransactionalID, key) {
			return kmsg.FindCoordinatorResponseCoordinator{ErrorCode: errcode.TransactionalIDAuthorizationFailed, NodeID: -1, Port: -1}
		}
		return answer
	}
	if r.Version < 4 {
		answer = answerFor(req.CoordinatorKey)
		resp.ErrorCode, resp.ErrorMessage = answer.ErrorCode, answer.ErrorMessage
		resp.NodeID, resp.Host, resp.Port = answer.NodeID, answer.Host, answer.Port
		return resp
	}
	resp.Coordinators = make([]kmsg.FindCoordinatorResponseCoordinator, len(req.CoordinatorKeys))
	for i, key := range req.CoordinatorKeys {
		resp.Coordinators[i] = answerFor(key)
		resp.Coordinators[i].Key = key
	}
	return resp
}
