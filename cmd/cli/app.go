package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"millrace/internal/escape"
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

// App is the environment in which a command line runs. Main fills it in from the process; tests build their own.
type App struct {
	Args     []string // without the program's name
	In       io.Reader
	Out, Err io.Writer
	Environ  []string // NAME=VALUE
	Version  string
	// Terminal reports whether Err is a terminal. If so, progress is shown and logs are plain text.
	Terminal bool
	// InTerminal and OutTerminal report whether In and Out are terminals.
	InTerminal, OutTerminal bool
	// Context cancels the command. If it is nil, context.Background is used.
	Context context.Context

	heapLimit config.Setting // The default of config.MemoryLimit; empty if the process has no limit.
}

// Main runs the process's own command line and returns its exit code.
func Main(version string) int {
	a := &App{
		Args: os.Args[1:], In: os.Stdin, Out: os.Stdout, Err: os.Stderr, Environ: os.Environ(), Version: version,
		Terminal: term.IsTerminal(int(os.Stderr.Fd())), OutTerminal: term.IsTerminal(int(os.Stdout.Fd())),
		InTerminal: term.IsTerminal(int(os.Stdin.Fd())),
	}
	if bytes, origin := perf.HeapLimit(); bytes > 0 {
		a.heapLimit = config.Setting{Value: strconv.FormatInt(bytes, 10), Origin: origin}
	}
	return a.Run()
}

// Run runs one command line and returns its exit code.
func (a *App) Run() int {
	root := a.root()
	root.SetArgs(resolveCommandFlag(root, a.Args))
	root.SetIn(a.In)
	root.SetOut(a.Out)
	root.SetErr(a.Err)
	if a.Context == nil {
		a.Context = context.Background()
	}
	ran, err := root.ExecuteContextC(context.WithValue(a.Context, environKey{}, a.Environ))
	switch {
	case err == nil, isBrokenPipe(err):
		return exitDone
	case errors.Is(err, errQuiet):
		return exitFailed
	case errors.Is(err, errDrift):
		return exitDrift
	}
	printError(a.Err, err)
	var usage *usageError
	if errors.As(err, &usage) || !wasStarted(ran) {
		fmt.Fprintf(a.Err, "Try: %s --help\n", ran.CommandPath())
		return exitUsage
	}
	return exitFailed
}

const startedKey = "started"

// wasStarted reports whether the command's RunE was called. Any error before that is a usage error.
func wasStarted(cmd *cobra.Command) bool { return cmd.Annotations[startedKey] != "" }

func (a *App) root() *cobra.Command {
	root := &cobra.Command{
		Use:           "millrace",
		Short:         "A Kafka-wire-compatible broker and its tools",
		SilenceErrors: true,
		SilenceUsage:  true,
		Args:          noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return usagef("name a command: serve, secure, cluster, topic, shard, group, transaction, mirror, config, user, acl, " +
				"quota, apply, export, produce, consume, top, inspect, bench, tune, doctor, health or version")
		},
	}
	root.CompletionOptions.HiddenDefaultCmd = true
	root.SuggestionsMinimumDistance = 2
	root.SetFlagErrorFunc(flagError)
	root.AddCommand(
		a.serveCommand(), a.clusterCommand(), a.topicCommand(), a.shardCommand(), a.groupCommand(), a.configCommand(),
		a.produceCommand(), a.consumeCommand(), a.topCommand(), a.diagnoseCommand(),
		a.inspectCommand(), a.benchCommand(), a.tuneCommand(),
		a.doctorCommand(), a.versionCommand(), a.docsCommand(), a.compactCommand(), a.secureCommand(), a.userCommand(),
		a.aclCommand(), a.quotaCommand(), a.transactionCommand(), a.mirrorCommand(), a.healthCommand(), a.applyCommand(), a.exportCommand(),
		a.kubernetesCommand(),
	)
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

// printJSON writes v as indented JSON and a newline.
func (a *App) printJSON(v any) error {
	encoder := json.NewEncoder(escape.JSON(a.Out))
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	return encoder.Encode(v)
}
