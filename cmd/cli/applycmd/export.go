package applycmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/cmd/cli/strimzi"
	"millrace/internal/escape"
)

// Export returns the command `millrace export`.
func Export(a *base.App) *cobra.Command {
	var flags remote.Flags
	var label string
	cmd := &cobra.Command{
		Use: "export [topics|users]", Short: "Print the topics, users, ACLs and quotas of any Kafka-compatible cluster as files for apply",
		Long: `Print the topics, users, ACLs and quotas of any Kafka-compatible cluster as Strimzi's KafkaTopic and KafkaUser files,
which apply reads. No cluster reveals passwords. A warning names whatever the files cannot express.`,
		Example: `  millrace export --broker kafka1:9092 > kafka/all.yaml
  millrace export topics --strimzi-cluster my-cluster`,
		ValidArgs: []string{"topics", "users"},
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 || len(args) == 1 && !slices.Contains(cmd.ValidArgs, args[0]) {
				return base.Usagef("export takes topics, users, or no argument for both")
			}
			return base.RefuseEmpty(cmd, "strimzi-cluster")
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			return flags.Admin(cmd.Context(), func(ctx context.Context, s *remote.Session) error {
				return export(ctx, a, s, !slices.Contains(args, "users"), !slices.Contains(args, "topics"), label)
			})
		},
	}
	flags.Add(cmd)
	cmd.Flags().StringVar(&label, "strimzi-cluster", "", "give each resource the label strimzi.io/cluster=`NAME`, which Strimzi needs")
	return cmd
}

// export prints nothing unless it has read everything, because apply --prune would take a part for the whole.
func export(ctx context.Context, a *base.App, s *remote.Session, topics, users bool, label string) error {
	cluster := strimzi.NewCluster()
	if topics {
		if err := describeTopics(ctx, s, cluster, nil); err != nil {
			return err
		}
	}
	if users {
		_, omitted, err := describeUsers(ctx, s, cluster)
		if err != nil {
			return fmt.Errorf("%w; `millrace export topics` leaves the users out", err)
		}
		for _, what := range omitted {
			escape.Fprintf(a.Err, "warning: left out, because no KafkaUser can express it: %s\n", what)
		}
	}
	text, warnings, err := strimzi.Export(cluster, label)
	if err != nil {
		return err
	}
	for _, warning := range warnings {
		escape.Fprintf(a.Err, "warning: %s\n", warning)
	}
	if len(text) == 0 {
		fmt.Fprintln(a.Err, "warning: found nothing to export; topics that this user may not describe are hidden")
	}
	_, err = a.Out.Write(text)
	return err
}
