package benchcmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"millrace/bench"
	"millrace/bench/compare"
	"millrace/bench/peer"
	"millrace/bench/tune"
	"millrace/bench/tune/search"
	"millrace/bench/tune/workload"
	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
)

const tuneNodesMax = 9

// tuneFileFlags are the options that tune has only with a workload file.
type tuneFileFlags struct {
	load           workloadFlags
	cluster        clusterFlags
	pids           []int
	nodes          int
	settings, held []string
	bound, limit   time.Duration
	names          []string // of all these flags
}

func (f *tuneFileFlags) add(flags *pflag.FlagSet) {
	own := pflag.NewFlagSet("", pflag.ContinueOnError)
	own.DurationVar(&f.bound, "p99", 100*time.Millisecond, "bound on the p99 from producer to consumer, or without one to the acknowledgement")
	own.DurationVar(&f.limit, "time", 10*time.Minute, "time within which the search for a file ends")
	own.StringSliceVar(&f.held, "hold", nil, fmt.Sprint("what the search must not change, separated by commas: ", search.Dimensions()))
	own.StringVarP(&f.cluster.broker, "broker", "b", "", "HOST:PORT of a broker of a running cluster")
	own.StringVar(&f.cluster.configFile, "client-config", "", remote.ClientConfigUsage)
	own.StringSliceVar(&f.cluster.admins, "admin", nil, adminsUsage)
	own.IntSliceVar(&f.pids, "broker-pid", nil, "process ids of all running brokers, if they are on this host; in place of --admin")
	own.IntVar(&f.nodes, "nodes", 3, "brokers to start in --data-dir for a file, or the nodes of an estimate")
	own.StringArrayVar(&f.settings, "set", nil, "KEY=VALUE of a setting of the brokers that are started for a file; repeatable")

	f.load.add(own)
	own.Lookup("duration").Usage = "how long each trial measures; by default a hundredth of --time, from 2s to 1m"
	own.Lookup("rate").Usage = "records per second; with a file, 0 searches for the highest rate"
	own.VisitAll(func(flag *pflag.Flag) { f.names = append(f.names, flag.Name) })
	flags.AddFlagSet(own)
}

// refuseFlags returns a usage error for the first of the named flags that was given.
func refuseFlags(cmd *cobra.Command, why string, names ...string) error {
	if i := slices.IndexFunc(names, cmd.Flags().Changed); i >= 0 {
		return base.Usagef("--%s %s", names[i], why)
	}
	return nil
}

// tuneFile searches the settings of clients and topics for a workload file.
func tuneFile(a *base.App, cmd *cobra.Command, path string, f *tuneFlags) error {
	o, err := tuneFileOptions(a, cmd, path, f)
	if err != nil {
		return err
	}
	if f.out != "" {
		if err := (&reportFlags{files: []string{f.out}}).check(path, f.file.load.sample, f.file.load.driver); err != nil {
			return err
		}
	}

	ctx, stop := base.Interruptible(cmd.Context(), base.Abandoned()...)
	defer stop()
	if o.Brokers != nil {
		remove, err := makeDir(o.Brokers.Dir)
		if err != nil {
			return err
		}
		defer remove()
	}

	if f.file.load.sampleRead != "" {
		o.Say(f.file.load.sampleRead)
	}
	report, err := workload.Run(ctx, o)
	err = endBenchRun(a, err)
	if report != nil {
		return errors.Join(err, showTunedFile(a, report, f))
	}
	if o.Brokers == nil {
		err = f.file.cluster.client.BlameAddresses(ctx, err)
		if hint := remote.SecurityHint(err); hint != "" {
			return fmt.Errorf("%w; %s", err, hint)
		}
	}
	return err
}

func tuneFileOptions(a *base.App, cmd *cobra.Command, path string, f *tuneFlags) (o workload.Options, err error) {
	if err := base.RefuseEmpty(cmd, "data-dir", "out", "for", "broker"); err != nil {
		return o, err
	}
	if err := refuseFlags(cmd, "does not apply to a workload file, whose search --time limits", "rounds", "seconds"); err != nil {
		return o, err
	}
	if _, err := os.Stat(path); err != nil {
		return o, base.Usagef("tune takes a workload file: %w", err)
	}

	o = workload.Options{Bound: f.file.bound, Limit: f.file.limit, Command: "millrace " + strings.Join(a.Args, " ")}
	o.Say = func(line string) { fmt.Fprintln(a.Err, escape.Text(line)) }
	if cmd.Flags().Changed("for") {
		o.Goal = search.Goal(f.goal)
	}
	for _, name := range f.file.held {
		o.Held = append(o.Held, search.Dimension(strings.TrimSpace(name)))
	}

	if f.dataDir != "" {
		o.Brokers, err = f.file.brokers(cmd, f.dataDir)
	} else {
		o.Load, err = f.file.running(cmd)
		o.FindNodes = f.file.findNodes
	}
	if err != nil {
		return o, err
	}

	o.Load.Version = a.Version
	o.Load.File, err = f.file.load.read(path)
	if err != nil {
		return o, err
	}
	err = f.file.load.apply(cmd.Flags(), &o.Load)
	return o, err
}

