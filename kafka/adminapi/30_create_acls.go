package adminapi

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/meta/cluster"
	"millrace/meta/config"
)

// CreateAcls (30), versions 0 to 3 (KIP-140; v1 pattern types, KIP-290).

const noAuthorizer = "ACLs are not enforced: start the broker with authorizer.class.name=" + config.StandardAuthorizer

// CreateACLs adds the valid rules of a request atomically.
func (s *Service) CreateACLs(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.CreateACLsRequest)
	resp := req.ResponseKind().(*kmsg.CreateACLsResponse)
	resp.Results = make([]kmsg.CreateACLsResponseResult, len(req.Creations))
	var command cluster.AlterACLs
	var proposed []*kmsg.CreateACLsResponseResult
	for i, in := range req.Creations {
		rule := acl.Rule{
			Principal: in.Principal, Host: in.Host, Name: in.ResourceName,
			Resource: acl.Resource(in.ResourceType), Pattern: acl.Pattern(in.ResourcePatternType),
			Operation: acl.Operation(in.Operation), Permission: acl.Permission(in.PermissionType),
		}
		out := &resp.Results[i]
		out.ErrorCode, out.ErrorMessage = s.aclRefusal(rule.Check())
		if out.ErrorCode == errcode.None {
			command.Rules, proposed = append(command.Rules, rule), append(proposed, out)
		}
	}
	outcomes, err := s.alterACLs(r, command)
	for i, out := range proposed {
		out.ErrorCode, out.ErrorMessage = outcomeAt(outcomes, i, err)
	}
	return resp
}

// aclRefusal returns the error for a rule or filter, given the result of its validation. Without an authorizer, all are
// refused.
func (s *Service) aclRefusal(invalid error) (code int16, message *string) {
	switch {
	case !s.node.Config.Access.Authorizer:
		return errcode.SecurityDisabled, call.TextOrNull(noAuthorizer)
	case invalid != nil:
		return errcode.InvalidRequest, call.TextOrNull(invalid.Error())
	}
	return errcode.None, nil
}

func (s *Service) alterACLs(r *call.Request, command cluster.AlterACLs) ([]cluster.Outcome, error) {
	if len(command.Rules) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(r.Ctx, alterTimeout)
	defer cancel()
	outcomes, err := s.node.Controller.AlterACLs(ctx, command)
	for i, rule := range command.Rules {
		code, _ := outcomeAt(outcomes, i, err)
		r.Audit(code, rule.Resource, rule.Name, rule.String())
	}
	return outcomes, err
}
