package benchcmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"millrace/bench"
	"millrace/bench/peer"
	"millrace/bench/scale"
	"millrace/cmd/cli/base"
	"millrace/internal/escape"
)

func scaleCommand(a *base.App) *cobra.Command {
	var f compareFlags
	var plan scale.Plan
	cmd := &cobra.Command{
		Use:   "scale",
		Short: "Measure throughput and p99 on 1, 2, 4 ... cores, and name the bottleneck",
		Long: `Measure throughput and p99 on 1, 2, 4 ... and all cores of this host, and name the bottleneck: the broker's cores, one
goroutine, the disk or the load generator. Brokers start on fresh data directories that are removed at the end. The
load runs on the other cores, and shares the last ones with the broker when too few are left.

Apache Kafka runs beside millrace where Java 17 and Maven are installed. The output directory gets scale.json and the
chart scale.svg.`,
		Example: `  millrace bench scale --dir /var/lib/millrace
  millrace bench scale --workloads P4,F1 --cores 4,16 --against none`,
		Args: base.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return benchScale(a, cmd, &f, plan) },
	}
	flags := cmd.Flags()
	flags.StringSliceVar(&plan.Workloads, "workloads", scale.Workloads()[:1], "some of "+strings.Join(scale.Workloads(), ", "))
	flags.IntSliceVar(&plan.Cores, "cores", nil, "numbers of cores for the broker; 1, 2, 4 ... and all if not given")
	flags.IntVar(&plan.Rounds, "rounds", 3, "starts of each broker on each number of cores")
	flags.DurationVar(&plan.Duration, "duration", 5*time.Second, "how long each workload is measured")
	flags.DurationVar(&plan.Warm, "warm", 20*time.Second, "how long to warm up Apache Kafka after each start")
	flags.StringVar(&f.against, "against", "kafka", "the other broker: kafka, none, or the path of another millrace")
	flags.StringVar(&f.home, "against-home", "", "directory of an installed Apache Kafka, in place of the published jars")
	flags.StringArrayVarP(&f.settings, "set", "s", nil, "KEY=VALUE of a setting of millrace; repeatable")
	flags.StringArrayVar(&f.others, "against-set", nil, "KEY=VALUE of a setting of the other broker; repeatable")
	flags.StringVarP(&f.out, "out", "o", "", "output directory; bench-results/TIME if not given")
	flags.StringVar(&f.dir, "dir", "", "parent directory of the data directories; the output directory if not given")
	flags.BoolVar(&f.asJSON, "json", false, "print the report as JSON")
	return cmd
}

func benchScale(a *base.App, cmd *cobra.Command, f *compareFlags, plan scale.Plan) error {
	if err := base.RefuseEmpty(cmd, "against", "against-home", "out", "dir"); err != nil {
		return err
	}
	for i, id := range plan.Workloads {
		plan.Workloads[i] = strings.ToUpper(strings.TrimSpace(id))
	}
	if err := plan.Validate(); err != nil {
		return base.Usagef("%w", err)
	}
	if err := f.directories(); err != nil {
		return err
	}
	o := scale.Options{Plan: plan, Out: f.out, Dir: f.dir, Command: "millrace " + strings.Join(a.Args, " "), Say: a.Say}
	if a.Terminal {
		o.Progress = func(start string, s bench.Status) { fmt.Fprintf(a.Err, "\r\033[K%s, %s", start, statusLine(s)) }
	}
	ctx, stop := base.Interruptible(cmd.Context(), base.Abandoned()...)
	defer stop()
	if err := scaleBrokers(ctx, a, cmd, f, &o); err != nil {
		return err
	}
	report, err := scale.Run(ctx, o)
	err = endBenchRun(a, err)
	switch {
	case err != nil:
		return err
	case f.asJSON:
		return a.PrintJSON(report)
	}
	return printScale(a, report, o.Out)
}

// scaleBrokers chooses the brokers to measure. If Kafka cannot run on this host it is left out, unless a flag asked for it.
func scaleBrokers(ctx context.Context, a *base.App, cmd *cobra.Command, f *compareFlags, o *scale.Options) error {
	if err := errors.Join(peer.ParseSettings(f.settings), peer.ParseSettings(f.others)); err != nil {
		return base.Usagef("%w", err)
	}
	binary, err := os.Executable()
	if err != nil {
		return err
	}
	o.Brokers = []*peer.Spec{peer.Millrace("millrace", binary, a.Version, peer.FromPageCache(f.settings...))}
	var other *peer.Spec
	switch {
	case f.home != "" && f.against != "kafka":
		return base.Usagef("--against-home requires --against kafka")
	case f.against == "none" && len(f.others) > 0:
		return base.Usagef("--against-set %s: there is no other broker", f.others[0])
	case f.against == "none":
		return nil
	case f.against == "kafka":
		other, err = peer.TunedKafka(ctx, f.home, f.others, a.Say)
		if asked := cmd.Flags().Changed("against") || f.home != "" || len(f.others) > 0; err != nil && !asked && ctx.Err() == nil {
			o.Notes = []string{"Apache Kafka cannot run on this host and was left out; --against kafka says what is missing"}
			a.Say(o.Notes[0])
			return nil
		}
	case strings.Contains(f.against, "/"):
		other, err = otherMillrace(ctx, f.against, f.others)
	default:
		return base.Usagef("--against %q must be kafka, none or the path of another millrace: the command must start the broker itself",
			f.against)
	}
	o.Brokers = append(o.Brokers, other)
	return err
}

func printScale(a *base.App, r *scale.Report, out string) error {
	h := r.Host
	var names []string
	for _, b := range r.Brokers {
		names = append(names, b.Name+" "+b.Version)
	}
	escape.Fprintf(a.Out, "%s\n%s, %d CPUs, Linux %s, data on %s (%s)\n\n",
		strings.Join(names, " beside "), h.CPU, h.CPUs, h.Kernel, h.FileSystem, h.Mount)
	err := a.Table(func(w *tabwriter.Writer) {
		line := func(cells ...any) {
			if len(r.Brokers) == 1 {
				cells = append(cells[:5], cells[6:]...) // Drop the ratio column.
			}
			fmt.Fprintf(w, strings.Repeat("%v\t", len(cells)-1)+"%v\n", cells...)
		}
		line("WORKLOAD", "BROKER", "CORES", "THROUGHPUT", "SPEEDUP", "RATIO", "P99 MS", "CPU, LOAD", "LIMITED BY")
		for _, row := range r.Rows {
			line(row.Part, r.Brokers[row.Side].Name, row.CoresText(), row.Throughput.String()+" "+row.Unit, row.Speedup, row.Ratio, row.P99,
				fmt.Sprintf("%.2f, %.2f", row.BrokerCPU.Median, row.LoadCPU.Median), row.Limit.Text)
		}
	})
	if err != nil {
		return err
	}
	legend := fmt.Sprintf("\nmedians (ranges) of %s; speedup: over %s in the same round; ",
		base.Count(int64(r.Plan.Rounds), "round"), base.Count(int64(r.Plan.Cores[0]), "core"))
	if len(r.Brokers) > 1 {
		legend += "ratio: millrace / " + r.Brokers[1].Name + "; "
	}
	lines := []string{legend + "CPU, load: cores used by each"}
	for _, n := range r.Notes {
		lines = append(lines, "note: "+n)
	}
	lines = append(lines, "wrote "+filepath.Join(out, scale.ReportFile)+" and "+scale.ChartFile)
	_, err = fmt.Fprintln(a.Out, escape.Text(strings.Join(lines, "\n")))
	return err
}
