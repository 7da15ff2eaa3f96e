package adminapi

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/meta/cluster"
)

// A mirror copies all ACLs and quotas of its source in every round. So their removal here is refused: it would not last.

const (
	mirroredRule = "the mirror would copy this rule from the source again: delete it there, add a DENY rule here, " +
		"or first end the mirror with `millrace mirror promote --all`"
	mirroredQuota = "the mirror would copy this quota from the source again: delete it there, set another value here, " +
		"or first end the mirror with `millrace mirror promote --all`"
)

// keepMirroredACLs refuses the matches that the mirror would bring back, and returns the other rules. These are in the order of
// the matches.
func (s *Service) keepMirroredACLs(r *call.Request, rules []acl.Rule, results []kmsg.DeleteACLsResponseResult) (others []acl.Rule) {
	mirrored := map[acl.Rule]bool{}
	for _, rule := range s.node.Mirrored(r.Ctx, cluster.Access{Rules: rules}).Rules {
		mirrored[rule] = true
	}
	for filter := range results {
		result := &results[filter]
		for i := range result.MatchingACLs {
			if match, rule := &result.MatchingACLs[i], rules[0]; mirrored[rule] {
				match.ErrorCode, match.ErrorMessage = errcode.PolicyViolation, call.TextOrNull(mirroredRule)
				result.ErrorCode, result.ErrorMessage = match.ErrorCode, match.ErrorMessage // librdkafka reports only this one.
			} else {
				others = append(others, rule)
			}
			rules = rules[1:]
		}
	}
	return others
}

// removesMirroredQuota reports whether a change removes a quota that the mirror would bring back.
func (s *Service) removesMirroredQuota(ctx context.Context, c cluster.QuotaChange) bool {
	var removed cluster.Access
	for _, set := range slices.DeleteFunc(slices.Clone(c.Set), func(set cluster.QuotaSetting) bool { return set.Value != 0 }) {
		removed.Quotas = append(removed.Quotas, cluster.QuotaOf{Entity: c.Entity, Key: set.Key})
	}
	return len(s.node.Mirrored(ctx, removed).Quotas) > 0
}
