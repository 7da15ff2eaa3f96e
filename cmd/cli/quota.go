package cli

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
	"millrace/internal/units"
)

func quotaCommand(a *base.App) *cobra.Command {
	cmd := parentCommand("quota", "Set, list and delete quotas of users, client ids and addresses",
		quotaSetCommand(a), quotaListCommand(a), quotaDeleteCommand(a))
	cmd.Example = `  millrace quota set --user anna producer_byte_rate=10MB consumer_byte_rate=20MB
  millrace quota set --user '*' --client-id backfill request_percentage=25
  millrace quota delete --user anna`
	return cmd
}

// newQuotaCommand returns a command with the client flags and the flags that name an entity.
func newQuotaCommand(use, short string, flags *remote.Flags, entity remote.QuotaEntity) *cobra.Command {
	cmd := &cobra.Command{Use: use, Short: short}
	flags.AddLocal(cmd)
	for kind, help := range map[string]string{"user": "`NAME` of a user", "client-id": "client `ID`", "ip": "client's `ADDRESS`"} {
		cmd.Flags().Func(kind, help+", or * for the default, which applies to each one without its own quota", func(name string) error {
			if _, twice := entity[kind]; twice || name == "" {
				return errors.New("give exactly one name")
			}
			entity[kind] = &name
			if name == "*" {
				entity[kind] = nil
			}
			return nil
		})
	}
	return cmd
}

func quotaSetCommand(a *base.App) *cobra.Command {
	flags, entity := new(remote.Flags), remote.QuotaEntity{}
	cmd := newQuotaCommand("set QUOTA=VALUE...", "Set quotas, which each broker enforces by itself", flags, entity)
	cmd.Long = cmd.Short + `. Users and client ids have producer_byte_rate, consumer_byte_rate,
request_percentage and controller_mutation_rate; addresses have connection_creation_rate.`
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(entity) == 0 || len(args) == 0 {
			return base.Usagef("name --user, --client-id or --ip, and a quota such as producer_byte_rate=10MB")
		}
		var ops []kmsg.AlterClientQuotasRequestEntryOp
		for _, arg := range args {
			name, text, _ := strings.Cut(arg, "=")
			value, err := strconv.ParseFloat(text, 64)
			if err != nil && strings.HasSuffix(name, "byte_rate") {
				var rate int64
				if rate, err = units.Rate(text); err != nil {
					return base.Usagef("%s: %w", name, err)
				}
				value = float64(rate)
			}
			if err != nil || !(value > 0) || math.IsInf(value, 0) {
				return base.Usagef("%q is not QUOTA=VALUE with a value above 0, such as producer_byte_rate=10MB", arg)
			}
			ops = append(ops, kmsg.AlterClientQuotasRequestEntryOp{Key: name, Value: value})
		}
		return flags.Admin(cmd.Context(), func(ctx context.Context, s *remote.Session) error {
			if err := alterQuotas(ctx, a, s, entity, ops, "set"); err != nil {
				return err
			}

			warnOfDoubtfulQuota(a, entity, args, ops)
			if user := entity["user"]; user != nil {
				warnOfUnknownUsers(ctx, a, s, *user)
			}
			return nil
		})
	}
	return cmd
}

func quotaDeleteCommand(a *base.App) *cobra.Command {
	flags, entity := new(remote.Flags), remote.QuotaEntity{}
	cmd := newQuotaCommand("delete [QUOTA...]", "Delete the named quotas, or all, of a user, client id or address", flags, entity)
	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		if len(entity) == 0 {
			return base.Usagef("name --user, --client-id or --ip")
		}
		return flags.Admin(cmd.Context(), func(ctx context.Context, s *remote.Session) error {
			rows, err := s.Quotas(ctx, entity, true)
			if err != nil {
				return err
			}
			var ops []kmsg.AlterClientQuotasRequestEntryOp
			for _, r := range rows {
				if len(names) == 0 || slices.Contains(names, r.Quota) {
					ops = append(ops, kmsg.AlterClientQuotasRequestEntryOp{Key: r.Quota, Remove: true})
				}
			}
			if len(ops) < max(1, len(names)) {
				return fmt.Errorf("%s has no such quota; see `millrace quota list`", entity)
			}
			return alterQuotas(ctx, a, s, entity, ops, "deleted")
		})
	}
	return cmd
}

func alterQuotas(
	ctx context.Context, a *base.App, s *remote.Session, entity remote.QuotaEntity, ops []kmsg.AlterClientQuotasRequestEntryOp, done string,
) error {
	if err := s.AlterQuotas(ctx, entity, ops, false); err != nil {
		return fmt.Errorf("%s: %w", entity, err)
	}
	for _, op := range ops {
		escape.Fprintf(a.Out, "%s %s of %s\n", done, op.Key, entity.String())
	}
	return nil
}

func quotaListCommand(a *base.App) *cobra.Command {
	flags, entity := new(remote.Flags), remote.QuotaEntity{}
	cmd := newQuotaCommand("list", "List quotas", flags, entity)
	asJSON := cmd.Flags().Bool("json", false, "print JSON")
	cmd.Args = base.NoArgs
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return flags.Admin(cmd.Context(), func(ctx context.Context, s *remote.Session) error {
			rows, err := s.Quotas(ctx, entity, false)
			if err != nil {
				return err
			}
			if *asJSON {
				return a.PrintJSON(rows)
			}
			return a.Table(func(w *tabwriter.Writer) {
				fmt.Fprintln(w, "ENTITY\tQUOTA\tVALUE")
				for _, r := range rows {
					escape.Fprintf(w, "%s\t%s\t%s\n", r.Entity.String(), r.Quota, strconv.FormatFloat(r.Value, 'f', -1, 64))
				}
			})
		})
	}
	return cmd
}
