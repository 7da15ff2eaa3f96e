package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"millrace/cmd/cli/applycmd"
	"millrace/cmd/cli/base"
	"millrace/cmd/cli/benchcmd"
	"millrace/cmd/cli/diagnosecmd"
	"millrace/cmd/cli/inspectcmd"
	"millrace/cmd/cli/producecmd"
	"millrace/meta/config"
	"millrace/perf"
)

// Exit codes.
const (
	exitDone   = 0
	exitFailed = 1
	exitUsage  = 2
	exitDrift  = 3
)

// Main runs the process's own command line and returns its exit code.
func Main(version string) int {
	a := &base.App{
		Args: os.Args[1:], In: os.Stdin, Out: os.Stdout, Err: os.Stderr, Environ: os.Environ(), Version: version,
		Terminal: term.IsTerminal(int(os.Stderr.Fd())), OutTerminal: term.IsTerminal(int(os.Stdout.Fd())),
		InTerminal: term.IsTerminal(int(os.Stdin.Fd())),
	}
	if bytes, origin := perf.HeapLimit(); bytes > 0 {
		a.HeapLimit = config.Setting{Value: strconv.FormatInt(bytes, 10), Origin: origin}
	}
	return Run(a)
}

// Run runs one command line and returns its exit code.
func Run(a *base.App) int {
	root := rootCommand(a)
	root.SetArgs(resolveCommandFlag(root, a.Args))
	root.SetIn(a.In)
	root.SetOut(a.Out)
	root.SetErr(a.Err)
	if a.Context == nil {
		a.Context = context.Background()
	}
	ran, err := root.ExecuteContextC(context.WithValue(a.Context, base.EnvironKey{}, a.Environ))
	switch {
	case err == nil, base.IsBrokenPipe(err):
		return exitDone
	case errors.Is(err, base.ErrQuiet):
		return exitFailed
	case errors.Is(err, base.ErrDrift):
		return exitDrift
	}
	base.PrintError(a.Err, err)
	var usage *base.UsageError
	if errors.As(err, &usage) || !wasStarted(ran) {
		fmt.Fprintf(a.Err, "Try: %s --help\n", ran.CommandPath())
		return exitUsage
	}
	return exitFailed
}

const startedKey = "started"

// wasStarted reports whether the command's RunE was called. Any error before that is a usage error.
func wasStarted(cmd *cobra.Command) bool { return cmd.Annotations[startedKey] != "" }

func rootCommand(a *base.App) *cobra.Command {
	root := &cobra.Command{
		Use:           "millrace",
		Short:         "A Kafka-wire-compatible broker and its tools",
		SilenceErrors: true,
		SilenceUsage:  true,
		Args:          base.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return base.Usagef("name a command: serve, secure, cluster, topic, shard, group, transaction, mirror, config, user, acl, " +
				"quota, apply, export, produce, consume, top, diagnose, inspect, bench, tune, doctor, health or version")
		},
	}
	root.CompletionOptions.HiddenDefaultCmd = true
	root.SuggestionsMinimumDistance = 2
	root.SetFlagErrorFunc(flagError)
	root.AddCommand(
		serveCommand(a), clusterCommand(a), topicCommand(a), shardCommand(a), groupCommand(a), configCommand(a),
		producecmd.Produce(a), consumeCommand(a), topCommand(a), diagnosecmd.Diagnose(a),
		inspectcmd.Inspect(a), benchcmd.Bench(a), benchcmd.Tune(a),
		doctorCommand(a), versionCommand(a), docsCommand(a), compactCommand(a), secureCommand(a), userCommand(a),
		aclCommand(a), quotaCommand(a), transactionCommand(a), mirrorCommand(a), healthCommand(a), applycmd.Apply(a), applycmd.Export(a),
		kubernetesCommand(a),
	)
	groupHelpByTask(root)
	addAliases(root)
	markStarts(root)
	return root
}

// markStarts wraps every RunE so that Run can distinguish a usage error from a command that ran and failed.
func markStarts(cmd *cobra.Command) {
	if run := cmd.RunE; run != nil {
		cmd.RunE = func(c *cobra.Command, args []string) error {
			if c.Annotations == nil {
				c.Annotations = map[string]string{}
			}
			c.Annotations[startedKey] = "yes"
			return run(c, args)
		}
	}
	for _, sub := range cmd.Commands() {
		markStarts(sub)
	}
}
