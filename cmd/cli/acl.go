package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
	"millrace/meta/cluster"
)

func aclCommand(a *base.App) *cobra.Command {
	cmd := parentCommand("acl", "Create, list and delete access rules (ACLs)",
		aclCreateCommand(a, "allow", "Allow operations", kmsg.ACLPermissionTypeAllow),
		aclCreateCommand(a, "deny", "Deny operations, whatever other rules allow", kmsg.ACLPermissionTypeDeny),
		aclListCommand(a), aclDeleteCommand(a))
	cmd.Example = `  millrace acl allow --user anna --producer --consumer --topic 'orders*' --group billing
  millrace acl allow --user '*' --publish 'devices/%u/#' --subscribe 'commands/%u/#'
  millrace acl deny --user '*' --operation delete --topic orders
  millrace acl delete --user anna --group billing`
	return cmd
}

func aclCreateCommand(a *base.App, verb, short string, permission kmsg.ACLPermissionType) *cobra.Command {
	var f aclFlags
	cmd := &cobra.Command{Use: verb, Short: short, Args: base.NoArgs, RunE: func(cmd *cobra.Command, _ []string) error {
		incomplete := !f.hasOperations() && slices.ContainsFunc(f.resources(), remote.ACLRule.LacksOperation)
		if len(f.users) == 0 || len(f.resources()) == 0 || incomplete {
			return base.Usagef("a rule needs --user, a resource (--topic, --group, --transactional-id, --mqtt, --cluster), " +
				"and --operation, --producer or --consumer; or --user and --publish or --subscribe")
		}
		for _, name := range f.topics {
			if err := checkTopicPattern(name); err != nil {
				return err
			}
		}
		create := func(ctx context.Context, s *remote.Session, rules []remote.ACLRule) ([]remote.ACLRule, error) {
			created, err := remote.CreateACLs(ctx, s, rules)
			var users []string
			for _, r := range created {
				if user, ok := strings.CutPrefix(r.Principal, "User:"); ok {
					users = append(users, user)
				}
			}
			warnOfUnknownUsers(ctx, a, s, users...)
			return created, err
		}
		return runACL(cmd.Context(), a, &f, permission, create)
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
		return base.Usagef("--topic %q would match no topic: an MQTT filter goes in --publish, --subscribe or --mqtt", pattern)
	}
	return base.Usagef("--topic %q would match no topic: names consist of a-z A-Z 0-9 . _ -, and * is allowed only alone or at the end",
		pattern)
}

func aclListCommand(a *base.App) *cobra.Command {
	var f aclFlags
	cmd := &cobra.Command{Use: "list", Short: "List rules; for a resource, also the prefixes and wildcards that cover it", Args: base.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return runACL(cmd.Context(), a, &f, kmsg.ACLPermissionTypeAny, remote.DescribeACLs)
		}}
	f.add(cmd)
	return cmd
}

func aclDeleteCommand(a *base.App) *cobra.Command {
	var f aclFlags
	var deny bool
	cmd := &cobra.Command{Use: "delete", Short: "Delete the allow rules that the flags select, and print them", Args: base.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if len(f.users) == 0 && len(f.resources()) == 0 {
				return base.Usagef("select rules by --user or by a resource; `millrace acl list` shows them")
			}
			if deny { // requires an explicit flag, because deleting a deny rule widens access
				return runACL(cmd.Context(), a, &f, kmsg.ACLPermissionTypeDeny, remote.DeleteACLs)
			}
			return runACL(cmd.Context(), a, &f, kmsg.ACLPermissionTypeAllow, remote.DeleteACLs)
		}}
	f.add(cmd)
	cmd.Flags().BoolVar(&deny, "deny", false, "delete deny rules instead")
	return cmd
}

// runACL calls do with the rules that the flags select and prints the rules that it returns, even if it also returns an error.
func runACL(
	ctx context.Context, a *base.App, f *aclFlags, permission kmsg.ACLPermissionType,
	do func(context.Context, *remote.Session, []remote.ACLRule) ([]remote.ACLRule, error),
) error {
	selected, err := f.rules(permission)
	if err != nil {
		return err
	}
	return f.client.Admin(ctx, func(ctx context.Context, s *remote.Session) error {
		rules, err := do(ctx, s, selected)
		if err != nil && len(rules) == 0 {
			return err
		}
		slices.SortFunc(rules, func(a, b remote.ACLRule) int {
			return cmp.Or(cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.Resource, b.Resource), cmp.Compare(a.Name, b.Name),
				cmp.Compare(a.Pattern, b.Pattern), cmp.Compare(a.Permission, b.Permission),
				cmp.Compare(a.Operation, b.Operation), cmp.Compare(a.Host, b.Host))
		})
		rules = append([]remote.ACLRule{}, slices.Compact(rules)...)
		if f.asJSON {
			return cmp.Or(err, a.PrintJSON(rules))
		}
		return cmp.Or(err, a.Table(func(w *tabwriter.Writer) {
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
