package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/cmd/clientconfig"
	"millrace/internal/escape"
	"millrace/internal/sleep"
	"millrace/mirror"
)

func mirrorCommand(a *base.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "mirror",
		Short: "Copy a running Kafka into this cluster at the same offsets, and take over from it",
		Args:  base.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return base.Usagef("name a subcommand: %s", base.CommandNames(cmd))
		},
	}
	cmd.AddCommand(mirrorStartCommand(a), mirrorStatusCommand(a), mirrorPromoteCommand(a), mirrorAcknowledgeCommand(a))
	return cmd
}

// mirrorTimeout is the default of --timeout for the commands that wait for the source.
const mirrorTimeout = mirror.PromoteTimeout + 5*time.Second

// ifGiven returns a pointer to value if the flag is on the command line, and nil otherwise.
func ifGiven[T any](cmd *cobra.Command, flag string, value T) *T {
	if !cmd.Flags().Changed(flag) {
		return nil
	}
	return &value
}

type mirrorStartFlags struct {
	configFile, topics, exclude, throttle string
}

func (f *mirrorStartFlags) request(cmd *cobra.Command, sources []string) (r mirror.StartRequest, err error) {
	r.Addresses = clientconfig.Addresses(sources...)
	if len(r.Addresses) == 0 {
		return r, base.Usagef("source %q is not HOST:PORT", strings.Join(sources, ","))
	}
	for _, address := range r.Addresses {
		if _, _, err := net.SplitHostPort(address); err != nil {
			return r, base.Usagef("source %q is not HOST:PORT", address)
		}
	}
	var rate rateFlag
	if cmd.Flags().Changed("throttle") && f.throttle != "0" {
		if err := rate.Set(f.throttle); err != nil {
			return r, base.Usagef("--throttle: %w", err)
		}
	}
	if f.configFile != "" {
		f.configFile, err = filepath.Abs(f.configFile)
	}
	r.ConfigFile, r.BytesPerSecond = ifGiven(cmd, "source-config", f.configFile), ifGiven(cmd, "throttle", int64(rate))
	r.Topics, r.Exclude = ifGiven(cmd, "topics", f.topics), ifGiven(cmd, "exclude", f.exclude)
	if err == nil {
		err = base.RefuseEmpty(cmd, "topics")
	}
	return r, err
}

func mirrorStartCommand(a *base.App) *cobra.Command {
	var (
		admin  remote.AdminClient
		f      mirrorStartFlags
		asJSON bool
	)
	cmd := &cobra.Command{
		Use:   "start HOST:PORT[,...]",
		Short: "Start mirroring a source cluster, or change the mirror's settings",
		Long: `Copy the topics of a Kafka or millrace cluster with their offsets, configs and committed offsets, and its ACLs and quotas,
and keep following it. Clients can read the copies but not write them. The source is only read.

Run it again to change addresses or flags; those that you omit keep their values. The brokers need millrace.admin.write=true.`,
		Example: `  millrace mirror start kafka1:9092
  millrace mirror start kafka1:9093,kafka2:9093 --source-config /etc/millrace/source.properties --exclude 'test-.*' --throttle 50MB`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return base.Usagef("name a broker of the source: millrace mirror start HOST:PORT")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			request, err := f.request(cmd, args)
			if err != nil {
				return err
			}
			var started mirror.Started
			if err := admin.Post(cmd, a.Environ, "mirror/start", request, &started); err != nil {
				return err
			}
			if asJSON {
				return a.PrintJSON(started)
			}
			if space := started.Space; space != nil {
				fmt.Fprintf(a.Out,
					"what is left to copy takes %s with its replicas; %s are free\n",
					base.Size(space.NeededBytes), base.Size(space.FreeBytes))
			}
			printMirrorNotes(a, started.Skipped, started.Notes)
			_, err = escape.Fprintf(a.Out, "mirroring %s of cluster %s; `millrace mirror status` shows the progress\n",
				base.Count(int64(len(started.Topics)), "topic"), started.ClusterID)
			return err
		},
	}
	admin.AddFlags(cmd, mirrorTimeout)
	flags := cmd.Flags()
	flags.StringVar(&f.configFile, "source-config", "",
		"`FILE` of Kafka client properties with TLS and login for the source; every node reads it at this path")
	flags.StringVar(&f.topics, "topics", "", "`REGEX` of whole names to copy (default: all); a leading __ must be written explicitly")
	flags.StringVar(&f.exclude, "exclude", "", "`REGEX` of whole names to leave out")
	flags.StringVar(&f.throttle, "throttle", "",
		"`RATE` in bytes per second, like 50MB, that all nodes together fetch; 0 removes the limit")
	flags.BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

func noteText(n mirror.TopicNote) string {
	if n.Topic == "" {
		return n.Text
	}
	return "topic " + n.Topic + ": " + n.Text
}

func printMirrorNotes(a *base.App, skipped, notes []mirror.TopicNote) {
	for _, n := range skipped {
		escape.Fprintf(a.Out, "not mirrored: %s\n", noteText(n))
	}
	for _, n := range notes {
		escape.Fprintf(a.Out, "note: %s\n", noteText(n))
	}
}

func topicsOrAll(all *bool) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		switch {
		case *all && len(args) > 0:
			return base.Usagef("name topics or give --all, but not both")
		case !*all && len(args) == 0:
			return base.Usagef("name topics or give --all")
		}
		return nil
	}
}

