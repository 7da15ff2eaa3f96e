package benchcmd

import (
	"errors"
	"io/fs"
	"math"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"millrace/bench"
	"millrace/bench/sample"
	"millrace/cmd/cli/base"
	"millrace/internal/units"
)

// sampleBytesMax is how much of --sample is read for a workload file.
const sampleBytesMax = 256 << 20

// workloadFlags change a workload, in bench run, bench compare and tune.
type workloadFlags struct {
	settings              bench.Settings
	bytes, backlog, acks  string
	replicas              int
	topicConfigs, clients []string
	driver, sample        string
	sampleFormat          string
	sampleRead            string // How the sample was understood; set by read.
	wholePool, lenient    bool
	servers               []string       // Those of the driver file; set by apply.
	overrides             *pflag.FlagSet // The flags that stand for a field of settings.
}

// add adds the flags that apply to a workload file.
func (f *workloadFlags) add(flags *pflag.FlagSet) {
	s, own := &f.settings, pflag.NewFlagSet("", pflag.ContinueOnError)
	own.IntVar(&s.Partitions, "partitions", 0, "partitions of each topic")
	own.IntVar(&s.Size, "size", 0, "bytes of a record's value")
	own.Float64Var(&s.Rate, "rate", 0, "records per second of a file, R1 and R2, otherwise requests; 0 goes as fast as it can")
	own.StringVar(&f.backlog, "backlog", "", "backlog that a file builds and drains, such as 10GB, or 0")
	own.DurationVar(&s.Duration, "duration", 0, "stop measuring after this time")
	own.DurationVar(&s.Warmup, "warmup", 0, "how long to run before measuring")
	own.StringVar(&f.acks, "acks", "", "all, 1 or 0")
	own.StringVar(&s.Codec, "codec", "", strings.Join(bench.Codecs(), ", "))
	f.overrides = own
	flags.AddFlagSet(own)
	flags.IntVar(&f.replicas, "replication-factor", 0, "replicas of each partition; the cluster's default if not given")
	flags.StringArrayVar(&f.topicConfigs, "topic-config", nil, "KEY=VALUE of a config of the topics; repeatable")
	flags.StringArrayVar(&f.clients, "client-set", nil, "KEY=VALUE of a producer or consumer setting, such as linger.ms=5; repeatable")
	flags.StringVar(&f.sample, "sample", "",
		"`FILE` of real records, perhaps in gzip or xz: what consume --format json or kcat -J writes, or a value on each line")
	flags.StringVar(&f.sampleFormat, "sample-format", "", "json, lines or rec; by default the name *.rec or the sample's first record decides")
	flags.BoolVar(&f.wholePool, "whole-pool", false, "draw each value at random from a file's whole payload pool")
	flags.BoolVar(&f.lenient, "ignore-unknown-keys", false, "skip the keys of a workload file that mean nothing here")
	flags.StringVar(&f.driver, "driver", "",
		"`FILE` for the Kafka driver of the OpenMessaging Benchmark; implies --whole-pool and --ignore-unknown-keys")
}

// fileFlag returns a flag that was given although it needs a workload file, or "".
func fileFlag(flags *pflag.FlagSet) string {
	for _, name := range []string{"driver", "sample", "sample-format", "whole-pool", "ignore-unknown-keys"} {
		if flags.Changed(name) {
			return name
		}
	}
	return ""
}

// addBuiltIn adds the flags that only built-in workloads have. It follows add.
func (f *workloadFlags) addBuiltIn(flags *pflag.FlagSet) {
	s, own := &f.settings, f.overrides
	own.IntVar(&s.Connections, "connections", 0, "producer connections")
	own.IntVar(&s.PerRequest, "per-request", 0, "partitions in a produce request, one batch each")
	own.IntVar(&s.Window, "window", 0, "requests in flight on a connection")
	own.IntVar(&s.Batch, "batch", 0, "records in a batch")
	own.StringVar(&f.bytes, "bytes", "", "stop measuring after this much payload, such as 500MB or 4GB")
	own.BoolVar(&s.Idempotent, "idempotent", false, "produce idempotently, with sequence numbers")
	own.IntVar(&s.Readers, "readers", 0, "number of consumers; each reads all records")
	own.IntVar(&s.Idle, "idle", 0, "idle connections of S1 and MQ4")
	flags.AddFlagSet(own)
}

