package cli

import (
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"millrace/bench"
	"millrace/bench/wire"
)

func (a *App) benchCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "bench",
		Short: "Benchmark any broker that speaks the Kafka protocol",
		Long: `Benchmark any broker that speaks the Kafka protocol: throughput, latency, and the resources that its process
uses. docs/contributing/benchmarking.md describes the method and its pitfalls.`,
		Args: noArgs,
		RunE: func(*cobra.Command, []string) error {
			return usagef("name a subcommand: list, run, compare, scale or chart")
		},
	}
	cmd.AddCommand(a.benchListCommand(), a.benchRunCommand(), a.benchCompareCommand(), a.benchScaleCommand(), a.benchChartCommand())
	return cmd
}

func (a *App) benchListCommand() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use: "list", Short: "List the workloads", Args: noArgs,
		RunE: func(*cobra.Command, []string) error {
			type row struct {
				Workload string `json:"workload"`
				Summary  string `json:"summary"`
			}
			var rows []row
			for _, w := range bench.Workloads() {
				rows = append(rows, row{w.ID, w.Summary})
			}
			if asJSON {
				return a.printJSON(rows)
			}
			return a.table(func(w *tabwriter.Writer) {
				for _, r := range rows {
					fmt.Fprintf(w, "%s\t%s\n", r.Workload, r.Summary)
				}
			})
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

// benchFlags are the options of bench run.
type benchFlags struct {
	broker       string
	configFile   string
	pid          int
	settings     bench.Settings
	bytes        string
	acks         string
	replicas     int
	topicConfigs []string
	asJSON       bool
}

func (a *App) benchRunCommand() *cobra.Command {
	var f benchFlags
	cmd := &cobra.Command{
		Use:   "run WORKLOAD",
		Short: "Run a workload against a broker",
		Long: `Run a workload against a broker. millrace bench list shows the workloads. The flags below override the
workload's defaults; a flag that does not apply to the workload is refused.

The names of its topics begin with millrace-bench-. They are deleted at the end, even after Ctrl-C or a failure.
Everything that is read back is verified; wrong or missing records make the run fail.`,
		Example: `  millrace bench run P1 --broker 127.0.0.1:9092 --broker-pid $(pidof millrace)
  millrace bench run L1 --broker kafka1:9092 --rate 500 --duration 1m --json`,
		Args: oneWorkload,
		RunE: func(cmd *cobra.Command, args []string) error { return a.benchRun(cmd, args[0], &f) },
	}
	flags := cmd.Flags()
	flags.StringVarP(&f.broker, "broker", "b", "127.0.0.1:9092", "HOST:PORT of a broker")
	flags.IntVar(&f.pid, "broker-pid", 0,
		"process id of the broker, if it runs on this host; enables measuring its CPU, memory and disk use")
	flags.StringVar(&f.configFile, "client-config", "", clientConfigUsage)
	flags.BoolVar(&f.asJSON, "json", false, "print JSON")
	f.addTopicFlags(flags)
	f.addSettings(flags)
	return cmd
}

func (f *benchFlags) addTopicFlags(flags *pflag.FlagSet) {
	flags.IntVar(&f.replicas, "replication-factor", 0, "replicas of each partition; the cluster's default if not given")
	flags.StringArrayVar(&f.topicConfigs, "topic-config", nil, "KEY=VALUE of a config of the topics; repeatable")
}

func (f *benchFlags) addSettings(flags *pflag.FlagSet) {
	s := &f.settings
	flags.IntVar(&s.Partitions, "partitions", 0, "partitions of the topic")
	flags.IntVar(&s.Connections, "connections", 0, "producer connections")
	flags.IntVar(&s.PerRequest, "per-request", 0, "partitions in a produce request, one batch each")
	flags.IntVar(&s.Window, "window", 0, "requests in flight on a connection")
	flags.IntVar(&s.Batch, "batch", 0, "records in a batch")
	flags.IntVar(&s.Size, "size", 0, "bytes of a record's value")
	flags.Float64Var(&s.Rate, "rate", 0, "requests per second, sent on schedule even if the broker is slow; 0 sends as fast as it answers")
	flags.StringVar(&f.bytes, "bytes", "", "stop measuring after this much payload, such as 500MB or 4GB")
	flags.DurationVar(&s.Duration, "duration", 0, "stop measuring after this time")
	flags.DurationVar(&s.Warmup, "warmup", 0, "how long to run before measuring")
	flags.StringVar(&f.acks, "acks", "", "all, 1 or 0")
	flags.StringVar(&s.Codec, "codec", "", strings.Join(bench.Codecs(), ", "))
	flags.BoolVar(&s.Idempotent, "idempotent", false, "produce idempotently, with sequence numbers")
	flags.IntVar(&s.Readers, "readers", 0, "number of consumers; each reads all records")
	flags.IntVar(&s.Idle, "idle", 0, "idle connections of S1 and MQ4")
}

// oneWorkload validates the arguments of bench run.
func oneWorkload(cmd *cobra.Command, args []string) error {
	if len(args) != 1 {
		return usagef("name one workload: %s WORKLOAD; millrace bench list shows them", cmd.CommandPath())
	}
	if bench.Find(strings.ToUpper(args[0])) == nil {
		return usagef("there is no workload %q; millrace bench list shows them", args[0])
	}
	return nil
}

func (a *App) benchRun(cmd *cobra.Command, workload string, f *benchFlags) error {
	o, err := f.options(cmd.Flags())
	if err != nil {
		return err
	}
	o.Workload, o.Version = strings.ToUpper(workload), a.Version
	client := clientFlags{cmd: cmd, configFile: f.configFile, brokers: []string{o.Broker}, timeout: 10 * time.Second}
	if bench.Find(o.Workload).Protocol != wire.MQTT {
		client.connected = true // The benchmark has connections of its own.
		c, err := client.access(cmd.Context())
		if err != nil {
			return err
		}
		o.Broker, o.Seeds, o.Dialer = client.brokers[0], client.brokers[1:], wire.Dialer{TLS: c.TLS, SASL: c.SASL}
	} else if f.configFile != "" {
		return usagef("%s needs an open MQTT listener and takes no --client-config", o.Workload)
	} else if o.Replicas != 0 || len(o.TopicConfigs) > 0 {
		return usagef("%s creates no topic, so --replication-factor and --topic-config do not apply", o.Workload)
	}
	if a.Terminal {
		o.Progress = func(s bench.Status) { fmt.Fprintf(a.Err, "\r\033[K%s", statusLine(s)) }
	}
	ctx, stop := interruptible(cmd.Context(), abandoned()...)
	defer stop()
	result, err := bench.Run(ctx, o)
	err = client.blameAddresses(ctx, a.endBenchRun(err))
	switch {
	case err != nil:
		return err
	case f.asJSON:
		return a.printJSON(result)
	}
	var changed strings.Builder
	for _, name := range o.Given {
		fmt.Fprintf(&changed, " --%s %s", name, cmd.Flags().Lookup(name).Value)
	}
	return a.printBench(result, changed.String())
}

// options validates the flags that package bench does not check itself, and converts all flags to bench.Options.
func (f *benchFlags) options(flags *pflag.FlagSet) (bench.Options, error) {
	o := bench.Options{BrokerPID: f.pid}
	host, port, err := net.SplitHostPort(f.broker)
	if err != nil {
		host, port = strings.Trim(f.broker, "[]"), "9092"
	}
	if host == "" || port == "" {
		return o, usagef("--broker %q is not HOST:PORT", f.broker)
	}
	o.Broker = net.JoinHostPort(host, port)
	if flags.Changed("broker-pid") && f.pid <= 0 {
		return o, usagef("--broker-pid %d is not a process id", f.pid)
	}
	if flags.Changed("bytes") {
		f.settings.Bytes, err = parseSize(f.bytes)
		if err != nil {
			return o, usagef("--bytes: %w", err)
		}
	}
	if flags.Changed("acks") {
		acks, ok := map[string]int{"all": -1, "-1": -1, "1": 1, "0": 0}[f.acks]
		if !ok {
			return o, usagef("--acks %q must be all, 1 or 0", f.acks)
		}
		f.settings.Acks = acks
	}
	if flags.Changed("replication-factor") && (f.replicas < 1 || f.replicas > math.MaxInt16) {
		return o, usagef("--replication-factor %d must be between 1 and %d", f.replicas, math.MaxInt16)
	}
	o.Replicas = f.replicas
	o.TopicConfigs, err = keyValues("topic-config", f.topicConfigs)
	if err != nil {
		return o, err
	}
	own := []string{"broker", "broker-pid", "client-config", "json", "help", "replication-factor", "topic-config"}
	flags.Visit(func(flag *pflag.Flag) {
		if !slices.Contains(own, flag.Name) {
			o.Given = append(o.Given, flag.Name)
		}
	})
	o.Settings = f.settings
	return o, nil
}

// keyValues parses the values of a repeated flag.
func keyValues(flag string, pairs []string) (map[string]string, error) {
	all := map[string]string{}
	for _, pair := range pairs {
		key, value, ok := strings.Cut(pair, "=")
		if key = strings.TrimSpace(key); !ok || key == "" {
			return nil, usagef("--%s %q is not KEY=VALUE", flag, pair)
		}
		all[key] = strings.TrimSpace(value)
	}
	return all, nil
}

// parseSize parses a byte count with an optional decimal (kB, MB, GB) or binary (KiB, MiB, GiB) unit.
func parseSize(text string) (int64, error) {
	units := []struct {
		name  string
		bytes float64
	}{{"KiB", 1 << 10}, {"MiB", 1 << 20}, {"GiB", 1 << 30}, {"kB", 1e3}, {"KB", 1e3}, {"MB", 1e6}, {"GB", 1e9}, {"B", 1}, {"", 1}}
	for _, u := range units {
		number, ok := strings.CutSuffix(text, u.name)
		if !ok {
			continue
		}
		n, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
		if err != nil || !(n*u.bytes >= 1 && n*u.bytes < 1<<62) {
			break
		}
		return int64(n * u.bytes), nil
	}
	return 0, fmt.Errorf("%q is not a number of bytes like 500MB", text)
}

func statusLine(s bench.Status) string {
	name := s.Workload
	if s.Of > 1 {
		name += fmt.Sprintf(" %d/%d", s.Number, s.Of)
	}
	if s.Part != "" {
		name += " " + s.Part
	}
	line := name + ": " + s.Phase
	if s.Elapsed == 0 {
		return line
	}
	line += ", " + size(s.Bytes)
	if s.Total > 0 {
		line += " of " + size(s.Total)
	}
	line += fmt.Sprintf(", %s/s", size(int64(s.BytesPerSecond)))
	if s.Left >= 0 {
		line += fmt.Sprintf(", %v left", s.Left.Round(time.Second))
	}
	return line
}

// endBenchRun clears the progress line after a run, and turns the run's *bench.UsageError into a usage error of the command.
func (a *App) endBenchRun(err error) error {
	if a.Terminal {
		fmt.Fprint(a.Err, "\r\033[K")
	}
	if errors.As(err, new(*bench.UsageError)) {
		return usagef("%w", err)
	}
	return err
}
