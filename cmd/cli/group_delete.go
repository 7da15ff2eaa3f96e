package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
)

// groupResult is the result of changing a group or one of its offsets, as --json prints it.
type groupResult struct {
	Group     string `json:"group"`
	Topic     string `json:"topic,omitempty"`
	Partition *int32 `json:"partition,omitempty"`
	Result    string `json:"result"`
	Error     string `json:"error,omitempty"`
}

// reportGroups prints the results of a change, and returns ErrQuiet if any of them is a failure.
func reportGroups(a *base.App, asJSON bool, results []groupResult) error {
	failed := false
	for _, r := range results {
		failed = failed || r.Error != ""
		if asJSON {
			continue
		}
		if r.Error != "" {
			escape.Fprintf(a.Err, "millrace: %s\n", r.Error)
			continue
		}
		line := r.Result + " " + r.Group
		if r.Partition != nil {
			line += fmt.Sprintf(" %s:%d", r.Topic, *r.Partition)
		} else if r.Topic != "" {
			line += " " + r.Topic
		}
		if _, err := fmt.Fprintln(a.Out, escape.Line(line)); err != nil {
			return err
		}
	}
	if asJSON {
		if err := a.PrintJSON(results); err != nil {
			return err
		}
	}
	if failed {
		return base.ErrQuiet
	}
	return nil
}

func groupDeleteCommand(a *base.App) *cobra.Command {
	var (
		flags  remote.Flags
		asJSON bool
	)
	cmd := &cobra.Command{
		Use:   "delete GROUP...",
		Short: "Delete empty groups and their offsets",
		Args:  someGroups,
		RunE: func(cmd *cobra.Command, names []string) error {
			return flags.Admin(cmd.Context(), func(ctx context.Context, adm *remote.Session) error {
				results := []groupResult{}
				for _, name := range names {
					name = escape.ParseID(name)
					r := groupResult{Group: escape.ID(name), Result: "deleted"}
					if deleted, err := adm.DeleteGroup(ctx, name); err != nil {
						r.Result, r.Error = "failed", explainGroup(name, withPolicy(err, deleted.ErrMessage)).Error()
					}
					results = append(results, r)
				}
				return reportGroups(a, asJSON, results)
			})
		},
	}
	flags.Add(cmd)
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

func groupDeleteOffsetsCommand(a *base.App) *cobra.Command {
	var (
		flags  remote.Flags
		topics []string
		asJSON bool
	)
	cmd := &cobra.Command{
		Use:     "delete-offsets GROUP --topic TOPIC[:P,P...]",
		Short:   "Delete a group's committed offsets for some topics",
		Example: "  millrace group delete-offsets billing --topic orders:0,1",
		Args:    oneGroup,
		RunE: func(cmd *cobra.Command, args []string) error {
			group := escape.ParseID(args[0])
			wanted, err := parseGroupTopics(topics)
			if err != nil {
				return err
			}
			if len(wanted) == 0 {
				return base.Usagef("name the topics: --topic TOPIC or --topic TOPIC:P,P")
			}
			return flags.Admin(cmd.Context(), func(ctx context.Context, adm *remote.Session) error {
				set, err := groupPartitions(ctx, adm, wanted)
				if err != nil {
					return err
				}
				deleted, err := adm.DeleteOffsets(ctx, group, set)
				if errors.Is(err, kerr.GroupIDNotFound) {
					if _, other := viewShareGroup(ctx, adm, group); other == nil {
						results, err := deleteShareOffsets(ctx, adm, group, wanted)
						if err != nil {
							return err
						}
						return reportGroups(a, asJSON, results)
					}
				}
				if err != nil {
					return explainGroup(group, err)
				}
				results := []groupResult{}
				for _, tp := range partitionsOf(set) {
					r := groupResult{Group: escape.ID(group), Topic: tp.Topic, Partition: &tp.Partition, Result: "deleted"}
					failure, ok := deleted.Lookup(tp.Topic, tp.Partition)
					if !ok {
						failure = fmt.Errorf("the broker did not answer for it")
					}
					if failure != nil {
						r.Result, r.Error = "failed", explainGroup(group, fmt.Errorf("%s:%d: %w", tp.Topic, tp.Partition, failure)).Error()
					}
					results = append(results, r)
				}
				return reportGroups(a, asJSON, results)
			})
		},
	}
	flags.Add(cmd)
	cmd.Flags().StringArrayVarP(&topics, "topic", "t", nil, "TOPIC, or TOPIC:P,P for some partitions; repeatable")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

// parseGroupTopics parses values of the form TOPIC or TOPIC:P,P. A topic without partitions means all of its partitions.
func parseGroupTopics(texts []string) (map[string][]int32, error) {
	wanted := map[string][]int32{}
	for _, text := range texts {
		topic, list, some := strings.Cut(text, ":")
		if _, twice := wanted[topic]; twice || topic == "" {
			return nil, base.Usagef("--topic %q is empty or repeats a topic", text)
		}
		wanted[topic] = nil
		if !some {
			continue
		}
		for _, number := range strings.Split(list, ",") {
			p, err := strconv.ParseInt(number, 10, 32)
			if err != nil || p < 0 {
				return nil, base.Usagef("--topic %q: %q is not a partition; write TOPIC:0,1", text, number)
			}
			wanted[topic] = append(wanted[topic], int32(p))
		}
	}
	return wanted, nil
}

// groupPartitions resolves the wanted topics to existing partitions.
func groupPartitions(ctx context.Context, adm *remote.Session, wanted map[string][]int32) (kadm.TopicsSet, error) {
	set := kadm.TopicsSet{}
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		one, err := topicPartitions(ctx, adm, []string{name}, wanted[name])
		if err != nil {
			return nil, err
		}
		set.Merge(one)
	}
	return set, nil
}