// apply validates the flags that package bench does not check itself, and puts all of them into o.
func (f *workloadFlags) apply(flags *pflag.FlagSet, o *bench.Options) (err error) {
	flags.Visit(func(flag *pflag.Flag) {
		if f.overrides.Lookup(flag.Name) != nil {
			o.Given = append(o.Given, flag.Name)
		}
	})
	o.Settings, o.Replicas, o.WholePool = f.settings, f.replicas, f.wholePool
	if flags.Changed("sample") {
		if f.sample == "" {
			return base.Usagef("--sample is empty: name a file or leave it out")
		}
		if flags.Changed("size") {
			return base.Usagef("--size does not apply with --sample, whose records have their own sizes")
		}
		o.WholePool = true
	}
	if flags.Changed("sample-format") && f.sample == "" {
		return base.Usagef("--sample-format needs --sample FILE")
	}
	if slices.Contains(o.Given, "bytes") {
		o.Settings.Bytes, err = units.Size(f.bytes)
		if err != nil {
			return base.Usagef("--bytes: %w", err)
		}
	}
	if flags.Changed("backlog") && f.backlog != "0" {
		o.Settings.Backlog, err = units.Size(f.backlog)
		if err != nil {
			return base.Usagef("--backlog: %w", err)
		}
	}
	if flags.Changed("acks") {
		acks, ok := map[string]int{"all": -1, "-1": -1, "1": 1, "0": 0}[f.acks]
		if !ok {
			return base.Usagef("--acks %q must be all, 1 or 0", f.acks)
		}
		o.Settings.Acks = acks
	}
	if flags.Changed("replication-factor") && (f.replicas < 1 || f.replicas > math.MaxInt16) {
		return base.Usagef("--replication-factor %d must be between 1 and %d", f.replicas, math.MaxInt16)
	}
	o.TopicConfigs, err = configValues("topic-config", f.topicConfigs)
	if err == nil {
		o.Clients, err = configValues("client-set", f.clients)
	}
	if err != nil || !flags.Changed("driver") {
		return err
	}
	if f.servers, err = o.UseDriver(f.driver); err != nil {
		return base.Usagef("--driver: %w", err)
	}
	return nil
}

// read reads a workload file. All its faults are usage errors.
func (f *workloadFlags) read(path string) (*bench.Workload, error) {
	w, err := bench.ReadFile(path, f.lenient || f.driver != "")
	switch {
	case errors.Is(err, fs.ErrNotExist) && bench.Find(strings.ToUpper(path)) != nil:
		return nil, base.Usagef("%s is a built-in workload: name it with --workloads", path)
	case errors.Is(err, fs.ErrNotExist):
		return nil, base.Usagef("there is no workload %q, and no such file; millrace bench list shows the built-in ones", path)
	case err != nil:
		return nil, base.Usagef("%w", err)
	}
	if f.sample == "" {
		return w, nil
	}

	records, err := f.readSample(sampleBytesMax)
	if err != nil {
		return nil, err
	}
	if err := w.UseSample(records.Records); err != nil {
		return nil, base.Usagef("--sample: %w", err)
	}
	f.sampleRead = records.Describe()
	return w, nil
}

// readSample reads the beginning of --sample. All its faults are usage errors.
func (f *workloadFlags) readSample(bytesMax int64) (*sample.Corpus, error) {
	if f.sampleFormat != "" && !slices.Contains(sample.Formats(), f.sampleFormat) {
		return nil, base.Usagef("--sample-format %q must be one of %s", f.sampleFormat, strings.Join(sample.Formats(), ", "))
	}
	records, err := sample.Read(f.sample, f.sampleFormat, bytesMax)
	if err != nil {
		return nil, base.Usagef("--sample: %w", err)
	}
	return records, nil
}
