package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/node"
)

func topicDeleteCommand(a *base.App) *cobra.Command {
	var (
		flags    remote.Flags
		ifExists bool
		force    bool
		asJSON   bool
	)
	cmd := &cobra.Command{
		Use:   "delete TOPIC...",
		Short: "Delete topics and all their records",
		Args:  base.SomeTopics,
		RunE: func(cmd *cobra.Command, names []string) error {
			return flags.Admin(cmd.Context(), func(ctx context.Context, adm *remote.Session) error {
				if !force {
					if err := protectShareState(ctx, adm, names); err != nil {
						return err
					}
				}
				deleted, err := adm.DeleteTopics(ctx, names...)
				if err != nil {
					return err
				}
				var results []topicResult
				for _, name := range names {
					d, ok := deleted[name]
					r := topicResult{Topic: name, Result: "deleted"}
					switch {
					case !ok:
						r.Result, r.Error = "failed", "topic "+name+": the broker did not answer for it"
					case errors.Is(d.Err, kerr.UnknownTopicOrPartition) && ifExists:
						r.Result = "absent"
					case d.Err != nil:
						r.Result, r.Error = "failed", remote.Explain(name, remote.WithMessage(d.Err, d.ErrMessage)).Error()
					}
					results = append(results, r)
				}
				return reportTopics(a, asJSON, results)
			})
		},
	}
	flags.Add(cmd)
	cmd.Flags().BoolVar(&ifExists, "if-exists", false, "do not fail if a topic does not exist")
	cmd.Flags().BoolVar(&force, "force", false, "also delete "+node.ShareStateTopic+", and with it what share groups have acknowledged")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

// protectShareState refuses to delete the internal topic that holds share groups' acknowledgements. A user's topic of the same
// name may be deleted.
func protectShareState(ctx context.Context, adm *remote.Session, names []string) error {
	if !slices.Contains(names, node.ShareStateTopic) {
		return nil
	}
	topics, err := adm.ListTopicsWithInternal(ctx, node.ShareStateTopic)
	if err != nil || !topics[node.ShareStateTopic].IsInternal {
		return err
	}
	return fmt.Errorf("nothing was deleted: topic %s holds the acknowledgements and delivery counts of all share groups; "+
		"without it they start over where they first began, and get accepted and rejected records again; "+
		"--force deletes it anyway", node.ShareStateTopic)
}
