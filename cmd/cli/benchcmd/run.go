package benchcmd

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"millrace/bench"
	"millrace/bench/wire"
	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
)

// runFlags are the options of bench run.
type runFlags struct {
	cluster        clusterFlags
	load           workloadFlags
	output         reportFlags
	pid            int
	process, start string
	interval       time.Duration
}

func runCommand(a *base.App) *cobra.Command {
	var f runFlags
	cmd := &cobra.Command{
		Use:   "run WORKLOAD|FILE",
		Short: "Run a workload against a broker",
		Long: `Run a workload against a broker or a cluster: one that millrace bench list shows, or a workload file of the
OpenMessaging Benchmark. The flags below override the workload; a flag that does not apply to it is refused.

Several processes share the load of a file if each gets its --process and all get the same --start. millrace bench
report merges their JSON.

The names of its topics begin with millrace-bench-. They are deleted at the end, even after Ctrl-C or a failure.
Everything that is read back is verified; wrong or missing records make the run fail.`,
		Example: `  millrace bench run P1 --broker 127.0.0.1:9092 --broker-pid $(pidof millrace)
  millrace bench run L1 --broker kafka1:9092 --rate 500 --duration 1m --json
  millrace bench run orders.yaml --client-config admin.properties --out orders.html
  millrace bench run orders.yaml --broker a:9092 --process 1/2 --start 2026-01-31T12:00:00Z --out 1.json`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 {
				return base.Usagef("name one workload or workload file: %s WORKLOAD; millrace bench list shows them", cmd.CommandPath())
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error { return benchRun(a, cmd, args[0], &f) },
	}
	flags := cmd.Flags()
	flags.StringVarP(&f.cluster.broker, "broker", "b", "127.0.0.1:9092", "HOST:PORT of a broker")
	flags.IntVar(&f.pid, "broker-pid", 0,
		"process id of the broker, if it runs on this host; enables measuring its CPU, memory and disk use")
	flags.StringVar(&f.cluster.configFile, "client-config", "", remote.ClientConfigUsage)
	flags.StringSliceVar(&f.cluster.admins, "admin", nil, adminsUsage)
	flags.StringVar(&f.process, "process", "", "`N/M` makes this number N of M processes that share a file's load")
	flags.StringVar(&f.start, "start", "", "`TIME` at which the load begins, such as 2026-01-31T12:00:00Z")
	flags.DurationVar(&f.interval, "interval", bench.IntervalDefault, "time between two lines of figures")
	f.output.add(flags)
	f.load.add(flags)
	f.load.addBuiltIn(flags)
	return cmd
}

func benchRun(a *base.App, cmd *cobra.Command, workload string, f *runFlags) error {
	o, err := f.options(cmd, workload)
	if err != nil {
		return err
	}
	lines := a.Out
	if f.output.asJSON {
		lines = a.Err
	}
	o.Version, o.OnInterval = a.Version, func(part string, i bench.Interval, first bool) {
		_ = endBenchRun(a, nil)
		printInterval(lines, part, i, first, o.Processes <= 1)
	}
	o.Say = func(line string) {
		_ = endBenchRun(a, nil)
		fmt.Fprintln(a.Err, escape.Text(line))
	}
	if a.Terminal {
		o.Progress = func(s bench.Status) { fmt.Fprintf(a.Err, "\r\033[K%s", statusLine(s)) }
	}
	if !o.Start.IsZero() {
		fmt.Fprintf(a.Err, "the load begins at %s, in %v\n", o.Start.UTC().Format(time.RFC3339), time.Until(o.Start).Round(time.Second))
	}
	ctx, stop := base.Interruptible(cmd.Context(), base.Abandoned()...)
	defer stop()
	f.addNodes(ctx, a, &o)
	result, err := bench.Run(ctx, o)
	if err = f.cluster.client.BlameAddresses(ctx, endBenchRun(a, err)); result == nil {
		if hint := remote.SecurityHint(err); hint != "" {
			return fmt.Errorf("%w; %s", err, hint)
		}
		return err
	}
	var changed strings.Builder
	for _, name := range o.Given {
		fmt.Fprintf(&changed, " --%s %s", name, cmd.Flags().Lookup(name).Value)
	}
	if f.load.driver != "" {
		changed.WriteString(" --driver " + f.load.driver)
	}
	if f.load.sample != "" {
		changed.WriteString(" --sample " + f.load.sample)
	}
	if f.load.sampleFormat != "" {
		changed.WriteString(" --sample-format " + f.load.sampleFormat)
	}
	if f.load.wholePool {
		changed.WriteString(" --whole-pool")
	}
	if f.load.replicas > 0 {
		fmt.Fprint(&changed, " --replication-factor ", f.load.replicas)
	}
	for _, pair := range f.load.topicConfigs {
		changed.WriteString(" --topic-config " + pair)
	}
	for _, pair := range f.load.clients {
		changed.WriteString(" --client-set " + pair)
	}
	result.Changed = strings.TrimSpace(changed.String())
	return errors.Join(showResult(a, result, &f.output), err) // A run that was interrupted or has failed has both.
}

// addNodes finds the admin endpoints, unless the flags say how to measure the brokers. Of several processes, the first does so.
func (f *runFlags) addNodes(ctx context.Context, a *base.App, o *bench.Options) {
	speaksKafka := !f.cluster.foreign
	if len(o.Nodes) > 0 || o.BrokerPID != 0 || o.Process > 1 || !speaksKafka {
		return
	}
	if !o.Start.IsZero() { // An endpoint that does not answer must not make the load late.
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(o.Start)/4)
		defer cancel()
	}
	o.Nodes = f.cluster.optionalNodes(ctx, a)
}

