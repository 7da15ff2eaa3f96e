package cli

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io/fs"
	"os"

	"github.com/spf13/cobra"

	"millrace/cmd/cli/base"
	"millrace/cmd/kubernetes"
	"millrace/internal/escape"
)

func kubernetesCommand(a *base.App) *cobra.Command {
	var accountDir string
	open := func() (*kubernetes.Client, error) {
		if accountDir == "" {
			return nil, base.Usagef("name the directory of the service account's token with --account DIR")
		}
		return kubernetes.Open(accountDir, a.Environ)
	}
	cmd := parentCommand("kubernetes", "Steps for the Helm chart's Pods, which have no shell", kubernetesSecretCommand(a, open),
		kubernetesRackCommand(open), kubernetesMaintenanceCommand(a), kubernetesRejoinCommand(a),
		kubernetesPauseCommand(a), kubernetesResumeCommand(a), kubernetesRequireLoginsCommand())
	cmd.PersistentFlags().StringVar(&accountDir, "account", "",
		"`DIR` with the service account's token, ca.crt and namespace, for secret and rack")
	return cmd
}

func kubernetesSecretCommand(a *base.App, open func() (*kubernetes.Client, error)) *cobra.Command {
	return &cobra.Command{
		Use:   "secret NAME",
		Short: "Create a Secret with random credentials, unless it exists",
		Long:  "Create the Secret NAME with random values for cluster.secret, admin-token and admin-password. An existing one stays.",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 {
				return base.Usagef("name one Secret: %s NAME", cmd.CommandPath())
			}
			client, err := open()
			if err != nil {
				return err
			}
			created, err := client.CreateSecret(cmd.Context(), args[0], map[string]string{
				"cluster.secret": rand.Text() + rand.Text(), "admin-token": rand.Text(), "admin-password": rand.Text(),
			})
			if created {
				escape.Fprintf(a.Out, "created the Secret %s\n", args[0])
			} else if err == nil {
				escape.Fprintf(a.Out, "the Secret %s exists and was not changed\n", args[0])
			}
			return err
		},
	}
}

func kubernetesRackCommand(open func() (*kubernetes.Client, error)) *cobra.Command {
	return &cobra.Command{
		Use:   "rack NODE LABEL FILE",
		Short: "Write a Node's label to a file, for broker.rack.file",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 3 {
				return base.Usagef("name a Node, its label and the file to write: %s NODE LABEL FILE", cmd.CommandPath())
			}
			client, err := open()
			if err != nil {
				return err
			}
			rack, err := client.NodeLabel(cmd.Context(), args[0], args[1])
			if err != nil {
				return err
			}
			return os.WriteFile(args[2], []byte(rack+"\n"), 0o644)
		},
	}
}

func kubernetesRequireLoginsCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "require-logins FILE",
		Short: "Fail if a release's client config exists and has no login",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 || args[0] == "" {
				return base.Usagef("name one file: %s FILE", cmd.CommandPath())
			}
			text, err := os.ReadFile(args[0])
			switch {
			case errors.Is(err, fs.ErrNotExist): // Some tools run the hooks of an upgrade before the first install too.
				return nil
			case err != nil, bytes.Contains(text, []byte("security.protocol=SASL_")):
				return err
			}
			return errors.New("this release has no logins, which are now the default and would lock its clients out: " +
				"set auth.enabled=false to keep it open, or auth.enabled=true to turn them on")
		},
	}
}
