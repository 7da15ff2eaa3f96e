package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/internal/escape"
	"millrace/meta/config"
)

func (a *App) quotaCommand() *cobra.Command {
	cmd := parentCommand("quota", "Set, list and delete quotas of users, client ids and addresses",
		a.quotaSetCommand(), a.quotaListCommand(), a.quotaDeleteCommand())
	cmd.Example = `  millrace quota set --user anna producer_byte_rate=10MB consumer_byte_rate=20MB
  millrace quota set --user '*' --client-id backfill request_percentage=25
  millrace quota delete --user anna`
	return cmd
}

// quotaEntity maps user, client-id or ip to a name, or to nil for the default.
type quotaEntity map[string]*string

func (e quotaEntity) String() string {
	var parts []string
	for _, kind := range slices.Backward(slices.Sorted(maps.Keys(e))) {
		parts = append(parts, kind+"="+*cmp.Or(e[kind], kmsg.StringPtr("*")))
	}
	return strings.Join(parts, ",")
}

// newQuotaCommand returns a command with the client flags and the flags that name an entity.
func newQuotaCommand(use, short string, flags *clientFlags, entity quotaEntity) *cobra.Command {
	cmd := &cobra.Command{Use: use, Short: short}
	flags.addLocal(cmd)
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

func (a *App) quotaSetCommand() *cobra.Command {
	flags, entity := new(clientFlags), quotaEntity{}
	cmd := newQuotaCommand("set QUOTA=VALUE...", "Set quotas, which each broker enforces by itself", flags, entity)
	cmd.Long = cmd.Short + `. Users and client ids have producer_byte_rate, consumer_byte_rate,
request_percentage and controller_mutation_rate; addresses have connection_creation_rate.`
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(entity) == 0 || len(args) == 0 {
			return usagef("name --user, --client-id or --ip, and a quota such as producer_byte_rate=10MB")
		}
		var ops []kmsg.AlterClientQuotasRequestEntryOp
		for _, arg := range args {
			name, text, _ := strings.Cut(arg, "=")
			value, err := strconv.ParseFloat(text, 64)
			if err != nil && strings.HasSuffix(name, "byte_rate") {
				var rate rateFlag
				err = rate.Set(text)
				value = float64(rate)
			}
			if err != nil || !(value > 0) || math.IsInf(value, 0) {
				return usagef("%q is not QUOTA=VALUE with a value above 0, such as producer_byte_rate=10MB", arg)
			}
			ops = append(ops, kmsg.AlterClientQuotasRequestEntryOp{Key: name, Value: value})
		}
		return flags.admin(cmd.Context(), func(ctx context.Context, s *session) error {
			err := a.alterQuotas(ctx, s, entity, ops, "set")
			if user := entity["user"]; err == nil && user != nil {
				a.warnOfUnknownUsers(ctx, s, *user)
			}
			if err == nil && slices.ContainsFunc(ops, func(op kmsg.AlterClientQuotasRequestEntryOp) bool { return op.Key == "producer_byte_rate" }) {
				a.warnOfDecompression(ctx, s)
			}
			return err
		})
	}
	return cmd
}

// warnOfDecompression is silent if the broker is not millrace, or its configs cannot be read.
func (a *App) warnOfDecompression(ctx context.Context, s *session) {
	md, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}).RequestWith(ctx, s)
	if err != nil || len(md.Brokers) == 0 {
		return
	}
	broker := []string{strconv.Itoa(int(md.Brokers[0].NodeID))}
	_ = s.eachConfig(ctx, kmsg.ConfigResourceTypeBroker, broker, []string{config.KeepCompressed},
		func(_ string, c kmsg.DescribeConfigsResponseResourceConfig) {
			if c.Source == kmsg.ConfigSourceDefaultConfig {
				fmt.Fprintf(a.Err, "warning: producer_byte_rate counts bytes as sent, but topics store them decompressed, which can take "+
					"many times as much: set %s=auto for the cluster or the topics\n", config.KeepCompressed)
			}
		})
}

