package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ACLRule is one ACL. With empty or Any fields it acts as a filter.
type ACLRule struct {
	Principal  string                      `json:"principal"`
	Permission kmsg.ACLPermissionType      `json:"permission"`
	Operation  kmsg.ACLOperation           `json:"operation"`
	Resource   kmsg.ACLResourceType        `json:"resource"`
	Pattern    kmsg.ACLResourcePatternType `json:"pattern"`
	Name       string                      `json:"name"`
	Host       string                      `json:"host"`
}

// LacksOperation reports whether the rule names no operation.
func (r ACLRule) LacksOperation() bool { return r.Operation == kmsg.ACLOperationUnknown }

// CreateACLs creates rules, and returns those that the broker has accepted.
func CreateACLs(ctx context.Context, s *Session, rules []ACLRule) (created []ACLRule, _ error) {
	req := kmsg.NewPtrCreateACLsRequest()
	for i := range rules {
		r := &rules[i]
		r.Host = cmp.Or(r.Host, "*")
		req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{Principal: r.Principal, PermissionType: r.Permission,
			Operation: r.Operation, ResourceType: r.Resource, ResourcePatternType: r.Pattern, ResourceName: r.Name, Host: r.Host})
	}
	resp, err := req.RequestWith(ctx, s)
	if err != nil {
		return nil, err
	}
	if len(resp.Results) != len(rules) {
		return nil, fmt.Errorf("the broker answered for %d of %d rules; see `millrace acl list`", len(resp.Results), len(rules))
	}
	for i, r := range resp.Results {
		if r.ErrorCode == 0 {
			created = append(created, rules[i])
		} else if err == nil {
			err = fmt.Errorf("%s on %s: %w", rules[i].Operation, rules[i].Name, Refusal(r.ErrorCode, r.ErrorMessage))
		}
	}
	return created, err
}

// DescribeACLs returns the rules that match any of the filters.
func DescribeACLs(ctx context.Context, s *Session, filters []ACLRule) (rules []ACLRule, _ error) {
	for _, f := range filters {
		if f.Pattern == kmsg.ACLResourcePatternTypeLiteral {
			f.Pattern = kmsg.ACLResourcePatternTypeMatch
		}
		req := &kmsg.DescribeACLsRequest{
			Principal: nilIfEmpty(f.Principal), PermissionType: f.Permission, Operation: f.Operation, Host: nilIfEmpty(f.Host),
			ResourceType: f.Resource, ResourcePatternType: f.Pattern, ResourceName: nilIfEmpty(f.Name),
		}
		resp, err := req.RequestWith(ctx, s)
		if err == nil {
			err = Refusal(resp.ErrorCode, resp.ErrorMessage)
		}
		if err != nil {
			return nil, err
		}
		for _, on := range resp.Resources {
			for _, r := range on.ACLs {
				rules = append(rules, ACLRule{
					r.Principal, r.PermissionType, r.Operation, on.ResourceType, on.ResourcePatternType, on.ResourceName, r.Host,
				})
			}
		}
	}
	return rules, nil
}

// DeleteACLs deletes and returns the rules that match any of the filters.
func DeleteACLs(ctx context.Context, s *Session, filters []ACLRule) (deleted []ACLRule, _ error) {
	req := kmsg.NewPtrDeleteACLsRequest()
	for _, f := range filters {
		req.Filters = append(req.Filters, kmsg.DeleteACLsRequestFilter{
			Principal: nilIfEmpty(f.Principal), PermissionType: f.Permission, Operation: f.Operation, Host: nilIfEmpty(f.Host),
			ResourceType: f.Resource, ResourcePatternType: f.Pattern, ResourceName: nilIfEmpty(f.Name),
		})
	}
	resp, err := req.RequestWith(ctx, s)
	if err != nil {
		return nil, err
	}
	for _, result := range resp.Results {
		err = cmp.Or(err, Refusal(result.ErrorCode, result.ErrorMessage))
		for _, r := range result.MatchingACLs {
			err = cmp.Or(err, Refusal(r.ErrorCode, r.ErrorMessage))
			if r.ErrorCode == 0 {
				deleted = append(deleted, ACLRule{
					r.Principal, r.PermissionType, r.Operation, r.ResourceType, r.ResourcePatternType, r.ResourceName, r.Host,
				})
			}
		}
	}
	if err == nil && len(deleted) == 0 {
		err = errors.New("no rule matches: write the name as `millrace acl list` shows it, and add --deny for deny rules")
	}
	return deleted, err
}

func nilIfEmpty(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}
