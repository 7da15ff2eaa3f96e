package cli

import (
	"context"
	"fmt"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
)

// topicRow is a topic as --json prints it.
type topicRow struct {
	Topic             string  `json:"topic"`
	ID                string  `json:"id"`
	Partitions        int     `json:"partitions"`
	ReplicationFactor int     `json:"replication_factor"`
	Affected          []int32 `json:"affected_partitions,omitempty"` // Those that troubleFlags select.
}

func topicListCommand(a *base.App) *cobra.Command {
	var (
		flags    remote.Flags
		trouble  troubleFlags
		internal bool
		asJSON   bool
	)
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List topics, or those with partitions in trouble",
		Example: "  millrace topic list\n  millrace topic list --under-replicated-partitions",
		Args:    base.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return flags.Admin(cmd.Context(), func(ctx context.Context, adm *remote.Session) error {
				rows, err := listTopics(ctx, adm, trouble, internal)
				if err != nil {
					return err
				}
				if asJSON {
					return a.PrintJSON(rows)
				}
				return a.Table(func(w *tabwriter.Writer) { writeTopics(w, rows, trouble.given()) })
			})
		},
	}
	flags.Add(cmd)
	trouble = addTroubleFlags(cmd)
	cmd.Flags().BoolVar(&internal, "internal", false, "list internal topics as well; those in trouble always are")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

func listTopics(ctx context.Context, adm *remote.Session, trouble troubleFlags, internal bool) ([]topicRow, error) {
	all, err := topics(ctx, adm)
	var affected map[string][]int32
	if err == nil && trouble.given() {
		affected, err = trouble.partitions(ctx, adm)
	}
	if err != nil {
		return nil, err
	}

	rows := []topicRow{}
	for _, t := range all {
		ordinary := !trouble.given() && (internal || !t.IsInternal)
		if ordinary || affected[t.Topic] != nil {
			rows = append(rows, topicRow{t.Topic, remote.TopicID(t.ID), len(t.Partitions), t.Partitions.NumReplicas(), affected[t.Topic]})
		}
	}
	return rows, nil
}

func writeTopics(w *tabwriter.Writer, rows []topicRow, withAffected bool) {
	fmt.Fprint(w, "TOPIC\tPARTITIONS\tREPLICAS")
	if withAffected {
		fmt.Fprint(w, "\tAFFECTED")
	}
	fmt.Fprintln(w)
	for _, r := range rows {
		escape.Fprintf(w, "%s\t%d\t%d", r.Topic, r.Partitions, r.ReplicationFactor)
		if withAffected {
			fmt.Fprintf(w, "\t%d", len(r.Affected))
		}
		fmt.Fprintln(w)
	}
}