func mirrorAcknowledgeCommand(a *base.App) *cobra.Command {
	var (
		admin   remote.AdminClient
		request mirror.AcknowledgeRequest
		asJSON  bool
	)
	cmd := &cobra.Command{
		Use:   "acknowledge TOPIC... | --all",
		Short: "Accept the missed and stray records that status reports",
		Long: `Accept that topics lack records which the source deleted before they were copied, or accepted after the promotion.
They no longer count for status --check and the metrics. Later ones do.`,
		Args: topicsOrAll(&request.All),
		RunE: func(cmd *cobra.Command, args []string) error {
			request.Topics = args
			var acknowledged mirror.Acknowledgement
			if err := admin.Post(cmd, a.Environ, "mirror/acknowledge", request, &acknowledged); err != nil {
				return err
			}
			if asJSON {
				return a.PrintJSON(acknowledged)
			}
			for _, n := range acknowledged.Faults {
				escape.Fprintf(a.Out, "%s\n", noteText(n))
			}
			_, err := fmt.Fprintf(a.Out, "acknowledged %s\n", base.Count(int64(len(acknowledged.Faults)), "fault"))
			return err
		},
	}
	admin.AddFlags(cmd, mirrorTimeout)
	cmd.Flags().BoolVar(&request.All, "all", false, "all topics that are or were mirrored")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

func mirrorPromoteCommand(a *base.App) *cobra.Command {
	var (
		admin   remote.AdminClient
		request mirror.PromoteRequest
		asJSON  bool
	)
	cmd := &cobra.Command{
		Use:   "promote TOPIC... | --all",
		Short: "Stop mirroring topics and make them writable",
		Long: `Stop the producers, let the consumers commit and stop, promote, and start both with this cluster's address.

It is refused while the source has a writer, an open transaction or a live group on the topics. All topics are promoted or
none, and the command can be repeated after any failure. It waits for as long as the copy is catching up. Only --fence
changes the source.`,
		Example: `  millrace mirror promote orders payments
  millrace mirror promote --all --fence
  millrace mirror promote --all --force`,
		Args: topicsOrAll(&request.All),
		RunE: func(cmd *cobra.Command, args []string) error {
			request.Topics = args
			if request.Fence && request.Force {
				return base.Usagef("--force does not contact the source, so it cannot --fence it")
			}
			ctx, stop := base.Interruptible(cmd.Context())
			defer stop()
			cmd.SetContext(ctx)
			if err := admin.Prepare(cmd, a.Environ); err != nil { // A failure here leaves no doubt about the outcome.
				return err
			}
			promotion, err := promote(a, cmd, &admin, request)
			if err != nil {
				return err
			}
			if asJSON {
				return a.PrintJSON(promotion)
			}
			return printPromotion(a, request, promotion)
		},
	}
	admin.AddFlags(cmd, mirrorTimeout)
	flags := cmd.Flags()
	flags.BoolVar(&request.All, "all", false, "promote all mirror topics, and end the mirror")
	flags.BoolVar(&request.Fence, "fence", false, "first stop the writes to the topics on the source, and print how to undo that")
	flags.BoolVar(&request.Force, "force", false,
		"promote without the source: records not yet copied are lost, and open transactions are aborted")
	flags.BoolVar(&request.DryRun, "dry-run", false, "only check")
	flags.BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

// promotePause lets the mirror copy offsets and configs between two attempts at a promotion.
const promotePause = time.Second

// promote repeats the request while the copy catches up, and prints the progress.
func promote(
	a *base.App, cmd *cobra.Command, admin *remote.AdminClient, request mirror.PromoteRequest,
) (promotion mirror.Promotion, _ error) {
	for ctx := cmd.Context(); ; {
		switch err := admin.Post(cmd, a.Environ, "mirror/promote", request, &promotion); {
		case errors.As(err, new(remote.TooEarlyError)) && !request.DryRun:
			progress, _, _ := strings.Cut(err.Error(), "\n") // without the commands that lift fences
			escape.Fprintf(a.Err, "%s\n", progress)
			if !sleep.For(ctx, promotePause) {
				return promotion, fmt.Errorf("interrupted, and nothing is promoted: %w", err)
			}
		case errors.Is(err, io.EOF), errors.Is(err, syscall.ECONNRESET), errors.Is(err, context.DeadlineExceeded),
			err != nil && ctx.Err() != nil:
			return promotion, fmt.Errorf("the outcome is not known, and with --fence the source may be fenced: "+
				"repeat the command (%w)", err)
		default:
			return promotion, err
		}
	}
}

func printPromotion(a *base.App, request mirror.PromoteRequest, p mirror.Promotion) error {
	var text strings.Builder
	verb, ended := "promoted", "the mirror has ended"
	if request.DryRun {
		verb, ended = "would promote", "the mirror would end"
	}
	for _, t := range p.Topics {
		lag := ""
		if t.Lag == nil {
			lag = "; its lag is not known"
		} else if request.Force || *t.Lag > 0 {
			lag = fmt.Sprintf("; last known lag %d", *t.Lag)
		}
		escape.Fprintf(&text, "%s %s with %s%s\n", verb, t.Name, base.Count(int64(t.Partitions), "partition"), lag)
	}
	for _, name := range p.Already {
		escape.Fprintf(&text, "%s is promoted already\n", name)
	}
	if p.Groups > 0 && !request.DryRun {
		fmt.Fprintf(&text, "copied the offsets of %s\n", base.Count(int64(p.Groups), "group"))
	}
	if p.Ended {
		fmt.Fprintln(&text, ended)
	}
	printUndo(&text, "is", p.Undo)
	printMirrorNotes(a, nil, p.Notes)
	_, err := fmt.Fprint(a.Out, text.String())
	return err
}

// printUndo prints the commands that lift the source's fences. tense is "is", or "was" if a fence may have been lifted since.
func printUndo(w io.Writer, tense string, commands []string) {
	if len(commands) > 0 {
		fmt.Fprintf(w, "The source %s fenced. To let its producers write again:\n", tense)
	}
	for _, command := range commands {
		escape.Fprintf(w, "  %s\n", command)
	}
}
