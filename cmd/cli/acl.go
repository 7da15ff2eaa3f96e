package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/internal/escape"
	"millrace/meta/cluster"
)

func (a *App) aclCommand() *cobra.Command {
	cmd := parentCommand("acl", "Create, list and delete access rules (ACLs)",
		a.aclCreateCommand("allow", "Allow operations", kmsg.ACLPermissionTypeAllow),
		a.aclCreateCommand("deny", "Deny operations, whatever other rules allow", kmsg.ACLPermissionTypeDeny),
		a.aclListCommand(), a.aclDeleteCommand())
	cmd.Example = `  millrace acl allow --user anna --producer --consumer --topic 'orders*' --group billing
  millrace acl allow --user '*' --publish 'devices/%u/#' --subscribe 'commands/%u/#'
  millrace acl deny --user '*' --operation delete --topic orders
  millrace acl delete --user anna --group billing`
	return cmd
}

func (a *App) aclCreateCommand(verb, short string, permission kmsg.ACLPermissionType) *cobra.Command {
	var f aclFlags
	cmd := &cobra.Command{Use: verb, Short: short, Args: noArgs, RunE: func(cmd *cobra.Command, _ []string) error {
		incomplete := !f.hasOperations() && slices.ContainsFunc(f.resources(), aclRule.lacksOperation)
		if len(f.users) == 0 || len(f.resources()) == 0 || incomplete {
			return usagef("a rule needs --user, a resource (--topic, --group, --transactional-id, --mqtt, --cluster), " +
				"and --operation, --producer or --consumer; or --user and --publish or --subscribe")
		}
		for _, name := range f.topics {
			if err := checkTopicPattern(name); err != nil {
				return err
			}
		}
		return a.runACL(cmd.Context(), &f, permission, func(ctx context.Context, s *session, rules []aclRule) ([]aclRule, error) {
			created, err := createACLs(ctx, s, rules)
			var users []string
			for _, r := range created {
				if user, ok := strings.CutPrefix(r.Principal, "User:"); ok {
					users = append(users, user)
				}
			}
			a.warnOfUnknownUsers(ctx, s, users...)
			return created, err
		})
	}}
	f.add(cmd)
	return cmd
}

// checkTopicPattern refuses a --topic that can match nothing, since such a DENY would fail silently.
func checkTopicPattern(pattern string) error {
	example := pattern
	if prefix, ok := strings.CutSuffix(pattern, "*"); ok {
		example = prefix + "x"
	}
	switch {
	case strings.HasPrefix(pattern, mqttRulePrefix), cluster.CheckTopicName(example) == nil:
		return nil
	case strings.ContainsAny(pattern, "/#+"):
		return usagef("--topic %q would match no topic: an MQTT filter goes in --publish, --subscribe or --mqtt", pattern)
	}
	return usagef("--topic %q would match no topic: names consist of a-z A-Z 0-9 . _ -, and * is allowed only alone or at the end", pattern)
}

func (a *App) aclListCommand() *cobra.Command {
	var f aclFlags
	cmd := &cobra.Command{Use: "list", Short: "List rules; for a resource, also the prefixes and wildcards that cover it", Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.runACL(cmd.Context(), &f, kmsg.ACLPermissionTypeAny, describeACLs)
		}}
	f.add(cmd)
	return cmd
}

func (a *App) aclDeleteCommand() *cobra.Command {
	var f aclFlags
	var deny bool
	cmd := &cobra.Command{Use: "delete", Short: "Delete the allow rules that the flags select, and print them", Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if len(f.users) == 0 && len(f.resources()) == 0 {
				return usagef("select rules by --user or by a resource; `millrace acl list` shows them")
			}
			if deny { // requires an explicit flag, because deleting a deny rule widens access
				return a.runACL(cmd.Context(), &f, kmsg.ACLPermissionTypeDeny, deleteACLs)
			}
			return a.runACL(cmd.Context(), &f, kmsg.ACLPermissionTypeAllow, deleteACLs)
		}}
	f.add(cmd)
	cmd.Flags().BoolVar(&deny, "deny", false, "delete deny rules instead")
	return cmd
}

// runACL calls do with the rules that the flags select and prints the rules that it returns, even if it also returns an error.
func (a *App) runACL(
	ctx context.Context, f *aclFlags, permission kmsg.ACLPermissionType,
	do func(context.Context, *session, []aclRule) ([]aclRule, error),
) error {
	selected, err := f.rules(permission)
	if err != nil {
		return err
	}
	return f.client.admin(ctx, func(ctx context.Context, s *session) error {
		rules, err := do(ctx, s, selected)
		if err != nil && len(rules) == 0 {
			return err
		}
		slices.SortFunc(rules, func(a, b aclRule) int {
			return cmp.Or(cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.Resource, b.Resource), cmp.Compare(a.Name, b.Name),
				cmp.Compare(a.Pattern, b.Pattern), cmp.Compare(a.Permission, b.Permission),
				cmp.Compare(a.Operation, b.Operation), cmp.Compare(a.Host, b.Host))
		})
		rules = append([]aclRule{}, slices.Compact(rules)...)
		if f.asJSON {
			return cmp.Or(err, a.printJSON(rules))
		}
		return cmp.Or(err, a.table(func(w *tabwriter.Writer) {
			fmt.Fprintln(w, "PRINCIPAL\tPERMISSION\tOPERATION\tRESOURCE\tNAME\tHOST")
			for _, r := range rules {
				if r.Pattern == kmsg.ACLResourcePatternTypePrefixed {
					r.Name += "*"
				}
				escape.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\n", r.Principal, r.Permission, r.Operation, r.Resource, r.Name, r.Host)
			}
		}))
	})
}

func createACLs(ctx context.Context, s *session, rules []aclRule) (created []aclRule, _ error) {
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
			err = fmt.Errorf("%s on %s: %w", rules[i].Operation, rules[i].Name, refusal(r.ErrorCode, r.ErrorMessage))
		}
	}
	return created, err
}

func describeACLs(ctx context.Context, s *session, filters []aclRule) (rules []aclRule, _ error) {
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
			err = refusal(resp.ErrorCode, resp.ErrorMessage)
		}
		if err != nil {
			return nil, err
		}
		for _, on := range resp.Resources {
			for _, r := range on.ACLs {
				rules = append(rules, aclRule{
					r.Principal, r.PermissionType, r.Operation, on.ResourceType, on.ResourcePatternType, on.ResourceName, r.Host,
				})
			}
		}
	}
	return rules, nil
}

func deleteACLs(ctx context.Context, s *session, filters []aclRule) (deleted []aclRule, _ error) {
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
		err = cmp.Or(err, refusal(result.ErrorCode, result.ErrorMessage))
		for _, r := range result.MatchingACLs {
			err = cmp.Or(err, refusal(r.ErrorCode, r.ErrorMessage))
			if r.ErrorCode == 0 {
				deleted = append(deleted, aclRule{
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
