package benchcmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"millrace/bench"
	"millrace/bench/compare"
	"millrace/bench/tune"
	"millrace/cmd/cli/base"
	"millrace/cmd/hostspeed"
	"millrace/diskio"
	"millrace/internal/escape"
	"millrace/perf"
)

// hostTime is the time budget for measuring the host.
const hostTime = 8 * time.Second

// tuneFlags are the options of tune.
type tuneFlags struct {
	dataDir, goal, out string
	rounds             int
	seconds            float64
	asJSON, estimate   bool
	file               tuneFileFlags
	sample             tuneSampleFlags
}

// Tune returns the command `millrace tune`.
func Tune(a *base.App) *cobra.Command {
	var f tuneFlags
	cmd := &cobra.Command{
		Use:   "tune [FILE]",
		Short: "Size a cluster for your records, or find the best settings",
		Long: `With --estimate and --sample, say what a load needs: each node's disk, volume, network and cores, and the bytes
between zones. The sample needs 2 MiB of real records. They are produced in their order, replicated, consumed,
compressed at rest and replayed on throwaway brokers, within a minute. Give --rate and --batch; the defaults are
no codec, 3 nodes and replicas, and 4 partitions for each node. With --data-dir, its disk counts as a node's.

With a workload file, search linger, batch size, codec, partitions and fetch settings for the
lowest cost at the file's rate, or for the highest rate, within --p99. Give the settings that you have today as flags.
The trials run on a running cluster, in topics of their own, or on brokers that are started in --data-dir. Acks,
replicas and idempotence stay as they are. A change is recommended only if it wins again in fresh alternating pairs.
The best settings for today's partitions come first. More bytes for less CPU are recommended only with --for cpu.
The search ends within --time, and Ctrl-C reports what it has. docs/tuning.md is the guide.

With neither, estimate the load that this host will carry, and find its best settings. The estimate follows from the
disk's sustained speed and the broker's CPU cost; --estimate stops there, after about half a minute.

The command goes on to measure the file system, memory and the loopback.
It then starts brokers with each promising setting, alternating with the defaults, and runs workloads of
millrace bench on them. A setting is recommended only if it beats the defaults by more than noise, and does so
again in a second measurement. With several directories, each is measured and the brokers use all of them.

All files go into a temporary directory in each --data-dir, which is removed at the end, even after Ctrl-C or a
failure. No broker may run in --data-dir meanwhile. --out FILE writes the settings as a file for serve --config.
docs/benchmarking.md explains the estimate, and docs/contributing/benchmarking.md the search.`,
		Example: `  millrace tune --estimate --sample orders.json --rate 20000 --codec lz4 --batch 50 --retention 7d --groups 2
  millrace tune orders.yaml --data-dir /var/tmp --p99 100ms --sample orders.json --codec lz4 --out tune.html
  millrace tune orders.yaml --broker a:9092 --client-set linger.ms=5 --hold partitions
  millrace tune --data-dir /var/lib/millrace --estimate
  millrace tune --data-dir /var/lib/millrace --out tuned.properties
  millrace tune --data-dir /var/lib/millrace --for durability --json > tune.json`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 1 {
				return base.Usagef("tune takes one workload file, not %q as well", args[1])
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if f.estimate && len(args) == 1 {
				return base.Usagef("--estimate does not apply to a workload file: name real records with --sample FILE")
			}
			if f.estimate && cmd.Flags().Changed("sample") {
				return tuneSample(a, cmd, &f)
			}
			if err := refuseFlags(cmd, "needs --estimate and --sample FILE", f.sample.names...); err != nil {
				return err
			}
			if len(args) == 1 {
				return tuneFile(a, cmd, args[0], &f)
			}
			return runTune(a, cmd, &f)
		},
	}
	flags := cmd.Flags()
	flags.StringVarP(&f.dataDir, "data-dir", "d", "",
		"directory on the disk that the broker will use, or several separated by commas; created temporarily if missing")
	flags.StringVar(&f.goal, "for", string(tune.Throughput),
		"with a file, cost (the default at a fixed rate), cpu or throughput; without one, throughput, latency or durability")
	flags.IntVar(&f.rounds, "rounds", 5, "broker starts with each setting, and as many with the defaults; a verdict needs at least 4")
	flags.Float64Var(&f.seconds, "seconds", 2, "how long each workload is measured on each start")
	flags.StringVarP(&f.out, "out", "o", "", "with a workload file, FILE.html for a page or FILE.json; without one, a new file for the settings")
	flags.BoolVar(&f.asJSON, "json", false, "print JSON")
	flags.BoolVar(&f.estimate, "estimate", false, "only estimate what the load of --sample needs, or else what this host carries")
	f.file.add(flags)
	f.sample.add(flags)
	return cmd
}

