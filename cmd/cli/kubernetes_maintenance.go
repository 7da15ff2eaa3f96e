package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/spf13/cobra"

	"millrace/cmd/cli/base"
	"millrace/cmd/offline"
	"millrace/diskio"
	"millrace/internal/escape"
	"millrace/internal/sleep"
	"millrace/node/datadir"
)

const maintenancePoll = 250 * time.Millisecond

// exists tells a missing file from one that cannot be examined.
func exists(path string) (bool, error) {
	_, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

func kubernetesMaintenanceCommand(a *base.App) *cobra.Command {
	return &cobra.Command{
		Use:   "maintenance FILE",
		Short: "Wait while a file exists, which keeps a Pod's broker from starting",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 || args[0] == "" {
				return base.Usagef("name one file: %s FILE", cmd.CommandPath())
			}
			ctx, stop := base.Interruptible(cmd.Context())
			defer stop()
			for first := true; ; first = false {
				if held, err := exists(args[0]); !held {
					return err
				}
				if first {
					fmt.Fprintln(a.Out, "in maintenance: the broker starts when this Pod has left the chart's value `maintenance`; "+
						"until then, run commands with `kubectl exec POD -c maintenance`")
				}
				if !sleep.For(ctx, maintenancePoll) {
					return errors.New("interrupted") // After a success, Kubernetes would start the broker.
				}
			}
		},
	}
}

// dataDirStep completes a command that works on the data directory with a node's cluster state.
func dataDirStep(a *base.App, cmd *cobra.Command, step func(ctx context.Context, a *base.App, dir string) error) *cobra.Command {
	dir := cmd.Flags().StringP("data-dir", "d", "", "the node's data directory; of several, any")
	cmd.Use, cmd.Args = cmd.Use+" --data-dir DIR", base.NoArgs
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if *dir == "" {
			return base.Usagef("name the node's data directory: --data-dir DIR")
		}
		first := datadir.FirstOf(*dir)
		defer a.RestoreOwner(first)
		return step(cmd.Context(), a, first)
	}
	return cmd
}

func kubernetesRejoinCommand(a *base.App) *cobra.Command {
	return dataDirStep(a, &cobra.Command{
		Use:   "rejoin",
		Short: "Move a stopped node's meta directory away, so that it joins its cluster again",
		Long: `Rename the directory meta. The node's next start gets the cluster state from the other nodes, and keeps its partitions.
This is for a node whose volume comes from a snapshot, and for the other survivors after cluster recover.`,
	}, rejoin)
}

func rejoin(ctx context.Context, a *base.App, dir string) error {
	aside, err := offline.Rejoin(ctx, dir)
	if err != nil {
		return err
	}
	if aside != "" {
		escape.Fprintf(a.Out, "moved the cluster state to %s\n", aside)
	}
	_, err = fmt.Fprintln(a.Out, "the next start gets the state from the cluster and keeps the partitions")
	return err
}

func kubernetesPauseCommand(a *base.App) *cobra.Command {
	return dataDirStep(a, &cobra.Command{
		Use: "pause-retention", Short: "Create " + datadir.HoldName + ", which pauses a node's retention and compaction",
	}, pauseRetention)
}

func kubernetesResumeCommand(a *base.App) *cobra.Command {
	return dataDirStep(a, &cobra.Command{Use: "resume-retention", Short: "Remove " + datadir.HoldName}, resumeRetention)
}

// pauseRetention creates the directory too, since an empty node needs the file before its first start.
func pauseRetention(_ context.Context, a *base.App, dir string) error {
	if err := diskio.MakeHostDir(dir); err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	if err := datadir.Hold(dir); err != nil {
		return err
	}
	_, err := fmt.Fprintln(a.Out, "retention and compaction are paused")
	return err
}

func resumeRetention(_ context.Context, a *base.App, dir string) error {
	if _, err := os.Stat(dir); err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	if err := datadir.RemoveHolds(dir); err != nil {
		return err
	}
	_, err := fmt.Fprintln(a.Out, "retention and compaction run")
	return err
}
