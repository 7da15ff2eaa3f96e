package cli

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"millrace/cmd/broker"
	"millrace/cmd/cli/base"
	"millrace/cmd/offline"
	"millrace/internal/escape"
	"millrace/internal/sys"
	"millrace/meta"
	"millrace/node/datadir"
)

func clusterRecoverCommand(a *base.App) *cobra.Command {
	var (
		dirs   string
		dryRun bool
	)
	cmd := &cobra.Command{
		Use:   "recover --data-dir DIR",
		Short: "Restart a cluster from one node after a majority is lost, or from an old copy",
		Long: `Make a stopped node the only voter of its cluster. Changes of topics, configs, users, ACLs and group offsets that had
not reached this node are lost. If the other nodes can be started again, do that instead.

Stop all surviving nodes and run this command on each; it prints the term and index of the last entry. Then run it with
--dry-run=false on one node only, the one with the highest term and, among those, the highest index, and start that node.

Every other node is refused until its meta directory is moved away. It then joins again under its node id and keeps its
partitions. A partition whose in-sync replicas are all lost has no leader until an unclean election.

The command is also needed after all data directories, or a single broker's, were restored from old copies. Such a broker
writes nothing to its object store until it is recovered. It then adopts the records there. The copy may have shorter
retention settings, so the command creates the file retention.hold. Remove it once the topics' configs are right.`,
		Example: `  millrace cluster recover --data-dir /var/lib/millrace
  millrace cluster recover --data-dir /var/lib/millrace --dry-run=false`,
		Args: base.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if dirs == "" {
				return base.Usagef("name the surviving node's data directory: --data-dir DIR")
			}
			dir := datadir.FirstOf(strings.Split(dirs, ",")...)
			defer a.RestoreOwner(dir)
			show := func(s *meta.Survivor) { printSurvivor(a, s) }
			if err := offline.Recover(cmd.Context(), dir, !dryRun, show); err != nil {
				return err
			}
			switch member := broker.IsMember([]string{dir}); {
			case dryRun && member:
				fmt.Fprintln(a.Out, "Nothing was changed. Add --dry-run=false on the survivor with the highest term and index.")
			case dryRun:
				fmt.Fprintln(a.Out, "Nothing was changed. Make sure that no other copy of this broker runs, then add --dry-run=false.")
			case !member:
				fmt.Fprintln(a.Out, "Start the broker. It will not reuse an earlier epoch or producer id, and takes over its object store.")
			default:
				fmt.Fprintln(a.Out,
					"This node is now the only voter. Start it; on every other node, move the meta directory away before starting.")
			}
			hold := filepath.Join(dir, datadir.HoldName)
			if _, err := sys.Stat(hold); err == nil && !dryRun {
				escape.Fprintf(a.Out, "Retention and compaction are paused, since this state may have older configs. "+
					"Check the topics' retention, then remove %s. "+
					"In a cluster, create that file on every other node too before it starts.\n", hold)
			}
			return nil
		},
	}
	cmd.Flags().StringVarP(&dirs, "data-dir", "d", "", "data directory of the stopped node, as given to serve")
	cmd.Flags().BoolVar(&dryRun, "dry-run", true, "only show the node's cluster state")
	return cmd
}

func printSurvivor(a *base.App, s *meta.Survivor) {
	escape.Fprintf(a.Out, "Node %d of cluster %s: last entry at term %d, index %d\n", s.NodeID, s.ClusterID, s.Term, s.Index)
	if s.FromCopy {
		fmt.Fprintln(a.Out, "Its Raft log is gone; this state is from meta.copy, saved at its last snapshot, start or clean stop.")
	}
	for _, m := range s.Members {
		role := ""
		if m.Voter {
			role = " (voter)"
		}
		escape.Fprintf(a.Out, "  node %d at %s%s\n", m.NodeID, m.Address, role)
	}
}
