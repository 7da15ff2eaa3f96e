package cli

import (
	"strings"

	"github.com/spf13/cobra"

	"millrace/cmd/cli/base"
)

func clusterCommand(a *base.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cluster",
		Short: "Set up and operate a cluster of brokers",
		Args:  base.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var names []string
			for _, sub := range cmd.Commands() {
				names = append(names, sub.Name())
			}
			return base.Usagef("name a subcommand: %s", strings.Join(names, ", "))
		},
	}
	cmd.AddCommand(clusterSecretCommand(a))
	cmd.AddCommand(clusterRecoverCommand(a), clusterRestoreCommand(a), clusterUploadCommand(a))
	cmd.AddCommand(clusterStatusCommand(a), clusterBalanceCommand(a), clusterRemoveCommand(a), clusterShrinkCommand(a))
	cmd.AddCommand(clusterDrainCommand(a), clusterMaintenanceCommand(a), clusterPinsCommand(a), clusterUpgradeCommand(a))
	return cmd
}
