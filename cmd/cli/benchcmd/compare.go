package benchcmd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"millrace/bench"
	"millrace/bench/compare"
	"millrace/bench/peer"
	"millrace/bench/wire"
	"millrace/cmd/cli/base"
	"millrace/cmd/clientconfig"
	"millrace/internal/escape"
	"millrace/internal/units"
)

// fullBytes is the default payload of workload P1. All workloads are scaled by the ratio of --bytes to it.
const fullBytes = 4_000_000_000

// shortCommit is the number of digits of a commit hash that tables show.
const shortCommit = 12

// compareFlags holds the flags of bench compare. bench scale shares some of them.
type compareFlags struct {
	against, home    string
	pids             [2][]int // Of sides that are already running.
	names            [2]string
	settings         []string // Settings for millrace.
	others           []string // Settings for the other broker.
	workloads        []string
	rounds           int
	pinned, unpinned bool
	placement        string
	bytes            string
	warm             time.Duration
	out, dir         string
	resume, asJSON   bool

	load     workloadFlags
	clusters [2]clusterFlags // For sides that are already running.
}

func compareCommand(a *base.App) *cobra.Command {
	var f compareFlags
	cmd := &cobra.Command{
		Use:   "compare [FILE...]",
		Short: "Run workloads against millrace and another broker side by side",
		Long: `Run workloads against millrace and another broker, alternating between them, and report whether the differences exceed
noise. The command starts both brokers on fresh data directories, which it removes at the end. Apache Kafka runs
from its published jars (needs Java 17 and Maven; they are kept in the user's cache directory).

Each FILE is a workload file of the OpenMessaging Benchmark. With --broker or --client-config, the first side is
a cluster that is already running, and nothing is started for it. A broker that the command starts gets one CPU,
unless --unpinned is given.

--against is one of
  kafka       Apache Kafka ` + peer.KafkaVersion + `, or the one installed in --against-home
  mosquitto   the one on the PATH, for the MQTT workloads
  HOST:PORT   any broker that is already running; --against-pid gives the processes of its nodes
  millrace    a second copy of this program, so that any difference is noise
  ./BINARY    another millrace

The output directory gets compare.json, compare.html (a self-contained page with charts) and compare.svg (a
summary chart of throughput, CPU time and bytes). To continue an interrupted comparison, repeat the
command with --resume.`,
		Example: `  millrace bench compare --workloads P1,P3,L1,F1 --rounds 3 --bytes 1GB
  millrace bench compare --against 127.0.0.1:9092 --against-pid $(pidof redpanda) --unpinned
  millrace bench compare orders.yaml --broker millrace1:9092 --against kafka1:9092 --rounds 4
  millrace bench compare --rounds 7 --placement both --out full --resume`,
		RunE: func(cmd *cobra.Command, files []string) error { return benchCompare(a, cmd, files, &f) },
	}
	flags := cmd.Flags()
	flags.StringVar(&f.against, "against", "kafka",
		"the other broker: kafka, mosquitto, HOST:PORT, millrace, or the path of another millrace")
	flags.StringVar(&f.home, "against-home", "", "directory of an installed Apache Kafka, in place of the published jars")
	flags.IntSliceVar(&f.pids[1], "against-pid", nil, "comma-separated process ids of the other side's nodes, if they already run on this host")
	flags.IntSliceVar(&f.pids[0], "broker-pid", nil, "as --against-pid, for --broker")
	flags.StringVar(&f.names[0], "name", "", "what the report calls the first side; by default, what it is")
	flags.StringVar(&f.names[1], "against-name", "", "what the report calls the other side")
	flags.StringArrayVarP(&f.settings, "set", "s", nil, "KEY=VALUE of a setting of millrace; repeatable")
	flags.StringArrayVar(&f.others, "against-set", nil, "KEY=VALUE of a setting of the other broker; repeatable")
	flags.StringSliceVar(&f.workloads, "workloads", nil, "comma-separated workloads; all if not given")
	flags.IntVar(&f.rounds, "rounds", 7, "starts of each broker in each placement; a verdict needs at least 4")
	flags.BoolVar(&f.pinned, "pinned", false, "short for --placement pinned")
	flags.BoolVar(&f.unpinned, "unpinned", false, "short for --placement unpinned")
	flags.StringVar(&f.placement, "placement", "",
		"pinned (the broker on the first CPU, the load on the others), unpinned, or both; the default is pinned where possible")
	flags.StringVar(&f.bytes, "bytes", "", "payload of P1, 4GB if not given; the bytes and times of all workloads shrink in proportion")
	flags.DurationVar(&f.warm, "warm", time.Minute,
		"how long to warm up the other broker after each start; Kafka goes on until its JIT compilers are quiet, for up to four times as long again")
	flags.StringVarP(&f.out, "out", "o", "", "output directory; bench-results/TIME if not given")
	flags.StringVar(&f.dir, "dir", "", "parent directory of the data directories; the output directory if not given")
	flags.BoolVar(&f.resume, "resume", false, "continue the comparison in --out, if there is one")
	flags.BoolVar(&f.asJSON, "json", false, "print the report as JSON")
	flags.StringVarP(&f.clusters[0].broker, "broker", "b", "", "HOST:PORT of a running cluster, in place of starting millrace")
	flags.StringVar(&f.clusters[0].configFile, "client-config", "", "`FILE` of Kafka client properties for that cluster")
	flags.StringSliceVar(&f.clusters[0].admins, "admin", nil, adminsUsage)
	flags.StringVar(&f.clusters[1].configFile, "against-client-config", "", "`FILE` of Kafka client properties for --against HOST:PORT")
	flags.StringSliceVar(&f.clusters[1].admins, "against-admin", nil, "as --admin, for --against HOST:PORT")
	f.load.add(flags)
	return cmd
}

