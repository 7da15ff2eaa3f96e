package benchcmd

import (
	"context"
	"errors"
	"io/fs"
	"math"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"millrace/bench"
	"millrace/bench/wire"
	"millrace/cmd/cli/base"
	"millrace/cmd/cli/diagnosecmd"
	"millrace/cmd/cli/remote"
	"millrace/cmd/clientconfig"
	"millrace/perf/diagnosis"
)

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
		"`FILE` of real records for a file's load: what consume --format json writes, or a value on each line")
	flags.StringVar(&f.sampleFormat, "sample-format", "", "json or lines; by default the sample's first record decides")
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
		o.Settings.Bytes, err = base.ParseSize(f.bytes)
		if err != nil {
			return base.Usagef("--bytes: %w", err)
		}
	}
	if flags.Changed("backlog") && f.backlog != "0" {
		o.Settings.Backlog, err = base.ParseSize(f.backlog)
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
	o.TopicConfigs, err = keyValues("topic-config", f.topicConfigs)
	if err == nil {
		o.Clients, err = keyValues("client-set", f.clients)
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

	if !slices.Contains([]string{"", "json", "lines"}, f.sampleFormat) {
		return nil, base.Usagef("--sample-format %q must be json or lines", f.sampleFormat)
	}
	s, err := readSample(f.sample, f.sampleFormat)
	if err == nil {
		err = w.UseSample(s.records)
	}
	if err != nil {
		return nil, base.Usagef("--sample: %w", err)
	}
	f.sampleRead = s.describe()
	return w, nil
}

const adminsUsage = "HOST:PORT of the admin endpoint of each millrace node, separated by commas; adds their CPU and disk figures"

// clusterFlags say how a benchmark reaches a running cluster.
type clusterFlags struct {
	broker, configFile string
	admins             []string
	servers            []string // If not nil, they take the place of the default of broker.
	foreign            bool     // The credentials in the environment are not for this cluster.

	client remote.Flags // Set by access.
}

// access returns options with the addresses, credentials and admin endpoints.
func (f *clusterFlags) access(cmd *cobra.Command, environ []string) (o bench.Options, err error) {
	// The benchmark has connections of its own, so a failure may be blamed on the advertised addresses at once.
	f.client = remote.Flags{Cmd: cmd, ConfigFile: f.configFile, Brokers: []string{f.broker}, Timeout: 10 * time.Second, Connected: true}
	if len(f.servers) > 0 && !cmd.Flags().Changed("broker") {
		f.client.Brokers = f.servers
	}
	var config clientconfig.Config
	if !f.foreign {
		config, err = f.client.Access(cmd.Context())
	} else if f.configFile != "" {
		if config, err = clientconfig.Load(f.configFile, environ); err != nil {
			err = base.Usagef("client config: %w", err)
		}
	}
	if err != nil {
		return o, err
	}
	for _, address := range f.client.Brokers {
		seed, err := brokerAddress(address)
		if err != nil {
			return o, err
		}
		o.Seeds = append(o.Seeds, seed)
	}
	o.Broker, o.Seeds, o.Dialer = o.Seeds[0], o.Seeds[1:], wire.Dialer{TLS: config.TLS, SASL: config.SASL}
	named := map[string]bool{}
	for _, address := range f.admins {
		admin := &remote.AdminClient{Address: strings.TrimSpace(address), Config: config, Timeout: remote.AdminTimeout}
		for _, pair := range environ {
			if token, ok := strings.CutPrefix(pair, remote.TokenVariable+"="); ok && !f.foreign {
				admin.Token = token
			}
		}
		if _, _, err := net.SplitHostPort(admin.Address); err != nil && !strings.Contains(address, "://") {
			admin.Address = net.JoinHostPort(strings.Trim(admin.Address, "[]"), remote.DefaultAdminPort)
		}
		if named[admin.BaseURL()] {
			return o, base.Usagef("the admin endpoint %s is named twice", admin.Address)
		}
		named[admin.BaseURL()] = true
		admin.HTTP = http.Client{Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: config.TLS},
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
		o.Nodes = append(o.Nodes, endpointOf(admin))
	}
	return o, nil
}

// endpointOf lets a benchmark read a node's metrics and have the cluster diagnosed.
func endpointOf(admin *remote.AdminClient) bench.Endpoint {
	return bench.Endpoint{
		Address: admin.Address,
		Metrics: func(ctx context.Context) ([]byte, error) { return admin.Metrics(ctx, bench.MetricsBytesMax) },
		Sample: func(ctx context.Context, seconds int) (diagnosis.Sample, error) {
			answer, err := diagnosecmd.Watch(ctx, admin, seconds)
			return answer.Sample, err
		},
	}
}

// brokerAddress adds the default port.
func brokerAddress(address string) (string, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		host, port = strings.Trim(address, "[]"), "9092"
	}
	if host == "" || port == "" {
		return "", base.Usagef("--broker %q is not HOST:PORT", address)
	}
	return net.JoinHostPort(host, port), nil
}
