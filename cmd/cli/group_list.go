package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
	"millrace/kafka/group/progress"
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

// listedGroup is a row of `group list`.
type listedGroup struct {
	Group    string `json:"group"`
	State    string `json:"state"`
	Type     string `json:"type"`
	Protocol string `json:"protocol"`
	Lag      *int64 `json:"lag"`
	progress.Status
}

// listRows returns groups with their verdicts, by name.
func listRows(ctx context.Context, adm *remote.Session, listed kadm.ListedGroups) []listedGroup {
	byCoordinator := map[int32][]string{}
	for id, g := range listed {
		byCoordinator[g.Coordinator] = append(byCoordinator[g.Coordinator], id)
	}
	reports := map[string]progress.Report{}
	for coordinator, ids := range byCoordinator {
		maps.Copy(reports, fetchVerdicts(ctx, adm, coordinator, ids, false /* detailed */))
	}

	rows := []listedGroup{}
	for _, g := range listed.Sorted() {
		row := listedGroup{Group: escape.ID(g.Group), State: g.State, Type: g.GroupType, Protocol: escape.ID(g.ProtocolType),
			Status: progress.Unjudged()}
		if r, ok := reports[g.Group]; ok {
			row.Lag, row.Status = r.Lag, r.Status
		}
		rows = append(rows, row)
	}
	return rows
}

func groupListCommand(a *base.App) *cobra.Command {
	var (
		flags         remote.Flags
		states, types []string
		asJSON        bool
	)
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List groups with their verdicts, the worst first",
		Long: `List groups with their verdicts, the worst first.

A verdict in capitals needs attention, and ` + "`millrace group describe`" + ` explains it. LAG counts records, BEHIND is the age of the
oldest unread one, and EXPIRES is the time until retention deletes unread records at the present rates.`,
		Args: base.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := errors.Join(oneOf("state", states, groupStates), oneOf("type", types, groupTypes)); err != nil {
				return err
			}
			return flags.Admin(cmd.Context(), func(ctx context.Context, adm *remote.Session) error {
				listed, err := adm.ListGroupsByType(ctx, types, states...)
				if err := remote.TolerateSilent(a, err); err != nil {
					return err
				}
				rows := listRows(ctx, adm, listed)
				if asJSON {
					return a.PrintJSON(rows)
				}
				slices.SortStableFunc(rows, func(a, b listedGroup) int { return progress.Compare(&a.Status, &b.Status) })
				return a.Table(func(w *tabwriter.Writer) {
					fmt.Fprintln(w, "GROUP\tSTATE\tTYPE\tPROTOCOL\tVERDICT\tLAG\tBEHIND\tEXPIRES")
					for _, r := range rows {
						escape.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n",
							r.Group, base.Dash(r.State), base.Dash(r.Type), base.Dash(r.Protocol),
							verdictCell(&r.Status), number(r.Lag), r.Behind(), expiryCell(&r.Status))
					}
				})
			})
		},
	}
	flags.Add(cmd)
	cmd.Flags().StringSliceVar(&states, "state", nil, "list only groups in this state, such as Stable or Empty; repeatable")
	cmd.Flags().StringSliceVar(&types, "type", nil, "list only groups of this type: classic, consumer, share or streams; repeatable")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON, ordered by name")
	return cmd
}