func benchCompare(a *base.App, cmd *cobra.Command, files []string, f *compareFlags) error {
	if err := base.RefuseEmpty(cmd, "broker", "client-config", "against-client-config",
		"against", "against-home", "placement", "bytes", "out", "dir", "name", "against-name"); err != nil {
		return err
	}
	if cmd.Flags().Changed("workloads") && len(f.workloads) == 0 {
		return base.Usagef("--workloads is empty: name some or leave it out, for all (a variable that is not set?)")
	}
	if addresses := clientconfig.Addresses(f.against); strings.Contains(f.against, "://") {
		f.against = strings.Join(addresses, ",") // With its slashes, it would be the path of a program.
	}
	ctx, stop := base.Interruptible(cmd.Context(), base.Abandoned()...)
	defer stop()
	o, err := compareOptions(ctx, a, cmd, files, f)
	if err != nil {
		return err
	}
	report, err := compare.Run(ctx, o)
	err = endBenchRun(a, err)
	switch {
	case err != nil:
		return err
	case f.asJSON:
		return a.PrintJSON(report)
	}
	return printCompare(a, report, o.Out)
}

func compareOptions(ctx context.Context, a *base.App, cmd *cobra.Command, files []string, f *compareFlags) (compare.Options, error) {
	o := compare.Options{
		Dir: f.dir, Resume: f.resume, Version: a.Version, Commit: commit(), Command: "millrace " + strings.Join(a.Args, " "),
		Names: f.names, Say: a.Say, Plan: compare.Plan{Rounds: f.rounds, Warm: f.warm, Scale: 1},
	}
	if a.Terminal {
		o.Progress = func(p compare.Progress) { fmt.Fprintf(a.Err, "\r\033[K%s", compareLine(p)) }
	}
	if f.resume && f.out == "" {
		return o, base.Usagef("--resume needs --out, the directory of the comparison to continue")
	}
	if err := f.directories(); err != nil {
		return o, err
	}
	o.Out = f.out
	if f.bytes != "" {
		bytes, err := units.Size(f.bytes)
		if err != nil {
			return o, base.Usagef("--bytes: %w", err)
		}
		o.Plan.Scale = float64(bytes) / fullBytes
	}
	if err := f.readFiles(cmd, files, &o); err != nil {
		return o, err
	}
	if err := plan(a, f, &o.Plan); err != nil {
		return o, err
	}
	if err := sides(ctx, a, cmd, f, &o); err != nil {
		return o, err
	}
	return o, runningSides(ctx, a, cmd, f, &o)
}

