package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
)

func topicCommand(a *base.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "topic",
		Short: "Create, list, describe, alter and delete topics; delete old records; elect leaders",
		Args:  base.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			return base.Usagef("name a subcommand: create, list, describe, alter, elect, delete or delete-records")
		},
	}
	cmd.AddCommand(topicCreateCommand(a), topicListCommand(a), topicDescribeCommand(a), topicAlterCommand(a), topicDeleteCommand(a),
		topicDeleteRecordsCommand(a), topicElectCommand(a))
	return cmd
}

// topicResult is the result of changing one topic, as --json prints it.
type topicResult struct {
	Topic             string `json:"topic"`
	ID                string `json:"id,omitempty"`
	Partitions        int32  `json:"partitions,omitempty"`
	ReplicationFactor int16  `json:"replication_factor,omitempty"`
	Result            string `json:"result"`
	Error             string `json:"error,omitempty"`
}

// reportTopics prints the results of a change, and returns ErrQuiet if any of them is a failure.
func reportTopics(a *base.App, asJSON bool, results []topicResult) error {
	failed := false
	for _, r := range results {
		failed = failed || r.Error != ""
	}
	if asJSON {
		if err := a.PrintJSON(results); err != nil {
			return err
		}
		if failed {
			return base.ErrQuiet
		}
		return nil
	}
	for _, r := range results {
		if r.Error != "" {
			escape.Fprintf(a.Err, "millrace: %s\n", r.Error)
			continue
		}
		line := fmt.Sprintf("%s %s", r.Result, r.Topic)
		if r.Partitions > 0 {
			line += fmt.Sprintf(", %s", base.Count(int64(r.Partitions), "partition"))
		}
		if _, err := fmt.Fprintln(a.Out, escape.Line(line)); err != nil {
			return err
		}
	}
	if failed {
		return base.ErrQuiet
	}
	return nil
}

// parseConfigs reads NAME=VALUE pairs of a topic's configs.
func parseConfigs(a *base.App, flag string, pairs []string) (map[string]*string, error) {
	configs := map[string]*string{}
	for _, pair := range pairs {
		name, value, ok := strings.Cut(pair, "=")
		name = strings.TrimSpace(name)
		if !ok || name == "" {
			return nil, base.Usagef("--%s %q is not NAME=VALUE", flag, pair)
		}
		if configs[name] != nil {
			return nil, base.Usagef("--%s sets %s twice", flag, name)
		}
		plain, err := base.ConfigValue(name, value)
		if err != nil {
			return nil, err
		}
		warnOfShortRetention(a, name, value)
		configs[name] = &plain
	}
	return configs, nil
}

// topics asks for the named topics, or for all, sorted by name.
func topics(ctx context.Context, adm *remote.Session, names ...string) ([]kadm.TopicDetail, error) {
	details, err := adm.ListTopicsWithInternal(ctx, names...)
	if err != nil {
		return nil, err
	}
	list := make([]kadm.TopicDetail, 0, len(details))
	for _, d := range details {
		list = append(list, d)
	}
	slices.SortFunc(list, func(a, b kadm.TopicDetail) int { return cmp.Compare(a.Topic, b.Topic) })
	return list, nil
}