// options converts the flags to bench.Options, and validates them.
func (f *runFlags) options(cmd *cobra.Command, workload string) (o bench.Options, err error) {
	w, builtIn := bench.Find(strings.ToUpper(workload)), true
	if w == nil {
		builtIn = false
		if w, err = f.load.read(workload); err != nil {
			return o, err
		}
	}
	if name := fileFlag(cmd.Flags()); builtIn && name != "" {
		return o, base.Usagef("--%s applies only to workload files", name)
	}
	if err := f.load.apply(cmd.Flags(), &o); err != nil {
		return o, err
	}
	var access bench.Options
	switch {
	case w.Protocol != wire.MQTT:
		f.cluster.servers = f.load.servers
		access, err = f.cluster.access(cmd)
	case f.cluster.configFile != "":
		err = base.Usagef("%s needs an open MQTT listener and takes no --client-config", w.ID)
	case f.load.replicas != 0 || len(f.load.topicConfigs) > 0:
		err = base.Usagef("%s creates no topic, so --replication-factor and --topic-config do not apply", w.ID)
	default:
		f.cluster.foreign = true
		access, err = f.cluster.access(cmd)
		f.cluster.client.Connected = false
	}
	if err != nil {
		return o, err
	}
	o.Broker, o.Seeds, o.Dialer, o.Nodes = access.Broker, access.Seeds, access.Dialer, access.Nodes
	if f.interval < bench.IntervalMin {
		return o, base.Usagef("--interval %v must be at least %v", f.interval, bench.IntervalMin)
	}
	o.Workload, o.BrokerPID, o.Interval = w.ID, f.pid, f.interval
	if !builtIn {
		o.File = w
	}
	if cmd.Flags().Changed("broker-pid") && f.pid <= 0 {
		return o, base.Usagef("--broker-pid %d is not a process id", f.pid)
	}
	if err := f.share(cmd, &o); err != nil {
		return o, err
	}
	if err := o.Validate(); err != nil {
		return o, base.Usagef("%w", err)
	}
	return o, f.output.check(cmd.Flags().Arg(0), f.load.sample, f.load.driver)
}

// share parses --process and --start.
func (f *runFlags) share(cmd *cobra.Command, o *bench.Options) (err error) {
	if cmd.Flags().Changed("start") {
		o.Start, err = base.ParseTime(f.start)
		if err != nil {
			return base.Usagef("--start: %w", err)
		}
		if warning := base.SecondsWarning(o.Start); warning != "" {
			return base.Usagef("--start: %s", warning)
		}
	}
	if !cmd.Flags().Changed("process") {
		return nil
	}
	number, of, _ := strings.Cut(f.process, "/")
	o.Process, _ = strconv.Atoi(strings.TrimSpace(number))
	o.Processes, _ = strconv.Atoi(strings.TrimSpace(of))
	switch {
	case o.Process < 1 || o.Process > o.Processes || o.Processes > bench.ProcessesMax:
		return base.Usagef("--process %q must be like 1/2 or 2/2, with at most %d processes", f.process, bench.ProcessesMax)
	case o.Processes > 1 && !f.output.keepsJSON():
		return base.Usagef("--process needs --out FILE.json or --json, which `millrace bench report` merges")
	}
	return nil
}