// readFiles adds the workload files, and the flags that change them, to o.
func (f *compareFlags) readFiles(cmd *cobra.Command, files []string, o *compare.Options) error {
	for _, path := range files {
		w, err := f.load.read(path)
		if err != nil {
			return err
		}
		o.Files, o.Plan.Workloads = append(o.Files, w), append(o.Plan.Workloads, w.ID)
	}
	if name := fileFlag(cmd.Flags()); len(files) == 0 && name != "" {
		return base.Usagef("--%s applies only to workload files", name)
	}
	if err := f.load.apply(cmd.Flags(), &o.Load); err != nil {
		return err
	}
	if len(files) == 0 && len(o.Load.Given)+len(o.Load.Clients) > 0 {
		return base.Usagef("--%s applies only to workload files", append(o.Load.Given, "client-set")[0])
	}
	return nil
}

// firstRuns reports whether the first side is a cluster that is already running.
func (f *compareFlags) firstRuns() bool {
	return f.clusters[0].broker != "" || f.clusters[0].configFile != ""
}

// runningSides sets up the access to the sides that are already running.
func runningSides(ctx context.Context, a *base.App, cmd *cobra.Command, f *compareFlags, o *compare.Options) error {
	first, other := &f.clusters[0], &f.clusters[1]
	switch {
	case f.firstRuns() && len(f.settings) > 0:
		return base.Usagef("--set %s: the cluster is already running", f.settings[0])
	case !f.firstRuns() && len(first.admins) > 0:
		return base.Usagef("--admin requires --broker or --client-config: the command measures the brokers that it starts")
	case !f.firstRuns() && len(f.pids[0]) > 0:
		return base.Usagef("--broker-pid requires --broker or --client-config: the command measures the brokers that it starts")
	case f.names[0] != "" && f.names[0] == f.names[1]:
		return base.Usagef("--name and --against-name must differ")
	case o.B.Owned() && (other.configFile != "" || len(other.admins) > 0):
		return base.Usagef("--against-client-config and --against-admin require --against HOST:PORT")
	}
	if f.firstRuns() {
		access, err := first.access(cmd)
		if err != nil {
			return err
		}
		o.A, o.Nodes[0] = peer.Running(access.Broker, f.pids[0]...), access.Nodes
		o.A.Dialer, o.A.Seeds = access.Dialer, access.Seeds
	}
	if !o.B.Owned() {
		if cmd.Flags().Changed("warm") && len(o.Files) == len(o.Plan.Workloads) {
			fmt.Fprintln(a.Err, "warning: --warm has no effect on a running broker with workload files: use --warmup")
		}
		other.broker, other.foreign = f.against, true
		access, err := other.access(cmd)
		if err != nil {
			return err
		}
		o.B.Dialer, o.Nodes[1] = access.Dialer, access.Nodes
	}

	for side, runs := range []bool{f.firstRuns(), !o.B.Owned()} {
		if runs && len(o.Nodes[side]) == 0 && len(f.pids[side]) == 0 {
			o.Nodes[side] = f.clusters[side].optionalNodes(ctx, a)
		}
	}
	return nil
}

// directories checks --dir and gives --out its default.
func (f *compareFlags) directories() error {
	if f.out == "" {
		f.out = filepath.Join("bench-results", time.Now().UTC().Format("20060102-150405"))
	}
	if info, err := os.Stat(f.dir); f.dir != "" && (err != nil || !info.IsDir()) {
		return base.Usagef("--dir %s is not a directory", f.dir)
	}
	return nil
}

