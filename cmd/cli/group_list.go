package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
)

// The states and types of groups, as Apache Kafka 4.4 lists them.
const (
	groupStates = "PreparingRebalance CompletingRebalance Stable Dead Empty Assigning Reconciling NotReady"
	groupTypes  = "classic consumer share streams"
)

// oneOf refuses flag values that are not in the space-separated list known. It ignores case.
func oneOf(flag string, values []string, known string) error {
	for _, v := range values {
		if !slices.ContainsFunc(strings.Fields(known), func(k string) bool { return strings.EqualFold(k, v) }) {
			return base.Usagef("--%s %s: must be one of %s", flag, v, strings.ReplaceAll(known, " ", ", "))
		}
	}
	return nil
}

func groupListCommand(a *base.App) *cobra.Command {
	var (
		flags         remote.Flags
		states, types []string
		asJSON        bool
	)
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List groups",
		Args:  base.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := errors.Join(oneOf("state", states, groupStates), oneOf("type", types, groupTypes)); err != nil {
				return err
			}
			return flags.Admin(cmd.Context(), func(ctx context.Context, adm *remote.Session) error {
				listed, err := adm.ListGroupsByType(ctx, types, states...)
				if err := remote.TolerateSilent(a, err); err != nil {
					return err
				}
				type row struct {
					Group    string `json:"group"`
					State    string `json:"state"`
					Type     string `json:"type"`
					Protocol string `json:"protocol"`
				}
				rows := []row{}
				for _, g := range listed.Sorted() {
					rows = append(rows, row{escape.ID(g.Group), g.State, g.GroupType, escape.ID(g.ProtocolType)})
				}
				if asJSON {
					return a.PrintJSON(rows)
				}
				return a.Table(func(w *tabwriter.Writer) {
					fmt.Fprintln(w, "GROUP\tSTATE\tTYPE\tPROTOCOL")
					for _, r := range rows {
						escape.Fprintf(w, "%s\t%s\t%s\t%s\n", r.Group, base.Dash(r.State), base.Dash(r.Type), base.Dash(r.Protocol))
					}
				})
			})
		},
	}
	flags.Add(cmd)
	cmd.Flags().StringSliceVar(&states, "state", nil, "list only groups in this state, such as Stable or Empty; repeatable")
	cmd.Flags().StringSliceVar(&types, "type", nil, "list only groups of this type: classic, consumer, share or streams; repeatable")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}
