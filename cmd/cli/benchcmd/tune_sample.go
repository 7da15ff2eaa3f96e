package benchcmd

import (
	"cmp"
	"context"
	"errors"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"millrace/bench"
	"millrace/bench/compare"
	"millrace/bench/sample"
	"millrace/bench/tune"
	"millrace/bench/tune/needs"
	"millrace/bench/tune/sizing"
	"millrace/cmd/cli/base"
	"millrace/internal/units"
	"millrace/perf"
)

const (
	partitionsPerNode = 4
	// The wait for compression at rest ends so long after the start, or after restDurations of --seconds if that is longer. The default
	// leaves the replays time to end within a minute.
	restWithin    = 48 * time.Second
	restDurations = 24
)

// tuneSampleFlags are the options that tune has only with --estimate and --sample.
type tuneSampleFlags struct {
	batch, retention string
	groups           int
	node             []string
	names            []string // of all these flags
}

func (f *tuneSampleFlags) add(flags *pflag.FlagSet) {
	own := pflag.NewFlagSet("", pflag.ContinueOnError)
	own.StringVar(&f.batch, "batch", "", "for an estimate, the producers' mean batch: records, or with a unit its size before compression")
	own.StringVar(&f.retention, "retention", "7d", "for an estimate, how long records are kept")
	own.IntVar(&f.groups, "groups", 1, "for an estimate, the consumer groups, which each read all records")
	own.StringSliceVar(&f.node, "node", nil, "for an estimate, what a node has: any of disk=2TB,volume=250MB/s,network=1GB/s,cores=8")
	own.VisitAll(func(flag *pflag.Flag) { f.names = append(f.names, flag.Name) })
	flags.AddFlagSet(own)
}

// flagsOfLoad returns the flags of a workload file that describe the load of an estimate too.
func flagsOfLoad() []string {
	return []string{"sample", "sample-format", "rate", "codec", "partitions", "nodes", "replication-factor", "topic-config"}
}

// sized is the output of tune --estimate --sample --json.
type sized struct {
	Load     needs.Load      `json:"load"`
	Codec    string          `json:"codec"`
	Measured *sizing.Result  `json:"measured"`
	Has      needs.Resources `json:"node_has"`
	Computed needs.Needs     `json:"computed"`

	given needs.Resources // The rest of Has is this host's.
}

// tuneSample answers what a load of real records needs.
func tuneSample(a *base.App, cmd *cobra.Command, f *tuneFlags) error {
	o, err := f.sizingOptions(cmd)
	if err != nil {
		return err
	}
	o.Say = a.Say
	s := sized{Load: o.Load, Codec: o.Batching.Codec}
	if s.given, err = parseNode(f.sample.node); err != nil {
		return err
	}
	if o.Corpus, err = f.file.load.readSample(sizing.FileBytesMax); err != nil {
		return err
	}
	if err := o.Corpus.CheckRepeatable(); err != nil {
		return base.Usagef("--sample: %s: %w", f.file.load.sample, err)
	}

	ctx, stop := base.Interruptible(cmd.Context(), base.Abandoned()...)
	defer stop()
	remove, err := makeDir(o.Dir)
	if err != nil {
		return err
	}
	defer remove()

	// The volume comes first, since the wait for compression may take all the time that is left.
	s.Has, err = resources(ctx, o, s.given, f.dataDir != "")
	if err == nil {
		s.Measured, err = sizing.Run(ctx, o)
	}
	switch err = endBenchRun(a, err); {
	case err != nil && ctx.Err() != nil && !errors.As(err, new(*bench.UsageError)):
		return errors.New("interrupted")
	case err != nil:
		return err
	}

	s.Computed = needs.Compute(o.Load, s.Measured.Costs, s.Has)
	if f.asJSON {
		return a.PrintJSON(s)
	}
	return s.print(a)
}

