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

func topicListCommand(a *base.App) *cobra.Command {
	var (
		flags    remote.Flags
		internal bool
		asJSON   bool
	)
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List topics",
		Args:  base.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return flags.Admin(cmd.Context(), func(ctx context.Context, adm *remote.Session) error {
				all, err := topics(ctx, adm)
				if err != nil {
					return err
				}
				type row struct {
					Topic             string `json:"topic"`
					ID                string `json:"id"`
					Partitions        int    `json:"partitions"`
					ReplicationFactor int    `json:"replication_factor"`
				}
				rows := []row{}
				for _, t := range all {
					if t.IsInternal && !internal {
						continue
					}
					rows = append(rows, row{t.Topic, remote.TopicID(t.ID), len(t.Partitions), t.Partitions.NumReplicas()})
				}
				if asJSON {
					return a.PrintJSON(rows)
				}
				return a.Table(func(w *tabwriter.Writer) {
					fmt.Fprintln(w, "TOPIC\tPARTITIONS\tREPLICAS")
					for _, r := range rows {
						escape.Fprintf(w, "%s\t%d\t%d\n", r.Topic, r.Partitions, r.ReplicationFactor)
					}
				})
			})
		},
	}
	flags.Add(cmd)
	cmd.Flags().BoolVar(&internal, "internal", false, "list internal topics as well")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}
