package adminapi

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
)

// DescribeAcls (29), versions 0 to 3 (KIP-140; v1 pattern types, KIP-290).

// DescribeACLs lists the matching rules by resource. Without an authorizer no rule is in force, and the list is empty.
func (s *Service) DescribeACLs(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.DescribeACLsRequest)
	resp := req.ResponseKind().(*kmsg.DescribeACLsResponse)
	filter := acl.Filter{
		Principal: req.Principal, Host: req.Host, Name: req.ResourceName,
		Resource: acl.Resource(req.ResourceType), Pattern: acl.Pattern(req.ResourcePatternType),
		Operation: acl.Operation(req.Operation), Permission: acl.Permission(req.PermissionType),
	}
	if err := filter.Check(); err != nil {
		resp.ErrorCode, resp.ErrorMessage = errcode.InvalidRequest, call.TextOrNull(err.Error())
		return resp
	}
	if !s.node.Config.Access.Authorizer {
		return resp
	}
	rules, places := s.node.Image().ACLs(), map[acl.Rule]int{}
	if !r.Reserve(len(rules)) {
		return nil
	}
	for _, rule := range rules {
		if !filter.Matches(rule) {
			continue
		}
		resource := acl.Rule{Resource: rule.Resource, Name: rule.Name, Pattern: rule.Pattern}
		if _, listed := places[resource]; !listed {
			places[resource] = len(resp.Resources)
			resp.Resources = append(resp.Resources, kmsg.DescribeACLsResponseResource{ResourceType: kmsg.ACLResourceType(rule.Resource),
				ResourceName: rule.Name, ResourcePatternType: kmsg.ACLResourcePatternType(rule.Pattern)})
		}
		out := &resp.Resources[places[resource]]
		out.ACLs = append(out.ACLs, kmsg.DescribeACLsResponseResourceACL{Principal: rule.Principal, Host: rule.Host,
			Operation: kmsg.ACLOperation(rule.Operation), PermissionType: kmsg.ACLPermissionType(rule.Permission)})
	}
	return resp
}
