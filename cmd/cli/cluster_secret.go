package cli

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/spf13/cobra"

	"millrace/cmd/cli/base"
	"millrace/cmd/owner"
	"millrace/internal/escape"
	"millrace/netio/peer"
)

func clusterSecretCommand(a *base.App) *cobra.Command {
	return &cobra.Command{
		Use:   "secret FILE",
		Short: "Create the secret that the nodes of a cluster share",
		Long: `Write a random secret to FILE, readable only by its owner. An existing file is never overwritten.

Run this once per cluster, copy the file to every node, and start each with --cluster-secret FILE. Nodes that reach each
other over loopback need no secret.

To change the secret, create a new file and restart the nodes one by one with it and with
--set millrace.cluster.previous.secret.file=OLD. Then restart them one by one without that setting.`,
		Example: "  millrace cluster secret cluster.secret",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 || args[0] == "" || args[0] == "-" {
				return base.Usagef("name one file to create, for example: millrace cluster secret cluster.secret")
			}
			return nil
		},
		RunE: func(_ *cobra.Command, args []string) error {
			switch err := peer.WriteSecret(args[0]); {
			case errors.Is(err, fs.ErrExist):
				return fmt.Errorf("%s already exists and was not changed; "+
					"if it is the cluster's secret, copy it to the other nodes, otherwise name a new file", args[0])
			case err != nil:
				return fmt.Errorf("%w; name a file in an existing, writable directory", err)
			}
			if err := owner.Inherit(args[0]); err != nil {
				escape.Fprintf(a.Err, "warning: only root can read the secret: %v\n", err)
			}
			escape.Fprintf(a.Out, "Created %s. Copy it to every node and start each with --cluster-secret %s\n", args[0], args[0])
			return nil
		},
	}
}