func (f *tuneFlags) sizingOptions(cmd *cobra.Command) (o sizing.Options, err error) {
	if err := base.RefuseEmpty(cmd, "data-dir", "sample", "batch", "codec"); err != nil {
		return o, err
	}
	others := slices.DeleteFunc(slices.Clone(f.file.names), func(name string) bool { return slices.Contains(flagsOfLoad(), name) })
	if err := refuseFlags(cmd, "does not apply to an estimate", append(others, "for", "rounds", "out")...); err != nil {
		return o, err
	}
	given := cmd.Flags().Changed
	if !given("rate") || !given("batch") {
		return o, base.Usagef("give the records a second and the producers' mean batch, as in --rate 20000 --batch 50, or --batch 16KB")
	}

	load := &f.file.load
	retention, err := units.Duration(f.sample.retention)
	if err != nil {
		return o, base.Usagef("--retention: %w", err)
	}
	o.Load = needs.Load{Rate: load.settings.Rate, RetentionSeconds: retention.Seconds(), Groups: f.sample.groups, Nodes: f.file.nodes,
		Replicas: load.replicas, Partitions: load.settings.Partitions}
	if !given("replication-factor") {
		o.Load.Replicas = min(3, f.file.nodes)
	}
	if !given("partitions") {
		o.Load.Partitions = partitionsPerNode * f.file.nodes
	}
	if o.Batching, err = parseBatch(f.sample.batch); err != nil {
		return o, err
	}
	o.Batching.Codec = cmp.Or(load.settings.Codec, "none")
	if o.TopicConfigs, err = configValues("topic-config", load.topicConfigs); err != nil {
		return o, err
	}

	o.Duration = time.Duration(f.seconds * float64(time.Second))
	o.RestBy = time.Now().Add(max(restWithin, restDurations*o.Duration))
	if err := o.Validate(); err != nil {
		return o, base.Usagef("%w", err)
	}
	if o.Dir, err = trialDir(f.dataDir); err != nil {
		return o, err
	}
	o.Binary, err = os.Executable()
	return o, err
}

func trialDir(dataDir string) (string, error) {
	if dataDir == "" {
		return os.TempDir(), nil
	}
	dirs, err := base.DataDirs(dataDir)
	if err != nil {
		return "", err
	}
	if len(dirs) > 1 {
		return "", base.Usagef("--data-dir takes one directory with --sample; give the sums of several disks with --node")
	}
	if err := tune.Refuse(dirs); err != nil {
		return "", base.Usagef("%w", err)
	}
	return dirs[0], nil
}

// parseBatch takes a plain number for records.
func parseBatch(text string) (b sample.Batching, _ error) {
	// A number this high is more likely a batch.size that lacks its unit.
	const recordsMax = 10_000
	if records, err := strconv.ParseFloat(text, 64); err == nil {
		if !(records >= 1 && records <= recordsMax) {
			return b, base.Usagef("--batch %s must be between 1 and %d records; for bytes add a unit, as in 16KB", text, recordsMax)
		}
		b.Records = int(math.Round(records))
		return b, nil
	}

	bytes, err := units.Size(text)
	if err != nil {
		return b, base.Usagef("--batch %q is neither a number of records nor a size like 16KB", text)
	}
	b.Bytes = int(min(bytes, sample.BatchBytesMax))
	return b, nil
}

func parseNode(pairs []string) (r needs.Resources, _ error) {
	for _, pair := range pairs {
		var bytes int64
		var err error
		switch name, value, _ := strings.Cut(pair, "="); strings.ToLower(strings.TrimSpace(name)) {
		case needs.Disk:
			bytes, err = units.Size(value)
			r.DiskBytes = float64(bytes)
		case needs.Volume:
			bytes, err = units.Rate(value)
			r.Volume = float64(bytes)
		case needs.Network:
			bytes, err = units.Rate(value)
			r.Network = float64(bytes)
		case needs.Cores:
			if r.Cores, err = strconv.ParseFloat(strings.TrimSpace(value), 64); err != nil || !(r.Cores > 0) || math.IsInf(r.Cores, 0) {
				err = errors.New("it is not a number above 0")
			}
		default:
			err = errors.New("a node has disk, volume, network and cores, as in disk=2TB,volume=250MB/s")
		}
		if err != nil {
			return r, base.Usagef("--node %s: %w", pair, err)
		}
	}
	return r, nil
}

// resources adds this host's cores to those that were given, and its disk if the user has named one.
func resources(ctx context.Context, o sizing.Options, has needs.Resources, ownDisk bool) (_ needs.Resources, err error) {
	cpus, err := perf.AllowedCPUs()
	if err != nil {
		return has, err
	}
	has.Cores = cmp.Or(has.Cores, float64(len(cpus)))
	if !ownDisk {
		return has, nil
	}

	has.DiskBytes = cmp.Or(has.DiskBytes, float64(compare.FreeRoom(o.Dir)))
	if has.Volume == 0 {
		o.Say("measuring the disk of " + o.Dir)
		has.Volume, err = tune.SustainedWrites(ctx, o.Dir, o.Duration)
	}
	return has, err
}
