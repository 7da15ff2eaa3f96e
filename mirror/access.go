package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/meta/cluster"
	"millrace/node/auth"
)

// namesShownMax limits how many names a message lists.
const namesShownMax = 20

func someOf(names []string) string {
	if len(names) > namesShownMax {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:namesShownMax], ", "), len(names)-namesShownMax)
	}
	return strings.Join(names, ", ")
}

// syncAccess copies ACLs and quotas. The notes describe anything that is not copied.
func (s *Service) syncAccess(ctx context.Context, src *source) (notes []TopicNote, _ error) {
	note := func(format string, values ...any) {
		notes = append(notes, TopicNote{Text: fmt.Sprintf(format, values...)})
	}
	rules, aclErr := src.acls(ctx)
	image := s.node.Image() // Read after the rules, since a fence is recorded before it is set.
	for _, r := range rules {
		t := image.TopicByName([]byte(r.Name))
		if r == fenceRule(r.Name) && t != nil && t.Following() && !image.Mirror.Fences[r.Name].ACL {
			notes = append(notes, unknownFenceNote(r.Name, "by an ACL that denies WRITE to all, which is copied like any other"))
		}
	}
	command := cluster.SyncMirrorAccess{ClusterID: src.ClusterID, KeepACLs: aclErr != nil || !s.node.Config.Access.Authorizer}
	if !command.KeepACLs {
		command.ACLs = slices.DeleteFunc(rules, func(r acl.Rule) bool { return image.Mirror.Fences[r.Name].ACL && r == fenceRule(r.Name) })
	} else if len(rules) > 0 {
		note("the source has %d ACLs, which are not copied because this cluster has no authorizer", len(rules))
	}
	var quotaErr error
	command.Quotas, quotaErr = src.quotas(ctx)
	command.KeepQuotas = quotaErr != nil
	if errors.Is(quotaErr, kerr.ClusterAuthorizationFailed) {
		note("quotas are not copied: that needs DESCRIBE_CONFIGS on the source's cluster")
		quotaErr = nil
	}
	if missing := src.missingUsers(ctx, image); len(missing) > 0 {
		note("passwords cannot be read from the source, so add these users with `millrace user create`: %s", someOf(missing))
	}
	s.noteSourceAccess(command)
	changes, refusal := image.ChangedBy(command)
	if refusal.Failed() {
		note("an ACL or quota is not copied: %s", refusal.Message)
	}
	var err error
	if changes {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		_, err = s.node.Controller.OperateMirror(ctx, command)
		if err == nil {
			s.auditAccess(image, command)
			s.o.Logger.Info("ACLs and quotas copied from the source", "acls", len(command.ACLs), "quota_entities", len(command.Quotas))
		}
	}
	return notes, errors.Join(aclErr, quotaErr, err)
}

// noteSourceAccess remembers what the source has. What was copied stands in for a part that could not be read.
func (s *Service) noteSourceAccess(c cluster.SyncMirrorAccess) {
	if m := s.node.Image().Mirror; m != nil && c.KeepACLs {
		c.ACLs = m.CopiedAccess().ACLs
	}
	if m := s.node.Image().Mirror; m != nil && c.KeepQuotas {
		c.Quotas = m.CopiedAccess().Quotas
	}
	s.sourceAccess.Store(&c)
}

// answerSourceAccess also counts what was copied, since another controller may have had later rounds.
func (s *Service) answerSourceAccess(_ context.Context, a cluster.Access) (cluster.Access, error) {
	source, m := s.sourceAccess.Load(), s.node.Image().Mirror
	if source == nil || m == nil || source.ClusterID != m.ClusterID {
		return cluster.Access{}, errors.New("this node has not read the source yet")
	}
	seen, copied := a.Within(source), a.Within(m.CopiedAccess())
	return cluster.Access{Rules: append(seen.Rules, copied.Rules...), Quotas: append(seen.Quotas, copied.Quotas...)}, nil
}

func (s *Service) auditAccess(before *cluster.Image, c cluster.SyncMirrorAccess) {
	by := s.node.Access.Trusted("Mirror:"+c.ClusterID, auth.Origin{})
	added, removed, entities := before.AccessChanges(c)
	for _, rule := range added {
		by.AuditChange("CreateACLs", rule.Resource, rule.Name, rule.String())
	}
	for _, rule := range removed {
		by.AuditChange("DeleteACLs", rule.Resource, rule.Name, rule.String())
	}
	for _, e := range entities {
		by.AuditChange("AlterClientQuotas", acl.Cluster, acl.ClusterName, e.Name())
	}
}

// acls returns the source's ACLs, or none if the source has no authorizer.
func (s *source) acls(ctx context.Context) (rules []acl.Rule, _ error) {
	response, err := ask[*kmsg.DescribeACLsResponse](ctx, s, &kmsg.DescribeACLsRequest{ResourceType: acl.Any, ResourcePatternType: acl.Any,
		Operation: acl.Any, PermissionType: acl.Any})
	if err != nil || response.ErrorCode == kerr.SecurityDisabled.Code {
		return nil, err
	}
	if response.ErrorCode != 0 {
		return nil, fmt.Errorf("DescribeAcls at the source, which needs DESCRIBE on the cluster: %w", codeError(response.ErrorCode, nil))
	}
	for _, r := range response.Resources {
		for _, a := range r.ACLs {
			rules = append(rules, acl.Rule{
				Principal:  a.Principal,
				Host:       a.Host,
				Name:       r.ResourceName,
				Resource:   acl.Resource(r.ResourceType),
				Pattern:    acl.Pattern(r.ResourcePatternType),
				Operation:  acl.Operation(a.Operation),
				Permission: acl.Permission(a.PermissionType),
			})
		}
	}
	return rules, nil
}

func (s *source) quotas(ctx context.Context) (map[cluster.QuotaEntity]cluster.Quotas, error) {
	response, err := ask[*kmsg.DescribeClientQuotasResponse](ctx, s, kmsg.NewPtrDescribeClientQuotasRequest())
	if err != nil {
		return nil, err
	}
	if response.ErrorCode != 0 {
		return nil, fmt.Errorf("DescribeClientQuotas at the source: %w", codeError(response.ErrorCode, nil))
	}
	table := map[cluster.QuotaEntity]cluster.Quotas{}
	for _, entry := range response.Entries {
		var entity cluster.QuotaEntity
		var quotas cluster.Quotas
		for kind := range entity {
			for _, part := range entry.Entity {
				if part.Type == cluster.QuotaPartName(kind) && part.Name == nil {
					entity[kind].Match = cluster.QuotaDefault
				} else if part.Type == cluster.QuotaPartName(kind) {
					entity[kind] = cluster.QuotaPart{Match: cluster.QuotaNamed, Name: *part.Name}
				}
			}
		}
		for key := range quotas {
			for _, v := range entry.Values {
				if v.Key == cluster.QuotaKey(key).String() {
					quotas[key] = v.Value
				}
			}
		}
		table[entity] = quotas
	}
	return table, nil
}

// missingUsers lists the source's SCRAM users that this cluster lacks. It returns nil if the source does not list its users.
func (s *source) missingUsers(ctx context.Context, image *cluster.Image) (names []string) {
	response, err := ask[*kmsg.DescribeUserSCRAMCredentialsResponse](ctx, s, kmsg.NewPtrDescribeUserSCRAMCredentialsRequest())
	if err != nil {
		return nil
	}
	for _, user := range response.Results {
		if user.ErrorCode == 0 && image.User(user.User) == nil {
			names = append(names, user.User)
		}
	}
	slices.Sort(names)
	return names
}