// tuned is the output of tune --json.
type tuned struct {
	*tune.Report
	Measured *hostspeed.Report `json:"host_measured,omitempty"`
	Capacity *tune.Capacity    `json:"capacity"`
}

func runTune(a *base.App, cmd *cobra.Command, f *tuneFlags) error {
	if err := base.RefuseEmpty(cmd, "data-dir", "out", "for"); err != nil {
		return err
	}
	if err := refuseFlags(cmd, "needs a workload file, or --estimate and --sample FILE", flagsOfLoad()...); err != nil {
		return err
	}
	if err := refuseFlags(cmd, "needs a workload file: millrace tune FILE", f.file.names...); err != nil {
		return err
	}
	if f.dataDir == "" {
		return base.Usagef("name the directory on the disk that the broker will use: --data-dir DIR")
	}
	if f.estimate && f.out != "" {
		return base.Usagef("--estimate tries no settings, so there are none for --out")
	}
	if err := vacant(f.out); err != nil {
		return err
	}
	dirs, err := base.DataDirs(f.dataDir)
	if err != nil {
		return err
	}
	binary, err := os.Executable()
	if err != nil {
		return err
	}
	o := tune.Options{
		DataDirs: dirs, Goal: tune.Goal(f.goal), Rounds: f.rounds, Duration: time.Duration(f.seconds * float64(time.Second)),
		Binary: binary, Version: a.Version, Command: "millrace " + strings.Join(a.Args, " "), Say: a.Say,
	}
	if a.Terminal {
		o.Progress = func(p tune.Progress) { fmt.Fprintf(a.Err, "\r\033[K%s", tuneLine(p)) }
	}
	if err := o.Validate(); err != nil {
		return base.Usagef("%w", err)
	}
	ctx, stop := base.Interruptible(cmd.Context(), base.Abandoned()...)
	defer stop()
	for _, dir := range dirs {
		remove, err := makeDir(dir)
		if err != nil {
			return err
		}
		defer remove()
	}
	result, err := tuneIn(ctx, a, o, f.estimate)
	err = endBenchRun(a, err)
	switch {
	case err != nil && ctx.Err() != nil && !errors.As(err, new(*bench.UsageError)):
		return errors.New("interrupted")
	case err != nil:
		return err
	}
	if f.out != "" {
		if err := writeNew(f.out, result.Config()); err != nil {
			return err
		}
	}
	if f.asJSON {
		return a.PrintJSON(result)
	}
	if err := printCapacity(a, result.Capacity); err != nil || f.estimate {
		return err
	}
	fmt.Fprintln(a.Out)
	return printTune(a, result.Measured, result.Report, dirs, f.out)
}

