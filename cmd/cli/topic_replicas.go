package cli

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
)

// setReplicationFactor reassigns the partitions of the named topics, or of all, and returns a result for each topic.
func (a *App) setReplicationFactor(ctx context.Context, s *session, names []string, factor int16, rate rateFlag) ([]topicResult, error) {
	pl, err := s.planner(ctx)
	if err != nil {
		return nil, err
	}
	chosen, err := pl.choose(names)
	if err != nil {
		return nil, err
	}
	results := []topicResult{}
	for i, p := range pl.partitions {
		if !chosen(p) {
			continue
		}
		if !pl.Resize(i, int(factor)) {
			return nil, fmt.Errorf("topic %s: there are brokers for only %s, not %d; "+
				"start or add nodes (`millrace cluster status`), and check cordoned.log.dirs",
				p.Topic, count(int64(len(pl.Replicas(i))), "replica"), factor)
		}
		if p.Partition == 0 {
			results = append(results, topicResult{Topic: p.Topic, ReplicationFactor: factor, Result: "altered"})
		}
	}
	moves, err := pl.moves(chosen)
	if err != nil {
		return nil, err
	}
	return results, a.reassign(ctx, s, pl.clusterView, moves, rate)
}

// choose returns a predicate that matches the partitions of the named topics, or all partitions if names is empty.
func (v *clusterView) choose(names []string) (func(partitionView) bool, error) {
	for _, name := range names {
		if !slices.Contains(v.topics, name) {
			return nil, explain(name, kerr.UnknownTopicOrPartition)
		}
	}
	return func(p partitionView) bool { return len(names) == 0 || slices.Contains(names, p.Topic) }, nil
}

// oneTopicOrAll validates the arguments of a command that takes one topic or --all.
func oneTopicOrAll(cmd *cobra.Command, args []string) error {
	switch all, _ := cmd.Flags().GetBool("all"); {
	case !all:
		return oneTopic(cmd, args)
	case len(args) > 0:
		return usagef("give a topic or --all, not both")
	}
	return nil
}