// plan fills in the workloads and placements of p from the flags.
func plan(a *base.App, f *compareFlags, p *compare.Plan) error {
	for _, w := range f.workloads {
		p.Workloads = append(p.Workloads, strings.ToUpper(strings.TrimSpace(w)))
	}
	if len(p.Workloads) == 0 {
		for _, w := range bench.Workloads() {
			if !f.knownToSpeak(w.Protocol) || f.firstRuns() && w.Protocol != wire.Kafka {
				continue
			}
			if w.ID == "S3" && (strings.Contains(f.against, ":") || f.firstRuns()) {
				continue // S3 kills the broker, and this one was not started by the command.
			}
			if err := bench.Feasible(&w); err != nil {
				a.Say("leaving out " + w.ID + ": " + err.Error())
				continue
			}
			p.Workloads = append(p.Workloads, w.ID)
		}
	}
	named := 0
	for name, set := range map[string]bool{compare.Pinned: f.pinned, compare.Unpinned: f.unpinned, f.placement: f.placement != ""} {
		if set {
			named++
			f.placement = name
		}
	}
	if named > 1 {
		return base.Usagef("--pinned, --unpinned and --placement exclude each other; --placement both does both")
	}
	switch f.placement {
	case compare.Pinned, compare.Unpinned:
		p.Placements = []string{f.placement}
	case "both":
		p.Placements = []string{compare.Pinned, compare.Unpinned}
	case "":
		p.Placements = []string{compare.Pinned}
		if strings.Contains(f.against, ":") || f.firstRuns() {
			p.Placements = []string{compare.Unpinned}
		}
	default:
		return base.Usagef("--placement %q must be pinned, unpinned or both", f.placement)
	}
	return nil
}

// knownToSpeak reports whether the other broker is known to support protocol p. It selects the default workloads.
func (f *compareFlags) knownToSpeak(p wire.Protocol) bool {
	switch f.against {
	case "millrace":
		return true
	case "kafka":
		return p != wire.MQTT
	case "mosquitto":
		return p == wire.MQTT
	}
	return p == wire.Kafka
}

// sides sets o.A and o.B to the two brokers to compare.
func sides(ctx context.Context, a *base.App, cmd *cobra.Command, f *compareFlags, o *compare.Options) error {
	if err := errors.Join(peer.ParseSettings(f.settings), peer.ParseSettings(f.others)); err != nil {
		return base.Usagef("%w", err)
	}
	for side, flag := range []string{"broker-pid", "against-pid"} {
		for i, pid := range f.pids[side] {
			if pid <= 0 {
				return base.Usagef("--%s %d is not a process id", flag, pid)
			} else if slices.Contains(f.pids[side][:i], pid) {
				return base.Usagef("--%s names %d twice", flag, pid)
			}
		}
	}
	binary, err := os.Executable()
	if err != nil {
		return err
	}
	version := a.Version
	if short := base.Revision(); len(short) > shortCommit {
		version += " " + short[:shortCommit]
	}
	o.A = peer.Millrace("millrace", binary, version, peer.FromPageCache(f.settings...))
	running := strings.Contains(f.against, ":") && !strings.Contains(f.against, "/")
	switch {
	case f.home != "" && f.against != "kafka":
		return base.Usagef("--against-home requires --against kafka")
	case !running && cmd.Flags().Changed("against-pid"):
		return base.Usagef("--against-pid requires --against HOST:PORT: the command starts other brokers itself")
	case running && len(f.others) > 0:
		return base.Usagef("--against-set %s: the broker at %s is already running", f.others[0], f.against)
	case f.against == "kafka":
		o.B, err = peer.TunedKafka(ctx, f.home, f.others, a.Say)
	case f.against == "mosquitto":
		o.B, err = peer.Mosquitto(ctx, f.others)
	case f.against == "millrace":
		o.B = peer.Millrace("millrace again", binary, version, peer.FromPageCache(f.others...))
	case strings.Contains(f.against, "/"):
		o.B, err = otherMillrace(ctx, f.against, f.others)
	case running:
		host, port, err := net.SplitHostPort(f.against)
		if err != nil || host == "" || port == "" {
			return base.Usagef("--against %q is not HOST:PORT", f.against)
		}
		o.B = peer.Running(f.against, f.pids[1]...)
	default:
		return base.Usagef("--against %q must be kafka, HOST:PORT, mosquitto, millrace or the path of another millrace", f.against)
	}
	return err
}

