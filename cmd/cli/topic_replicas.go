package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
)

// setReplicationFactor reassigns the partitions of the named topics, or of all, and returns a result for each topic.
func setReplicationFactor(ctx context.Context, a *base.App, s *remote.Session, names []string, f alterFlags) ([]topicResult, error) {
	pl, err := newPlanner(ctx, s, planOptions{roomFlags: f.room})
	if err != nil {
		return nil, err
	}
	chosen, err := pl.choose(names)
	if err != nil {
		return nil, err
	}
	short := pl.Resize(func(i int) int {
		if chosen(pl.partitions[i]) {
			return int(f.factor)
		}
		return len(pl.Replicas(i))
	})

	outcome := "altered"
	if f.dryRun {
		outcome = "would alter"
	}
	results := []topicResult{}
	for i, p := range pl.partitions {
		if !chosen(p) {
			continue
		}
		if len(pl.Replicas(i)) < int(f.factor) {
			return nil, fmt.Errorf("topic %s: there are brokers for only %s, not %d; "+
				"start or add nodes (`millrace cluster status`), end any maintenance, and check cordoned.log.dirs",
				p.Topic, base.Count(int64(len(pl.Replicas(i))), "replica"), f.factor)
		}
		if p.Partition == 0 {
			results = append(results, topicResult{Topic: p.Topic, ReplicationFactor: f.factor, Result: outcome})
		}
	}
	moves, err := pl.moves(chosen)
	switch err = cmp.Or(err, pl.refusal(short)); {
	case err != nil:
		return nil, err
	case !f.dryRun:
		err = relocate(ctx, a, s, pl.clusterView, moves, pl.arrivals(), f.throttle)
	case !f.asJSON:
		err = a.Table(func(w *tabwriter.Writer) { writeMoves(w, moves) })
	}
	return results, err
}

// choose returns a predicate that matches the partitions of the named topics, or all partitions if names is empty.
func (v *clusterView) choose(names []string) (func(partitionView) bool, error) {
	for _, name := range names {
		if !slices.Contains(v.topics, name) {
			return nil, remote.Explain(name, kerr.UnknownTopicOrPartition)
		}
	}
	return func(p partitionView) bool { return len(names) == 0 || slices.Contains(names, p.Topic) }, nil
}

// oneTopicOrAll validates the arguments of a command that takes one topic or --all.
func oneTopicOrAll(cmd *cobra.Command, args []string) error {
	switch all, _ := cmd.Flags().GetBool("all"); {
	case !all:
		return base.OneTopic(cmd, args)
	case len(args) > 0:
		return base.Usagef("give a topic or --all, not both")
	}
	return nil
}
