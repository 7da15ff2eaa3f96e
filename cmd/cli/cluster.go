package cli

import (
	"strings"

	"github.com/spf13/cobra"
)

func (a *App) clusterCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cluster",
		Short: "Set up and operate a cluster of brokers",
		Args:  noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var names []string
			for _, sub := range cmd.Commands() {
				names = append(names, sub.Name())
			}
			return usagef("name a subcommand: %s", strings.Join(names, ", "))
		},
	}
	cmd.AddCommand(a.clusterSecretCommand())
	cmd.AddCommand(a.clusterRecoverCommand(), a.clusterRestoreCommand(), a.clusterUploadCommand())
	cmd.AddCommand(a.clusterStatusCommand(), a.clusterBalanceCommand(), a.clusterRemoveCommand(), a.clusterShrinkCommand())
	cmd.AddCommand(a.clusterDrainCommand(), a.clusterMaintenanceCommand(), a.clusterUpgradeCommand())
	return cmd
}