// tuneIn estimates the load. Unless that is all, it measures the host and then tries the candidate settings.
func tuneIn(ctx context.Context, a *base.App, o tune.Options, onlyEstimate bool) (t tuned, err error) {
	cpus, err := perf.AllowedCPUs()
	if err != nil {
		return t, err
	}
	o.Facts.CPUs = len(cpus)
	t.Capacity, err = tune.Estimate(ctx, o)
	if err != nil || onlyEstimate {
		return t, err
	}
	a.Say("measuring the file system, memory and loopback")
	t.Measured, err = hostspeed.Measure(ctx, o.DataDirs, min(hostTime, 4*o.Duration))
	if err != nil {
		return t, err
	}
	o.Facts.Ring, o.Facts.RingReason = t.Measured.Probe.Uring, t.Measured.Probe.UringReason
	if t.Measured.Probe.RingWrites {
		o.Facts.RingBytesMin = t.Measured.Probe.RingBytesMin(diskio.Options{})
	}
	t.Report, err = tune.Run(ctx, o)
	return t, err
}

// printCapacity prints what the disks can do, and the loads that follow.
func printCapacity(a *base.App, c *tune.Capacity) error {
	err := a.Table(func(w *tabwriter.Writer) {
		fmt.Fprintln(w, "DISK\tSUSTAINED WRITES\tCOLD READS\tIOPS\tFSYNC P99")
		for _, d := range c.Disks {
			fmt.Fprintf(w, "%s\t%s MB/s\t%s MB/s\t%.0f\t%s ms\n", escape.Label(d.Directory), compare.Number(d.WriteMB),
				compare.Number(d.ReadMB), d.IOPS, compare.Number(d.FsyncP99))
		}
	})
	if err != nil {
		return err
	}
	fmt.Fprintf(a.Out, "\nthe broker takes %s CPU seconds for a GB of 1 KB records and one consumer, "+
		"in batches of 16 KB without TLS, and has %s\n\n",
		compare.Number(c.CPUSecondsPerGB), base.Count(int64(c.CPUs), "CPU"))
	err = a.Table(func(w *tabwriter.Writer) {
		fmt.Fprintln(w, "ONE NODE CARRIES\tMB/S\tLIMITED BY")
		names := []string{"if consumers keep up", "with fsync before each acknowledgement", "if a consumer reads as much from disk"}
		for i, load := range []tune.Load{c.Plain, c.Fsync, c.ColdRead} {
			fmt.Fprintf(w, "%s\t%s\t%s\n", names[i], compare.Number(load.MB), load.LimitedBy)
		}
	})
	fmt.Fprintln(a.Out, "these are estimates, in batches as producers send them, the node's copies of other leaders' included;\n"+
		"the network and compression at rest are left out: add --sample FILE to size a cluster for your records")
	return err
}

// vacant returns an error if file exists or cannot be created.
func vacant(file string) error {
	if file == "" {
		return nil
	}
	if _, err := os.Lstat(file); err == nil {
		return base.Usagef("--out %s already exists: name another file, or remove it", file)
	}
	if info, err := os.Stat(filepath.Dir(file)); err != nil || !info.IsDir() {
		return base.Usagef("--out %s: %s is not a directory", file, filepath.Dir(file))
	}
	if err := writeNew(file, ""); err != nil {
		return base.Usagef("--out: %w", err)
	}
	return os.Remove(file)
}

// writeNew writes a file that must not exist.
func writeNew(file, text string) error {
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return fmt.Errorf("write the settings: %w", err)
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Close())
}

// makeDir creates dir and its missing parents. The function that it returns removes the created directories if they are empty.
func makeDir(dir string) (remove func(), err error) {
	var fresh []string
	for path := filepath.Clean(dir); ; path = filepath.Dir(path) {
		info, err := os.Stat(path)
		if err == nil && !info.IsDir() {
			return nil, base.Usagef("--data-dir %s: %s is not a directory", dir, path)
		}
		if err == nil {
			break
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return nil, base.Usagef("--data-dir: %w", err)
		}
		fresh = append(fresh, path)
	}
	remove = func() {
		for _, path := range fresh {
			_ = os.Remove(path) // Fails, as intended, if the directory is no longer empty.
		}
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		remove()
		return nil, base.Usagef("--data-dir: %w", err)
	}
	return remove, nil
}

