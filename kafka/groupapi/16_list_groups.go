package groupapi

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/kafka/group"
)

// ListGroups (16), versions 0 to 5: v4 filter by state (KIP-518), v5 types and a filter by them (KIP-848).

// ListGroups lists the groups by id. Clients merge the lists of all brokers, so those that do not coordinate list none.
func (s *Service) ListGroups(r *call.Request) {
	req := r.Body.(*kmsg.ListGroupsRequest)
	resp := req.ResponseKind().(*kmsg.ListGroupsResponse)
	list := func(listing *group.Listing) {
		if listing == nil {
			resp.ErrorCode = errcode.NotCoordinator
			r.Reply(resp)
			return
		}
		resp.Groups = listing.List(req.StatesFilter, req.TypesFilter)
		if rights := r.Session.Rights(); !rights.Allows(r.Operation, acl.Cluster, acl.ClusterName) {
			resp.Groups = slices.DeleteFunc(resp.Groups, func(g kmsg.ListGroupsResponseGroup) bool {
				return !rights.Allows(r.Operation, acl.Group, g.Group)
			})
		}
		r.Reply(resp)
	}
	if s.coordinator.List(list) {
		return
	}
	switch coordinator := s.node.ControllerID(); {
	case coordinator < 0:
		resp.ErrorCode = errcode.CoordinatorNotAvailable
	case coordinator != s.node.ID:
	case s.coordinator.Context().Err() != nil:
		resp.ErrorCode = errcode.NotCoordinator
	default:
		resp.ErrorCode = errcode.CoordinatorLoadInProgress
	}
	r.Reply(resp)
}
