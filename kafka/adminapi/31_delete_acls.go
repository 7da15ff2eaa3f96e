package adminapi

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/meta/cluster"
	"millrace/perf"
)

// DeleteAcls (31), versions 0 to 3 (KIP-140; v1 pattern types, KIP-290).

// aclComparisonsMax limits the work of one request, which is the number of filters times the number of rules.
const aclComparisonsMax = 200_000_000

// DeleteACLs removes the rules that the filters match, in one step.
func (s *Service) DeleteACLs(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.DeleteACLsRequest)
	resp := req.ResponseKind().(*kmsg.DeleteACLsResponse)
	resp.Results = make([]kmsg.DeleteACLsResponseResult, len(req.Filters))
	rules, err := s.currentACLs(r.Ctx)
	command := cluster.AlterACLs{Remove: true}
	for i, in := range req.Filters {
		filter := acl.Filter{
			Principal: in.Principal, Host: in.Host, Name: in.ResourceName,
			Resource: acl.Resource(in.ResourceType), Pattern: acl.Pattern(in.ResourcePatternType),
			Operation: acl.Operation(in.Operation), Permission: acl.Permission(in.PermissionType),
		}
		out, invalid := &resp.Results[i], filter.Check()
		if i*len(rules) > aclComparisonsMax || len(command.Rules) > cluster.ACLsMax {
			invalid = errors.New("too many filters or matches: send this filter in another request")
		}
		out.ErrorCode, out.ErrorMessage = s.aclRefusal(invalid)
		if out.ErrorCode != errcode.None {
			continue
		}
		for n, rule := range rules {
			perf.GiveWayAt(n)
			if filter.Matches(rule) {
				command.Rules = append(command.Rules, rule)
				out.MatchingACLs = append(out.MatchingACLs, kmsg.DeleteACLsResponseResultMatchingACL{
					Principal:           rule.Principal,
					Host:                rule.Host,
					ResourceName:        rule.Name,
					ResourceType:        kmsg.ACLResourceType(rule.Resource),
					ResourcePatternType: kmsg.ACLResourcePatternType(rule.Pattern),
					Operation:           kmsg.ACLOperation(rule.Operation),
					PermissionType:      kmsg.ACLPermissionType(rule.Permission),
				})
			}
		}
	}
	if err == nil {
		command.Rules = s.keepMirroredACLs(r, command.Rules, resp.Results)
		_, err = s.alterACLs(r, command) // Stored rules are valid, so there are no per-rule errors.
	}
	for i := range resp.Results {
		if out := &resp.Results[i]; err != nil && out.ErrorCode == errcode.None {
			out.ErrorCode, out.ErrorMessage = failure(err)
			out.MatchingACLs = nil
		}
	}
	return resp
}

// currentACLs returns the rules after a Raft barrier. With a stale list, a revocation could miss a rule and still report
// success.
func (s *Service) currentACLs(ctx context.Context) ([]acl.Rule, error) {
	if s.node.Clustered() {
		ctx, cancel := context.WithTimeout(ctx, alterTimeout)
		defer cancel()
		if err := s.node.Raft.Barrier(ctx); err != nil {
			return nil, err
		}
	}
	return s.node.Image().ACLs(), nil
}
