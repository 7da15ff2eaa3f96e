package cli

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
)

type electFlags struct {
	partitions               []int32
	unclean, execute, asJSON bool
}

// election is a partition that needs a leader election, with its leader before and after.
type election struct {
	topicPartition
	Before   int32       `json:"leader_before"`
	Leader   int32       `json:"leader"`
	Replicas []candidate `json:"replicas"`
}

// candidate is the state of a replica before the election. Values that its broker does not report are -1.
type candidate struct {
	Broker    int32 `json:"broker"`
	Up        bool  `json:"up"`
	Clean     bool  `json:"clean"` // it has every committed record
	LastEpoch int32 `json:"last_epoch"`
	EndOffset int64 `json:"end_offset"`
}

func topicElectCommand(a *base.App) *cobra.Command {
	var (
		client remote.Flags
		f      electFlags
	)
	cmd := &cobra.Command{
		Use:   "elect TOPIC",
		Short: "Elect the preferred leaders of partitions, or force leaders for offline ones",
		Long: `Make the first replica of each partition its leader. This loses no records.

--unclean is for offline partitions whose clean replicas will not come back. It shows each replica's log end. With --execute the
running replica with the longest log (last epoch, then end offset) leads, and the records that it lacks are lost for good.`,
		Example: `  millrace topic elect --all
  millrace topic elect orders --unclean
  millrace topic elect orders --unclean --partition 3 --execute`,
		Args: oneTopicOrAll,
		RunE: func(cmd *cobra.Command, names []string) error {
			if len(names) == 0 && len(f.partitions) > 0 {
				return base.Usagef("--partition needs a topic, not --all")
			}
			f.execute = f.execute || !f.unclean && !cmd.Flags().Changed("execute")
			return client.Admin(cmd.Context(), func(ctx context.Context, s *remote.Session) error { return runElect(ctx, a, s, names, f) })
		},
	}
	client.Add(cmd)
	cmd.Flags().Bool("all", false, "all topics")
	cmd.Flags().Int32SliceVarP(&f.partitions, "partition", "p", nil, "partition to elect for; all if not given; repeatable")
	cmd.Flags().BoolVar(&f.unclean, "unclean", false, "elect replicas that may lack records, for offline partitions")
	cmd.Flags().BoolVar(&f.execute, "execute", false, "perform the unclean election")
	cmd.Flags().BoolVar(&f.asJSON, "json", false, "print JSON")
	return cmd
}

func runElect(ctx context.Context, a *base.App, s *remote.Session, names []string, f electFlags) error {
	rows, err := dueElections(ctx, s, names, f)
	if err != nil {
		return err
	}
	var failed error
	if f.execute && len(rows) > 0 {
		byName := map[topicPartition]*election{}
		for i := range rows {
			byName[rows[i].topicPartition] = &rows[i]
		}
		failed = elect(ctx, s, slices.Collect(maps.Keys(byName)), f.unclean)
		after, err := readView(ctx, s)
		if err != nil {
			return cmp.Or(failed, err)
		}
		for _, p := range after.partitions {
			if row := byName[p.topicPartition]; row != nil {
				row.Leader = p.Leader
			}
		}
	}
	switch {
	case f.asJSON:
		err = a.PrintJSON(map[string]any{"executed": f.execute, "partitions": rows})
	case len(rows) == 0:
		_, err = fmt.Fprintln(a.Out, "no partition needs this election")
	case f.execute && !f.unclean && len(rows) > 20:
		moved := slices.DeleteFunc(slices.Clone(rows), func(r election) bool { return r.Leader == r.Before })
		_, err = fmt.Fprintf(a.Out, "%d of %d partitions changed their leader; --json lists them\n", len(moved), len(rows))
	default:
		err = a.Table(func(w *tabwriter.Writer) { writeElections(w, rows) })
		if !f.execute {
			fmt.Fprintln(a.Err, "nothing was changed: add --execute to elect; records that the new leader lacks are then lost")
		}
	}
	return cmp.Or(failed, err)
}

func dueElections(ctx context.Context, s *remote.Session, names []string, f electFlags) ([]election, error) {
	v, err := currentView(ctx, s)
	if err != nil {
		return nil, err
	}
	chosen, err := v.choose(names)
	if err != nil {
		return nil, err
	}
	due := slices.DeleteFunc(v.partitions, func(p partitionView) bool { return !chosen(p) })
	for _, index := range f.partitions {
		if index < 0 || int(index) >= len(due) {
			return nil, remote.NoPartition(names[0], index, len(due))
		}
	}
	due = slices.DeleteFunc(due, func(p partitionView) bool {
		selected := len(f.partitions) == 0 || slices.Contains(f.partitions, p.Partition)
		if !f.unclean && v.inMaintenance(p.Replicas[0]) {
			return true
		}
		return !selected || p.Leader == p.Replicas[0] || f.unclean && p.Leader >= 0
	})
	var replicas []replicaName
	for _, p := range due {
		for _, id := range p.Replicas {
			replicas = append(replicas, replicaName{p.topicPartition, id})
		}
	}
	ends, rows := replicaOffsets(ctx, s, offsetQuery{at: logEnd, anyReplica: true}, replicas), []election{}
	for _, p := range due {
		row := election{topicPartition: p.topicPartition, Before: p.Leader, Leader: p.Leader}
		for _, id := range p.Replicas {
			end := ends[replicaName{p.topicPartition, id}]
			clean := slices.Contains(p.ISR, id) || slices.Contains(p.ELR, id)
			row.Replicas = append(row.Replicas, candidate{id, v.up(id), clean, end.LeaderEpoch, end.Offset})
		}
		rows = append(rows, row)
	}
	return rows, nil
}

func writeElections(w *tabwriter.Writer, rows []election) {
	fmt.Fprintln(w, "TOPIC\tPARTITION\tBROKER\tUP\tELIGIBLE\tLAST EPOCH\tEND\tLEADS")
	word := map[bool]string{true: "yes", false: "no"}
	for _, r := range rows {
		for _, c := range r.Replicas {
			escape.Fprintf(w, "%s\t%d\t%d\t%s\t%s\t%s\t%s\t%s\n", r.Topic, r.Partition, c.Broker, word[c.Up], word[c.Clean],
				known(int64(c.LastEpoch)), known(c.EndOffset), word[c.Broker == r.Leader])
		}
	}
}

func elect(ctx context.Context, s *remote.Session, partitions []topicPartition, unclean bool) error {
	req, set := kmsg.ElectLeadersRequest{Topics: []kmsg.ElectLeadersRequestTopic{}}, kadm.TopicsSet{}
	if unclean {
		req.ElectionType = 1
	}
	for _, tp := range partitions {
		set.Add(tp.Topic, tp.Partition)
	}
	for _, t := range set.Sorted() {
		req.Topics = append(req.Topics, kmsg.ElectLeadersRequestTopic{Topic: t.Topic, Partitions: t.Partitions})
	}
	resp, err := req.RequestWith(ctx, s)
	if err != nil {
		return err
	}
	var failed []error
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 && p.ErrorCode != kerr.ElectionNotNeeded.Code {
				failed = append(failed, fmt.Errorf("%s-%d: %w", t.Topic, p.Partition, remote.Refusal(p.ErrorCode, p.ErrorMessage)))
			}
		}
	}
	if failed != nil {
		return fmt.Errorf("%s failed, first %w; repeat the command when that replica is back (`millrace cluster status`)",
			base.Count(int64(len(failed)), "election"), failed[0])
	}
	return remote.Refusal(resp.ErrorCode, nil)
}
