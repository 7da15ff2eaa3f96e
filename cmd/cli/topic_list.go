package cli

import (
	"context"
	"fmt"
	"slices"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
	"millrace/kafka/adminapi"
)

// topicRow is a topic as --json prints it.
type topicRow struct {
	Topic             string  `json:"topic"`
	ID                string  `json:"id"`
	Partitions        int     `json:"partitions"`
	ReplicationFactor int     `json:"replication_factor"`
	Affected          []int32 `json:"affected_partitions,omitempty"` // Those that troubleFlags select.

	Space *topicSpace `json:"space,omitempty"`

	replicaCount int
}

func topicListCommand(a *base.App) *cobra.Command {
	var (
		flags    remote.Flags
		trouble  troubleFlags
		order    topicOrder
		internal bool
		asJSON   bool
	)
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List topics with their sizes, or those with partitions in trouble",
		Long: `List topics with their sizes, or those with partitions in trouble.
DISK counts all replicas, with the space that is preallocated for their next records. STORE counts the object store.
RATIO AT REST is how many times smaller the broker has made the records, beyond the compression with which they arrived.
GROWTH/DAY is the change of the records on the disks over the last day, and needs an hour of history.
LEVELS OFF AT is the peak that DISK will keep reaching at the present rate:
"never" if nothing bounds it, and "unknown" while the history is too short.`,
		Example: "  millrace topic list\n  millrace topic list --sort growth\n  millrace topic list --under-replicated-partitions",
		Args:    base.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return flags.Admin(cmd.Context(), func(ctx context.Context, adm *remote.Session) error {
				rows, err := listTopics(ctx, adm, trouble, internal)
				if err != nil {
					return err
				}
				if !trouble.given() || order != orderByName {
					addSpace(ctx, a, adm, rows)
				}
				slices.SortStableFunc(rows, func(x, y topicRow) int { return order.compare(x.Space, y.Space) })
				if asJSON {
					return a.PrintJSON(rows)
				}
				return a.Table(func(w *tabwriter.Writer) { writeTopics(w, rows, trouble.given()) })
			})
		},
	}
	flags.Add(cmd)
	trouble = addTroubleFlags(cmd)
	order.add(cmd)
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
			rows = append(rows, topicRow{
				Topic: t.Topic, ID: remote.TopicID(t.ID), Partitions: len(t.Partitions), ReplicationFactor: t.Partitions.NumReplicas(),
				Affected: affected[t.Topic], replicaCount: countReplicas(t),
			})
		}
	}
	return rows, nil
}

func addSpace(ctx context.Context, a *base.App, adm *remote.Session, rows []topicRow) {
	space := readSpace(ctx, adm, adminapi.TagTopicSpace)
	var missing int
	for i := range rows {
		r := &rows[i]
		r.Space = spaceOf(space, r.Topic, r.replicaCount)
		if r.Space != nil {
			missing += r.Space.ReplicasMissing
		}
	}
	if missing > 0 {
		fmt.Fprintf(a.Err, "warning: the sizes lack %s that no node has reported\n", base.Count(int64(missing), "replica"))
	}
}

func writeTopics(w *tabwriter.Writer, rows []topicRow, withAffected bool) {
	fmt.Fprint(w, "TOPIC\tPARTITIONS\tREPLICAS")
	if withAffected {
		fmt.Fprint(w, "\tAFFECTED")
	} else {
		fmt.Fprint(w, "\t"+topicSpaceHead)
	}
	fmt.Fprintln(w)
	for _, r := range rows {
		escape.Fprintf(w, "%s\t%d\t%d", r.Topic, r.Partitions, r.ReplicationFactor)
		if withAffected {
			fmt.Fprintf(w, "\t%d", len(r.Affected))
		} else {
			fmt.Fprint(w, "\t"+r.Space.cells())
		}
		fmt.Fprintln(w)
	}
}