func tuneLine(p tune.Progress) string {
	return fmt.Sprintf("%s %d/%d, %s, %s | at most about %v left in total",
		p.Phase, p.Round, p.Rounds, p.Variant, statusLine(p.Run), p.Left.Round(time.Second))
}

// printTune prints the host's measurements, the trials and the recommendation.
func printTune(a *base.App, h *hostspeed.Report, r *tune.Report, dirs []string, out string) error {
	escape.Fprintf(a.Out, "%s, %d CPUs, Linux %s\n", r.Host.CPU, r.Host.CPUs, r.Host.Kernel)
	for _, dir := range dirs {
		on := compare.HostOf(dir)
		escape.Fprintf(a.Out, "%s: on %s (%s)\n", dir, on.FileSystem, on.Mount)
	}
	fmt.Fprintln(a.Out)
	if err := printHostSpeed(a, h); err != nil {
		return err
	}
	escape.Fprintf(a.Out, "\nfor %s: %d rounds, each workload for %v s beside the defaults\n\n", r.Goal, r.Rounds, r.Seconds)
	err := a.Table(func(w *tabwriter.Writer) {
		fmt.Fprintln(w, "SETTING\tWORKLOAD\tFIGURE\tUNIT\tWITH IT\tDEFAULTS\tRATIO (RANGE)\tVERDICT")
		tuneRows(w, "", r.Control)
		for _, t := range r.Trials {
			tuneRows(w, "", t)
		}
		if r.Confirmed != nil {
			tuneRows(w, "again: ", *r.Confirmed)
		}
	})
	if err != nil {
		return err
	}
	var lines []string
	for _, t := range r.Tunables {
		if t.Reason != "" {
			lines = append(lines, fmt.Sprintf("note: %s (%s) was not tried: %s", t.Setting, t.Name, t.Reason))
		}
	}
	for _, s := range r.Starts {
		lines = append(lines, fmt.Sprintf("note: %s: the broker does not start: %s", s.Variant, s.Reason))
	}
	lines = append(lines,
		"the load generator shares the CPUs with the broker: if clients run on other hosts, more event loops may help", r.Says())
	for _, s := range r.Settings {
		lines = append(lines, "  "+s)
	}
	if out != "" {
		lines = append(lines, "wrote "+out+", for millrace serve --config "+out)
	}
	_, err = fmt.Fprintln(a.Out, "\n"+escape.Text(strings.Join(lines, "\n")))
	return err
}

func printHostSpeed(a *base.App, h *hostspeed.Report) error {
	err := a.Table(func(w *tabwriter.Writer) {
		fmt.Fprintln(w, "THIS HOST\tBACKEND\tFIGURE\tCPU S/GB")
		for _, f := range h.Figures {
			cpu := ""
			if f.CPU > 0 {
				cpu = fmt.Sprintf("%.3g", f.CPU)
			}
			what := f.What
			if f.Directory != "" {
				what = f.Directory + ": " + what
			}
			fmt.Fprintf(w, "%s\t%s\t%.4g %s\t%s\n", what, base.Dash(f.Backend), f.Value, f.Unit, base.Dash(cpu))
		}
	})
	for _, m := range h.Missing {
		escape.Fprintf(a.Out, "not measured: %s\n", m)
	}
	return err
}

// tuneRows writes a row for each figure of a trial, and marks those that do not affect the verdict.
func tuneRows(w *tabwriter.Writer, prefix string, t tune.Trial) {
	name := prefix + t.Variant.Name
	for _, row := range t.Rows {
		if !row.Decides && row.Metric != compare.MetricCPU {
			continue // only the JSON has it
		}
		says := row.Says()
		if !row.Decides {
			says = "(does not decide)"
		}
		a, b := row.Medians()
		workload := strings.TrimSpace(row.Workload + " " + row.Part)
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", name, workload, bench.Label(row.Metric), row.Unit, a, b, row.Ratios(), says)
		name = ""
	}
}
