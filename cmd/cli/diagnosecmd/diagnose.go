// Package diagnosecmd has the command diagnose. Its rules are in perf/diagnosis.
package diagnosecmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"millrace/admin"
	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
	"millrace/perf/diagnosis"
)

// Diagnose returns the command `millrace diagnose`.
func Diagnose(a *base.App) *cobra.Command {
	var client remote.AdminClient
	var seconds int
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "diagnose",
		Short: "Say what limits the cluster, and how to fix it",
		Long: `Watch all nodes for some seconds, and say what fails, what limits the present load and what makes it costly: refused
requests, consumer groups, transactions, CPUs, disks, followers, quotas, uneven traffic or the clients' habits.
The worst comes first, with its figures and its cure. Nothing is changed, and findings do not affect the exit status.

It asks one node's admin endpoint, with the same token or login as top. Add your --broker and --client-config to the
commands that it suggests.`,
		Example: "  millrace diagnose\n  millrace diagnose --broker node1:9092 --seconds 30\n  millrace diagnose --json | jq .findings",
		Args:    base.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case seconds < 1 || seconds > 60:
				return base.Usagef("--seconds %d must be 1 to 60", seconds)
			case client.Timeout <= 0:
				return base.Usagef("--timeout %v must be above zero", client.Timeout)
			}
			if err := client.Prepare(cmd, a.Environ); err != nil {
				return err
			}
			defer client.HTTP.CloseIdleConnections()
			ctx, stop := base.Interruptible(cmd.Context())
			defer stop()

			if a.OutTerminal && !asJSON {
				fmt.Fprintf(a.Out, "Watching the cluster for %d s.\n\n", seconds)
			}
			answer, err := Watch(ctx, &client, seconds)
			if err == nil && needsMoreTime(answer.Report) && !cmd.Flags().Changed("seconds") {
				fmt.Fprintf(a.Err, "millrace: a group that is behind has not committed yet: watching for another %d s\n", answer.WatchSeconds)
				answer, err = Watch(ctx, &client, answer.WatchSeconds)
			}
			if err != nil {
				return err
			}
			if asJSON {
				return a.PrintJSON(answer)
			}
			return writeDiagnosis(a.Out, answer.Report)
		},
	}
	client.AddFlags(cmd, 2*remote.AdminTimeout) // The node itself waits for silent ones.
	cmd.Flags().IntVar(&seconds, "seconds", 5, "how long to watch, from 1 to 60")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON, with the sample of every node")
	return cmd
}

// needsMoreTime reports whether a longer window would say more. Whoever has a bottleneck to mend is not kept waiting.
func needsMoreTime(r diagnosis.Report) bool {
	return r.WatchSeconds > 0 && !slices.ContainsFunc(r.Findings, func(f diagnosis.Finding) bool { return f.Bottleneck })
}

// Watch asks a node to watch the cluster for some seconds. The timeout counts from their end.
func Watch(ctx context.Context, c *remote.AdminClient, seconds int) (answer admin.Diagnosis, err error) {
	patient := *c
	patient.Timeout += time.Duration(seconds) * time.Second
	err = patient.Ask(ctx, fmt.Sprint("diagnosis?seconds=", seconds), &answer)
	if errors.As(err, new(remote.NotFoundError)) {
		err = fmt.Errorf("%s offers no diagnosis: --admin must be the admin endpoint of a millrace broker", c.Address)
	}
	return answer, err
}

func writeDiagnosis(out io.Writer, r diagnosis.Report) error {
	var b bytes.Buffer
	escape.Fprintf(&b, "%s\n", r.Summary)
	for _, note := range r.Notes {
		escape.Fprintf(&b, "%s\n", note)
	}

	for i, f := range r.Findings {
		escape.Fprintf(&b, "\n%d. %s\n   %s\n", i+1, f.Text, f.Advice)
		for _, command := range f.Commands {
			escape.Fprintf(&b, "       %s\n", command)
		}
	}

	if r.Stored.DiskBytes > 0 {
		fmt.Fprintf(&b, "\nThe replicas on the measured nodes take %s.\n", r.Stored.Usage())
	}
	if compression := r.Stored.Compression(); compression != "" {
		fmt.Fprintf(&b, "There, %s.\n", compression)
	}
	if len(r.Produce) > 0 {
		fmt.Fprintln(&b, "\nThe mean time of a Produce request:")
	}
	for _, p := range r.Produce {
		escape.Fprintf(&b, "  %-9s %9.2f ms %4.0f %%\n", p.Name, 1e3*p.Seconds, 100*p.Fraction)
	}
	_, err := b.WriteTo(out)
	return err
}