// brokers describes the cluster to start.
func (f *tuneFileFlags) brokers(cmd *cobra.Command, dataDir string) (*workload.Brokers, error) {
	const why = "is for a running cluster, but --data-dir starts one: give only one of them"
	if err := refuseFlags(cmd, why, "broker", "client-config", "admin", "broker-pid"); err != nil {
		return nil, err
	}
	dirs, err := base.DataDirs(dataDir)
	switch {
	case err != nil:
		return nil, err
	case len(dirs) > 1:
		return nil, base.Usagef("--data-dir takes one directory with a workload file")
	case f.nodes < 1 || f.nodes > tuneNodesMax:
		return nil, base.Usagef("--nodes %d must be between 1 and %d", f.nodes, tuneNodesMax)
	}
	if err := errors.Join(peer.ParseSettings(f.settings), tune.Refuse(dirs)); err != nil {
		return nil, base.Usagef("%w", err)
	}

	binary, err := os.Executable()
	return &workload.Brokers{Binary: binary, Dir: dirs[0], Nodes: f.nodes, Settings: f.settings}, err
}

// running returns the access to a running cluster. There is no default address, since the search loads it for minutes.
func (f *tuneFileFlags) running(cmd *cobra.Command) (o bench.Options, err error) {
	if err := refuseFlags(cmd, "needs --data-dir, in which brokers are started", "nodes", "set"); err != nil {
		return o, err
	}
	o, err = f.cluster.access(cmd)
	if !f.cluster.client.NamesCluster(cmd.Context()) {
		return o, base.Usagef("name a running cluster with --broker or --client-config, or a --data-dir in which to start one")
	}

	withoutDiagnosis(o.Nodes)
	for i, pid := range f.pids {
		if pid <= 0 || slices.Contains(f.pids[:i], pid) {
			return o, base.Usagef("--broker-pid %d is not a process id, or is named twice", pid)
		}
	}
	if len(f.pids) > 0 {
		o.BrokerPID, o.PeerPIDs = f.pids[0], f.pids[1:]
	}
	return o, err
}

// findNodes asks the brokers of a running cluster for their admin endpoints. It follows running.
func (f *tuneFileFlags) findNodes(ctx context.Context) ([]bench.Endpoint, error) {
	nodes, connected, err := f.cluster.findNodes(ctx)
	if err != nil && connected {
		err = fmt.Errorf("the brokers' CPU time is unknown: %w\n"+
			"or name all nodes with --admin or --broker-pid, or search --for throughput", err)
	}
	withoutDiagnosis(nodes)
	return nodes, err
}

// withoutDiagnosis keeps the nodes from being diagnosed, which would add to the CPU time that a trial measures.
func withoutDiagnosis(nodes []bench.Endpoint) {
	for i := range nodes {
		nodes[i].Sample = nil
	}
}

// showTunedFile prints the report, and writes it to --out.
func showTunedFile(a *base.App, r *workload.Report, f *tuneFlags) error {
	var err error
	if f.out != "" {
		err = writeTunedFile(r, f.out)
	}
	if f.asJSON {
		return errors.Join(err, a.PrintJSON(r))
	}
	return errors.Join(err, printTunedFile(a, r))
}

func writeTunedFile(r *workload.Report, file string) error {
	content, err := json.MarshalIndent(r, "", " ")
	if !isJSON(file) {
		content, err = r.Page()
	}
	if err != nil {
		return err
	}
	return compare.Replace(file, append(content, '\n'))
}

// printTunedFile ends with the answer, which is what stays on a terminal.
func printTunedFile(a *base.App, r *workload.Report) error {
	escape.Fprintf(a.Out, "\n%s: %s\n\n", r.Workload, r.Conditions())
	err := printRows(a, r.Table())
	if comparison := r.Comparison(); err == nil && comparison != nil {
		fmt.Fprintln(a.Out)
		err = printRows(a, comparison)
	}
	if err != nil {
		return err
	}

	var lines []string
	for _, warning := range r.Warnings {
		lines = append(lines, "WARNING: "+warning)
	}
	lines = append(lines, r.Summary...)
	for _, snippet := range r.Paste {
		lines = append(lines, "", "# "+snippet.For)
		lines = append(lines, snippet.Lines...)
	}
	lines = append(lines, "")
	for _, note := range r.Notes {
		lines = append(lines, "note: "+note)
	}
	_, err = fmt.Fprintln(a.Out, "\n"+escape.Text(strings.Join(lines, "\n")))
	return err
}

// printRows prints a table whose first row has the headings.
func printRows(a *base.App, table [][]string) error {
	return a.Table(func(w *tabwriter.Writer) {
		fmt.Fprintln(w, strings.ToUpper(strings.Join(table[0], "\t")))
		for _, row := range table[1:] {
			fmt.Fprintln(w, strings.Join(row, "\t"))
		}
	})
}
