package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
	"millrace/kafka/coordinator"
)

// deletionRow is the result of delete-records for one partition, as --json prints it.
type deletionRow struct {
	Partition   int32  `json:"partition"`
	StartOffset int64  `json:"start_offset"` // After the deletion; -1 if it failed.
	EndOffset   int64  `json:"end_offset"`   // before the deletion
	Error       string `json:"error,omitempty"`
}

func topicDeleteRecordsCommand(a *base.App) *cobra.Command {
	var (
		client      remote.Flags
		before      string
		partitions  []int32
		asJSON      bool
		dryRun, yes bool
	)
	cmd := &cobra.Command{
		Use:   "delete-records TOPIC --before WHERE",
		Short: "Delete the oldest records of a topic",
		Long: `Delete the oldest records of each partition, immediately and permanently. --before sets the first offset to keep:
  end               the current end, which deletes all records
  N                 offset N
  -N                N records before the end
  time:T            the first record at or after T: milliseconds since 1970 or ISO 8601, UTC if it has no zone`,
		Example: `  millrace topic delete-records orders --before end --dry-run
  millrace topic delete-records orders --before time:2026-01-31T12:00:00Z --partition 0,1`,
		Args: base.OneTopic,
		RunE: func(cmd *cobra.Command, args []string) error {
			place, err := parseStart("before", before)
			if before == "" || err == nil && place.kind == fromStart {
				return base.Usagef("say which records to delete: --before end, an offset, -N before the end, or time:T")
			}
			if err != nil {
				return err
			}
			if err := checkPartitions(partitions); err != nil {
				return err
			}
			if place.kind == fromTime {
				a.WarnOfSeconds("before", place.number)
			}

			// The offsets are found once, so that no more is deleted than was shown.
			var places, ends map[int32]int64
			plan := func(ctx context.Context, adm *remote.Session) (_ *coordinator.Deletion, err error) {
				if places == nil {
					// Full disks keep the replicas out of sync, and this command is what frees them.
					f := consumeFlags{partitions: partitions, provisional: provisional{hurried: true}}
					places, ends, err = f.bounds(ctx, adm, args[0], place)
				}
				return &coordinator.Deletion{Topic: args[0], Before: places}, err
			}
			if dryRun {
				return showDeletion(cmd.Context(), a, &client, plan, asJSON)
			}
			if !yes && asks(a) {
				if err := confirmDeletion(cmd.Context(), a, &client, plan); err != nil {
					return err
				}
			}

			return client.Admin(cmd.Context(), func(ctx context.Context, adm *remote.Session) error {
				if _, err := plan(ctx, adm); err != nil {
					return err
				}
				rows, err := deleteRecords(ctx, adm, args[0], places, ends)
				if err != nil {
					return err
				}
				return reportDeletions(a, asJSON, rows)
			})
		},
	}
	client.Add(cmd)
	cmd.Flags().StringVar(&before, "before", "", "first offset to keep: end, an offset, -N before the end, or time:T")
	cmd.Flags().Int32SliceVarP(&partitions, "partition", "p", nil, "partition to delete from; all if not given; repeatable")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show what would be deleted, and which groups have not read it")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, yesHelp)
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

func deleteRecords(ctx context.Context, adm *remote.Session, topic string, places, ends map[int32]int64) ([]deletionRow, error) {
	offsets := kadm.Offsets{}
	for p, at := range places {
		offsets.AddOffset(topic, p, at, -1)
	}
	answers, err := adm.DeleteRecords(ctx, offsets)
	if err != nil {
		return nil, remote.Explain(topic, err)
	}
	rows, policy := []deletionRow{}, sync.OnceValue(func() string { return deletionPolicy(ctx, adm, topic) })
	for _, p := range slices.Sorted(maps.Keys(places)) {
		row := deletionRow{Partition: p, StartOffset: -1, EndOffset: ends[p]}
		answer, ok := answers.Lookup(topic, p)
		switch {
		case !ok:
			row.Error = fmt.Sprintf("topic %s partition %d: the broker did not answer for it", topic, p)
		case errors.Is(answer.Err, kerr.PolicyViolation):
			row.Error = fmt.Sprintf("topic %s partition %d: %s", topic, p, policy())
		case answer.Err != nil:
			row.Error = remote.Explain(topic, fmt.Errorf("partition %d: %w", p, answer.Err)).Error()
		default:
			row.StartOffset = answer.LowWatermark
		}
		rows = append(rows, row)
	}
	return rows, nil
}

// deletionPolicy explains a POLICY_VIOLATION of DeleteRecords, whose response has no message.
func deletionPolicy(ctx context.Context, adm *remote.Session, topic string) string {
	const mirrored = "it is a read-only mirror: delete the records at the source, or first run `millrace mirror promote`"
	const compacted = "its cleanup.policy keeps the last record of each key; write records with a null value to delete keys, or add " +
		"delete to the policy together with retention.ms=-1 and retention.bytes=-1, without which retention deletes old keys too"
	policy := ""
	err := eachConfig(ctx, adm, kmsg.ConfigResourceTypeTopic, []string{topic}, []string{"cleanup.policy"},
		func(_ string, c kmsg.DescribeConfigsResponseResourceConfig) { policy = base.Deref(c.Value) })
	switch {
	case err != nil:
		return "either " + mirrored + "; or " + compacted
	case strings.Contains(policy, "compact") && !strings.Contains(policy, "delete"):
		return compacted
	}
	return mirrored
}

// reportDeletions prints the partitions' new log start offsets, and fails if the deletion failed in any of them.
func reportDeletions(a *base.App, asJSON bool, rows []deletionRow) error {
	var err error
	if asJSON {
		err = a.PrintJSON(rows)
	} else {
		err = a.Table(func(w *tabwriter.Writer) {
			fmt.Fprintln(w, "PARTITION\tSTART\tEND")
			for _, r := range rows {
				escape.Fprintf(w, "%d\t%s\t%d\n", r.Partition, known(r.StartOffset), r.EndOffset)
			}
		})
	}
	for _, r := range rows {
		if r.Error == "" {
			continue
		}
		err = errors.Join(err, base.ErrQuiet)
		if !asJSON {
			escape.Fprintf(a.Err, "millrace: %s\n", r.Error)
		}
	}
	return err
}
