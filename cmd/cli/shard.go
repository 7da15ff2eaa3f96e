package cli

import (
	"context"
	"fmt"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
)

func shardCommand(a *base.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "shard",
		Short: "List the partitions' logs, and move them between directories",
		Args:  base.NoArgs,
		RunE:  func(*cobra.Command, []string) error { return base.Usagef("name a subcommand: list, move") },
	}
	cmd.AddCommand(shardListCommand(a), shardMoveCommand(a))
	return cmd
}

// shardRow is one log on one broker. Offsets that the broker does not report are -1.
type shardRow struct {
	Topic       string `json:"topic"`
	Partition   int32  `json:"partition"`
	Broker      int32  `json:"broker"`
	Directory   string `json:"directory"` // Empty if the broker does not report it; it may have failed.
	Bytes       int64  `json:"bytes"`
	StartOffset int64  `json:"start_offset"`
	EndOffset   int64  `json:"end_offset"`
	LeaderEpoch int32  `json:"leader_epoch"`
	sole        bool   // the partition has no other replica
}

func shardListCommand(a *base.App) *cobra.Command {
	var (
		flags  remote.Flags
		asJSON bool
	)
	cmd := &cobra.Command{
		Use:   "list [TOPIC...]",
		Short: "List logs with directory, size, offsets and leader epoch",
		Long: `List the log of each partition with its data directory, its size on disk, its log start offset, its log
end offset and its leader epoch. Failed directories are reported on standard error.`,
		Example: `  millrace shard list
  millrace shard list orders --json`,
		RunE: func(cmd *cobra.Command, names []string) error {
			return flags.Admin(cmd.Context(), func(ctx context.Context, adm *remote.Session) error {
				described, err := describeTopics(ctx, adm, names, false)
				if err != nil {
					return err
				}
				dirs, err := adm.DescribeAllLogDirs(ctx, nil)
				if err := remote.TolerateSilent(a, err); err != nil {
					return err
				}
				rows := shardRows(described, dirs)
				addReplicaOffsets(ctx, adm, rows)
				if asJSON {
					err = a.PrintJSON(rows)
				} else {
					err = printShards(a, rows)
				}
				for _, d := range dirs.Sorted() {
					if d.Err != nil {
						escape.Fprintf(a.Err, "millrace: directory %s of broker %d failed: %v\n", d.Dir, d.Broker, d.Err)
					}
				}
				return err
			})
		},
	}
	flags.Add(cmd)
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

// shardRows joins partitions with the directories of their replicas.
func shardRows(described []topicDescription, dirs kadm.DescribedAllLogDirs) []shardRow {
	rows := []shardRow{}
	for i := range described {
		t := &described[i]
		for _, p := range t.Partitions {
			for _, broker := range p.Replicas {
				row := shardRow{Topic: t.Topic, Partition: p.Partition, Broker: broker, Bytes: -1, sole: len(p.Replicas) == 1,
					StartOffset: p.StartOffset, EndOffset: p.EndOffset, LeaderEpoch: p.LeaderEpoch}
				for _, d := range dirs[broker] {
					if at, ok := d.Topics.Lookup(t.Topic, p.Partition); ok && !at.IsFuture {
						row.Directory, row.Bytes = d.Dir, at.Size
					}
				}
				rows = append(rows, row)
			}
		}
	}
	return rows
}

// addReplicaOffsets replaces the offsets of replicated partitions with those of each replica's own log.
func addReplicaOffsets(ctx context.Context, s *remote.Session, rows []shardRow) {
	var replicas []replicaName
	var asked []*shardRow
	for i, r := range rows {
		if !r.sole {
			replicas, asked = append(replicas, replicaName{topicPartition{r.Topic, r.Partition}, r.Broker}), append(asked, &rows[i])
		}
	}
	starts := replicaOffsets(ctx, s, offsetQuery{at: logStart, anyReplica: true}, replicas)
	ends := replicaOffsets(ctx, s, offsetQuery{at: logEnd, anyReplica: true}, replicas)
	for i, r := range replicas {
		asked[i].StartOffset, asked[i].EndOffset = starts[r].Offset, ends[r].Offset
	}
}

func printShards(a *base.App, rows []shardRow) error {
	return a.Table(func(w *tabwriter.Writer) {
		fmt.Fprintln(w, "TOPIC\tPARTITION\tBROKER\tDIRECTORY\tBYTES\tSTART\tEND\tEPOCH")
		for _, r := range rows {
			escape.Fprintf(w, "%s\t%d\t%d\t%s\t%s\t%s\t%s\t%d\n", r.Topic, r.Partition, r.Broker, base.Dash(r.Directory),
				known(r.Bytes), known(r.StartOffset), known(r.EndOffset), r.LeaderEpoch)
		}
	})
}

// known formats n, or returns "-" if it is negative, which means unknown.
func known(n int64) string {
	if n < 0 {
		return "-"
	}
	return fmt.Sprint(n)
}