func otherMillrace(ctx context.Context, path string, settings []string) (*peer.Spec, error) {
	out, err := exec.CommandContext(ctx, path, "version").CombinedOutput()
	if err != nil {
		return nil, base.Usagef("--against %s is not a millrace binary: %w", path, err)
	}
	return peer.Millrace("other millrace", path, strings.TrimSpace(string(out)), peer.FromPageCacheOf(ctx, path, settings...)), nil
}

func compareLine(p compare.Progress) string {
	return fmt.Sprintf("round %d/%d %s %s, %s | about %v left in total",
		p.Round, p.Rounds, p.Placement, p.Broker, statusLine(p.Run), p.Left.Round(time.Second))
}

// printCompare prints what puts the result in doubt, then the table, its notes and the paths of the report files.
func printCompare(a *base.App, r *compare.Report, out string) error {
	for _, warning := range r.Warnings {
		fmt.Fprintln(a.Out, escape.Text("WARNING, "+warning))
	}
	for _, d := range r.Differences {
		fmt.Fprintln(a.Out, escape.Text("the sides differ: "+d))
	}

	h := r.Host
	host := fmt.Sprintf("%s, %d CPUs, Linux %s", h.CPU, h.CPUs, h.Kernel)
	if r.LoadOnly() {
		host = "load from " + host
	} else {
		host += fmt.Sprintf(", data on %s (%s)", h.FileSystem, h.Mount)
	}
	escape.Fprintf(a.Out, "%s against %s\n%s\n\n", r.Brokers[0].Title(), r.Brokers[1].Title(), host)
	err := a.Table(func(w *tabwriter.Writer) {
		fmt.Fprintf(w, "WORKLOAD\tFIGURE\tUNIT\t%s\t%s\tRATIO (RANGE)\tVERDICT\n",
			escape.Label(strings.ToUpper(r.Brokers[0].Name)), escape.Label(strings.ToUpper(r.Brokers[1].Name)))
		for _, row := range r.Rows {
			name := escape.Label(strings.TrimSpace(row.Workload + " " + row.Part))
			if len(r.Plan.Placements) > 1 {
				name += ", " + row.Placement
			}
			medianA, medianB := row.Medians()
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", name, bench.Label(row.Metric), row.Unit, medianA, medianB, row.Ratios(), row.Says())
		}
	})
	if err != nil {
		return err
	}
	lines := []string{fmt.Sprintf("\nmedians of %s; ratio: median of %s / %s over the pairs, with its range",
		base.Count(int64(r.Rounds()), "round"), r.Brokers[0].Name, r.Brokers[1].Name)}
	for _, d := range r.Durability() {
		lines = append(lines, "acknowledged means, "+d)
	}
	for _, n := range r.Footnotes() {
		lines = append(lines, "note: "+n)
	}
	lines = append(append(lines, ""), r.Summary...)
	lines = append(lines, "wrote "+filepath.Join(out, compare.ReportFile)+", "+compare.PageFile+" and "+compare.ChartFile)
	_, err = fmt.Fprintln(a.Out, escape.Text(strings.Join(lines, "\n")))
	return err
}

// commit returns the commit that the binary was built from, and notes uncommitted changes.
func commit() string {
	c := base.Revision()
	if c != "" && base.Modified() {
		c += " with changes"
	}
	return c
}