func (a *App) quotaDeleteCommand() *cobra.Command {
	flags, entity := new(clientFlags), quotaEntity{}
	cmd := newQuotaCommand("delete [QUOTA...]", "Delete the named quotas, or all, of a user, client id or address", flags, entity)
	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		if len(entity) == 0 {
			return usagef("name --user, --client-id or --ip")
		}
		return flags.admin(cmd.Context(), func(ctx context.Context, s *session) error {
			rows, err := s.quotas(ctx, entity, true)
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
			return a.alterQuotas(ctx, s, entity, ops, "deleted")
		})
	}
	return cmd
}

func (a *App) alterQuotas(
	ctx context.Context, s *session, entity quotaEntity, ops []kmsg.AlterClientQuotasRequestEntryOp, done string,
) error {
	if err := s.alterQuotas(ctx, entity, ops, false); err != nil {
		return fmt.Errorf("%s: %w", entity, err)
	}
	for _, op := range ops {
		escape.Fprintf(a.Out, "%s %s of %s\n", done, op.Key, entity.String())
	}
	return nil
}

func (s *session) alterQuotas(ctx context.Context, entity quotaEntity, ops []kmsg.AlterClientQuotasRequestEntryOp, validate bool) error {
	entry := kmsg.AlterClientQuotasRequestEntry{Ops: ops}
	for kind, name := range entity {
		entry.Entity = append(entry.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: kind, Name: name})
	}
	req := kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{entry}, ValidateOnly: validate}
	resp, err := req.RequestWith(ctx, s)
	for i := 0; err == nil && i < len(resp.Entries); i++ {
		err = refusal(resp.Entries[i].ErrorCode, resp.Entries[i].ErrorMessage)
	}
	return err
}

type quotaRow struct {
	Entity quotaEntity `json:"entity"`
	Quota  string      `json:"quota"`
	Value  float64     `json:"value"`
}

// quotas returns the quotas of an entity and, unless strict is set, those of more specific entities that include it.
func (s *session) quotas(ctx context.Context, entity quotaEntity, strict bool) ([]quotaRow, error) {
	req := &kmsg.DescribeClientQuotasRequest{Strict: strict}
	for kind, name := range entity {
		component := kmsg.DescribeClientQuotasRequestComponent{EntityType: kind, Match: name}
		if name == nil {
			component.MatchType = kmsg.QuotasMatchTypeDefault
		}
		req.Components = append(req.Components, component)
	}
	resp, err := req.RequestWith(ctx, s)
	if err != nil {
		return nil, err
	}
	rows := []quotaRow{}
	for _, entry := range resp.Entries {
		found := quotaEntity{}
		for _, part := range entry.Entity {
			found[part.Type] = part.Name
		}
		for _, v := range entry.Values {
			rows = append(rows, quotaRow{found, v.Key, v.Value})
		}
	}
	slices.SortFunc(rows, func(a, b quotaRow) int {
		return cmp.Or(cmp.Compare(a.Entity.String(), b.Entity.String()), cmp.Compare(a.Quota, b.Quota))
	})
	return rows, refusal(resp.ErrorCode, resp.ErrorMessage)
}

func (a *App) quotaListCommand() *cobra.Command {
	flags, entity := new(clientFlags), quotaEntity{}
	cmd := newQuotaCommand("list", "List quotas", flags, entity)
	asJSON := cmd.Flags().Bool("json", false, "print JSON")
	cmd.Args = noArgs
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return flags.admin(cmd.Context(), func(ctx context.Context, s *session) error {
			rows, err := s.quotas(ctx, entity, false)
			if err != nil {
				return err
			}
			if *asJSON {
				return a.printJSON(rows)
			}
			return a.table(func(w *tabwriter.Writer) {
				fmt.Fprintln(w, "ENTITY\tQUOTA\tVALUE")
				for _, r := range rows {
					escape.Fprintf(w, "%s\t%s\t%s\n", r.Entity.String(), r.Quota, strconv.FormatFloat(r.Value, 'f', -1, 64))
				}
			})
		})
	}
	return cmd
}
