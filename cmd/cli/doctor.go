package cli

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/cmd/doctor"
	"millrace/cmd/settings"
	"millrace/internal/escape"
	"millrace/meta/config"
)

func doctorCommand(a *base.App) *cobra.Command {
	var flags settings.Flags
	var client remote.Flags
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "doctor [FILE]",
		Short: "Check this host and its peers, and suggest fixes",
		Long: `Check this host for running a broker: kernel, io_uring, file system, limits, memory settings, free space and
clock. Each data directory is checked, and none is changed. The exit code is 1 if a serious problem is found.

For a cluster, each node is checked too: reachable, same secret, same cluster, round trip, advertised host and
min.insync.replicas. The addresses come from --cluster, the settings or the data directory of a member. With --config
or --set, a node's settings and certificates are checked before its first start.

The configured object store is tested with one small object, which is deleted again.

To find nodes that are down, offline partitions, failing uploads and hanging transactions, doctor queries the broker on the data
directory, or the one that --broker or --client-config names. If no broker runs on the directory, $MILLRACE_CLIENT_CONFIG
names it too. For a named cluster it also checks that the advertised addresses work from here.

In the container image, --container is the default.`,
		Example: `  millrace doctor --data-dir ./data
  millrace doctor --cluster a:9093,b:9093,c:9093 --cluster-secret cluster.secret
  millrace doctor --config /etc/millrace/broker.properties`,
		Args: configArgument,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := base.RefuseEmpty(cmd, "data-dir", "config", "cluster-secret", "client-config"); err != nil {
				return err
			}
			configured := flags.ConfigFile != "" || len(flags.Set) > 0 || flags.KafkaEnv || flags.Container
			inImage := settings.InImage(a.Environ)
			if inImage && !configured && !cmd.Flags().Changed("data-dir") {
				// The broker's own command line may complete the environment. Without it, the volume can still be checked.
				_, err := loadSettings(a, settings.Flags{Container: true})
				configured, flags.Container, flags.DataDir = err == nil, err == nil, settings.VolumeDir()
			}
			if configured && !cmd.Flags().Changed("data-dir") {
				flags.DataDir = "" // the settings name it
			}
			loaded, err := doctorSettings(a, flags, configured)
			if err != nil {
				return err
			}
			host := doctor.System(loaded.DataDirs)
			host.Disk.Backend, host.Disk.RingBytesMin = loaded.IOBackend, loaded.GivenRingBytesMin()
			host.InContainer = inImage || flags.Container
			findings := slices.Concat(doctor.Check(host), doctor.Settings(loaded), doctor.Peers(cmd.Context(), loaded, configured))
			if flags.Container && !client.Given("broker") {
				findings = append(findings, doctor.Reach(loaded)...)
			}
			findings = slices.Concat(findings, checkStore(cmd.Context(), a, loaded), checkBroker(cmd.Context(), &client, loaded))
			if err := printFindings(a, findings, asJSON); err != nil {
				return err
			}
			for _, f := range findings {
				if f.Level == doctor.Serious {
					return base.ErrQuiet
				}
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&flags.DataDir, "data-dir", ".", "directory that the broker keeps its data in, or several separated by commas")
	cmd.Flags().StringVarP(&flags.ConfigFile, "config", "c", "", "properties file with the node's settings")
	cmd.Flags().StringArrayVarP(&flags.Set, "set", "s", nil, "KEY=VALUE of a setting; repeatable")
	cmd.Flags().StringArrayVar(&flags.Cluster, "cluster", nil, "peer addresses to check, as `HOST:PORT,...`")
	cmd.Flags().StringVar(&flags.ClusterSecret, "cluster-secret", "", "`FILE` with the secret that all nodes share")
	client.Add(cmd)
	cmd.Flags().Lookup("broker").DefValue = "the one that runs on the data directory"
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	addImageFlags(cmd, &flags)
	return cmd
}

// doctorSettings reads the settings as serve does. A faulty environment does not prevent a check of the host alone.
func doctorSettings(a *base.App, flags settings.Flags, configured bool) (*config.Broker, error) {
	loaded, err := loadSettings(a, flags)
	switch {
	case err == nil:
		return loaded, nil
	case configured || flags.Cluster != nil || flags.ClusterSecret != "":
		return nil, base.Usagef("settings:%s", listed(err))
	}
	dirs, err := base.DataDirs(flags.DataDir)
	return &config.Broker{DataDirs: dirs}, err
}

func printFindings(a *base.App, findings []doctor.Finding, asJSON bool) error {
	if asJSON {
		return a.PrintJSON(findings)
	}
	for _, f := range findings {
		what := f.Check
		if f.Directory != "" {
			what = f.Directory + ": " + what
		}
		line := fmt.Sprintf("%-8s %s: %s\n", f.Level, what, f.Found)
		if f.Says != "" {
			line += fmt.Sprintf("         %s\n", f.Says)
		}
		if f.Repair != "" {
			line += fmt.Sprintf("         repair: %s\n", f.Repair)
		}
		if _, err := fmt.Fprint(a.Out, escape.Text(line)); err != nil {
			return err
		}
	}
	return nil
}
