package bench

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench/wire"
	"millrace/internal/sleep"
	"millrace/perf"
	"millrace/perf/proc"
)

// This file runs a workload part by part; a part is one Settings, which is measured and reported by itself. P1, F2, S3 and the like
// are the IDs of the workloads in workload.go.

// Invariants of a run:
//
//   - Invalid options are rejected before the broker is touched.
//   - Parts run one after the other. A part's topics are deleted before the next begins, even after a failure or a cancellation,
//     unless other processes of the same load still use them.
//   - The names of all topics and groups begin with namePrefix, and only those of this run are deleted.

const (
	// livenessEvery is the interval at which to check that the broker's process is alive.
	livenessEvery = 250 * time.Millisecond
	// A part that fails with a change in the cluster is tried partTries times, repeatAfter apart.
	partTries   = 3
	repeatAfter = 3 * time.Second
)

// Options configure Run.
type Options struct {
	Workload  string    // an ID of Workloads
	File      *Workload // from ReadFile, in place of Workload
	Broker    string    // HOST:PORT
	Seeds     []string  // Further addresses of the same cluster, in case Broker is down.
	BrokerPID int       // The broker's process on this host, or 0 not to measure its resource usage.
	PeerPIDs  []int     // The cluster's other brokers. Their CPU time is added, and peak memory is the maximum over all.
	Admin     string    // HOST:PORT of millrace's admin endpoint for reading metrics; optional.
	Given     []string  // Flag names of the fields of Settings that override the workload's defaults.
	Settings  Settings
	Clients   map[string]string // Settings of real clients, by the names of Java's.
	WholePool bool              // A file's producers draw each value at random.
	Nodes     []Endpoint        // Their metrics give the figures of Figures.Nodes.
	// Processes, if above 1, share a file's load. This is number Process, from 1. Their warm-up begins at Start.
	Process, Processes int
	Start              time.Time
	// Interval is the length of Figures.Intervals; 0 means IntervalDefault. OnInterval, if not nil, gets each as it ends.
	Interval     time.Duration
	OnInterval   func(part string, i Interval, first bool)
	Replicas     int               // The replication factor of the topics; 0 leaves it to the cluster.
	TopicConfigs map[string]string // These override the workload's.
	// Sample, if not nil, is real records one after the other. A raw load cuts its values from it, and sends them in lz4.
	Sample []byte
	// FromPageCache spares topics the fsync that millrace makes by default for acks=all on one replica, and other brokers do not.
	FromPageCache bool
	Parts         []int       // The numbers of the parts to run, from 1; nil runs all.
	Version       string      // This program's version, for the result.
	Dialer        wire.Dialer // for the Kafka protocol
	// Progress, if not nil, is called about twice a second from one goroutine.
	Progress func(Status)
	// Say, if not nil, gets a line about a wait that lasts longer than usual.
	Say func(line string)
	// DropCaches empties the page cache of the broker's host. If nil, this host's cache is dropped, which needs root.
	DropCaches func() error
	// Scale is the fraction of each part's bytes and duration to run. 0 means 1.
	Scale float64
	// FillBytes limits the backlog that workloads such as F1 and Q1 write before they read it. 0 means fillBytesMax.
	FillBytes int64
	// ColdMemory does without WarmPages, which can take longer than a short run.
	ColdMemory bool
	// Histograms keeps the histograms of latencies in the figures, to be pooled with those of other runs.
	Histograms bool
	// Probe, if not nil, runs during each warm-up, which is extended until it returns.
	Probe func(ctx context.Context) error
	// Mark, if not nil, is called at the start and at the end of a measured interval. F2 does not call it, and the parts that fetch at the
	// log end also call it in each of their rounds.
	Mark func()
	// AfterClients, if not nil, runs once real clients have sent and received their last record, while their topics still exist.
	AfterClients func(ctx context.Context) error
	// Acknowledged, if not nil, gets the latency of each record of a real producer, also in the warm-up and from several goroutines.
	Acknowledged func(latency time.Duration)
	// Restart kills the broker, which must not lose acknowledged records, and starts it again at the same address without
	// waiting for it. It returns the new process's start time. S3 requires it.
	Restart func(ctx context.Context) (time.Time, error)

	unapplied []string // The settings of a driver file that have no effect.
}

// Status is the progress of a run.
type Status struct {
	Workload, Part string
	Number, Of     int    // This is part Number of Of.
	Phase          string // The current activity.
	Bytes, Total   int64  // Payload so far, and the amount that ends the phase (0 if only time does).
	Elapsed        time.Duration
	Left           time.Duration // Estimated; negative if unknown.
	BytesPerSecond float64
}

// UsageError reports invalid options.
type UsageError struct{ Err error }

// Error returns the reasons as text.
func (e *UsageError) Error() string { return e.Err.Error() }

// Unwrap returns the reasons.
func (e *UsageError) Unwrap() error { return e.Err }

// ErrBrokerPID is wrapped by the UsageError for a BrokerPID that is not the running broker's.
var ErrBrokerPID = errors.New("--broker-pid")

// runner holds the state of one run.
type runner struct {
	*admin
	options    Options
	workload   *Workload
	clock      clock
	process    *proc.Process // Nil if the broker's PID was not given.
	peers      []*proc.Process
	cpus       []int // of this process
	part       string
	partNumber int
	partCount  int
	phase      string
	notes      []string     // for the figures of the current part
	partial    *Figures     // What the current part had measured when its load failed.
	dropCaches func() error // Empties the page cache of the broker's host.
}

// Run runs a workload and returns its figures. It rejects invalid options with a *UsageError before it touches the broker. It
// deletes its topics before it returns, even if the context is cancelled. A result comes with an error only if a load fails, or if
// a file's run is cancelled after its first interval; see Figures.Interrupted.
func Run(parent context.Context, o Options) (*Result, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	w := o.workload()
	parts, err := o.Settled() // Validate has shown that this succeeds.
	if w.ID == "S3" && o.Restart == nil {
		return nil, &UsageError{errors.New("S3 kills and restarts the broker, so it needs `bench compare`, which starts the broker itself")}
	}

	r := &runner{options: o, workload: w, clock: clock{time.Now()}, partCount: len(parts), dropCaches: o.DropCaches}
	r.cpus, _ = perf.AllowedCPUs() // Without them, the host's utilization is unknown.
	if r.dropCaches == nil {
		r.dropCaches = dropCaches
		if w.ID == "F2" {
			if err := canDropCaches(o.Broker); err != nil {
				return nil, &UsageError{err}
			}
		}
	}
	if err := r.openProcesses(o); err != nil {
		return nil, &UsageError{err}
	}

	ctx, cancel := context.WithCancelCause(parent)
	defer cancel(nil)
	go r.watchBrokerProcess(ctx, cancel)
	if err := r.connectAdmin(ctx); err != nil {
		if parent.Err() != nil {
			err = errInterrupted
		}
		return nil, err
	}
	defer r.close()

	pages := NewWarmPages()
	defer pages.Close()

	result := &Result{Workload: w.ID, Summary: w.Summary, Broker: o.Broker, Began: time.Now().UTC(), Host: r.host(),
		TLS: o.Dialer.TLS != nil}
	if o.Dialer.SASL != nil {
		result.Login = o.Dialer.SASL.Name()
	}
	if o.Processes > 1 {
		result.Share = &Share{Process: o.Process, Processes: o.Processes, Start: o.Start.UTC(), Load: o.Fingerprint()}
	}

	for i, s := range parts {
		if o.Parts != nil && !slices.Contains(o.Parts, i+1) {
			continue
		}
		r.part = w.partName(s)
		r.partNumber = i + 1

		var figures []*Figures
		// A local broker that writes must not pay for faulting in memory that a hypervisor has reclaimed; see WarmPages.
		if r.process != nil && !w.reads && !o.ColdMemory {
			if o.Progress != nil { // Warming may take a minute.
				o.Progress(Status{Workload: w.ID, Part: r.part, Number: r.partNumber, Of: r.partCount, Phase: "warming memory", Left: -1})
			}
			err = pages.Hold(ctx, warmBytes(s)*int64(1+len(r.peers)))
		}
		if err == nil {
			figures, err = r.runPart(ctx, s)
		}

		interrupted := err == nil && len(figures) == 1 && figures[0].Interrupted
		if interrupted {
			err = errInterrupted
		}
		// r.partial is set if the part failed under load. It is then reported with what was measured, unless the caller cancelled.
		failed := err != nil && r.partial != nil && parent.Err() == nil
		err = errors.Join(r.explain(parent, ctx, err), r.explain(parent, ctx, r.deleteTopics(ctx)))
		if failed {
			result.Parts = append(result.Parts, r.failedFigures(s, err))
			break
		}
		if err != nil && !interrupted {
			return nil, err
		}
		result.Parts = append(result.Parts, figures...)
		r.partial = nil
	}

	result.Ended = time.Now().UTC()
	result.Brokers = len(r.brokers)
	result.Replicas = int(r.replicationFactor.Load())
	return result, err
}

// runPart runs the workload's function for one part, and adds notes and the verdict to its figures. It begins again if a leader or
// coordinator changes under a workload that cannot follow it, such as that of a group.
func (r *runner) runPart(ctx context.Context, s Settings) ([]*Figures, error) {
	r.notes = nil
	if n := len(r.options.Nodes); n > 0 && n < len(r.brokers) {
		r.note("--admin names %d of the %d nodes; one of the others may be busier", n, len(r.brokers))
	}

	before := r.localSeries(ctx)
	figures, err := r.workload.run(ctx, r, s)
	for try := 1; err != nil && try < partTries; try++ {
		// Real clients follow such changes by themselves.
		repeatable := !s.hasClients() && r.clustered() && isTransient(err)
		if !repeatable || !sleep.For(ctx, repeatAfter) {
			break
		}
		r.notes = nil
		r.partial = nil
		r.note("the part was measured again after a change in the cluster: %v", err)
		figures, err = r.workload.run(ctx, r, s)
	}
	if err != nil {
		return figures, err
	}

	// The metrics span the whole run function, so the fraction of io_uring is given only to a single result that measures writes.
	if before != nil && len(figures) == 1 && figures[0].Produced != nil && !r.workload.reads {
		figures[0].RingFraction = series{}.addGrowth(before, r.localSeries(ctx)).ringFraction()
	}
	for _, f := range figures {
		f.Notes = append(f.Notes, r.notes...)
		f.TopicConfigs = r.effective
		if r.options.Processes <= 1 { // Merge judges a load that several processes share.
			f.judge()
		}
	}
	return figures, nil
}

// note adds a note to the figures of the current part, unless they have it.
func (r *runner) note(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(r.notes, text) {
		r.notes = append(r.notes, text)
	}
}

// connectAdmin connects the admin client that creates topics. MQTT workloads need none. It first reads each node's metrics, so that a wrong
// endpoint fails the run before it starts; later failures to read them are ignored.
func (r *runner) connectAdmin(ctx context.Context) (err error) {
	for _, e := range r.options.Nodes {
		if _, err := e.scrape(ctx); err != nil {
			return err
		}
	}

	prefix := r.newPrefix()
	switch {
	case r.workload.Protocol == wire.MQTT:
		r.admin = &admin{prefix: prefix}
		return nil
	case r.workload.Protocol == wire.KafkaTLS && r.options.Dialer.TLS == nil:
		return &UsageError{fmt.Errorf("%s needs --client-config with security.protocol=SSL or SASL_SSL", r.workload.ID)}
	}

	r.admin, err = connect(ctx, r.options.Broker, prefix, r.clientOptions()...)
	if err == nil {
		r.replicas = r.options.Replicas
		r.configs = r.options.TopicConfigs
		if r.options.FromPageCache {
			r.defaults = r.pageCacheConfigs(ctx)
		}
	}
	return err
}

// newPrefix returns the beginning of this run's names, which only the processes of one load have in common.
func (r *runner) newPrefix() string {
	random := make([]byte, 4)
	rand.Read(random)
	switch o := r.options; {
	case o.Processes > 1:
		return fmt.Sprintf("%s%d-%s-", namePrefix, o.Start.Unix(), o.Fingerprint())
	case o.File != nil:
		return fmt.Sprintf("%sfile-%x-", namePrefix, random)
	}
	return fmt.Sprintf("%s%s-%x-", namePrefix, strings.ToLower(r.workload.ID), random)
}

// clientOptions returns the options of every franz-go client. It finds a new leader as soon as Java's client would.
func (r *runner) clientOptions() []kgo.Opt {
	seeds := append([]string{r.options.Broker}, r.options.Seeds...)
	if r.admin != nil && r.clustered() { // Once the admin client has listed the brokers, any of them can be the seed.
		seeds = r.brokers
	}

	options := []kgo.Opt{kgo.SeedBrokers(seeds...), kgo.DialTLSConfig(r.options.Dialer.TLS), kgo.MetadataMinAge(retryBackoff),
		kgo.RetryBackoffFn(func(fails int) time.Duration { return min(time.Duration(fails)*retryBackoff, time.Second) })}
	if mechanism := r.options.Dialer.SASL; mechanism != nil {
		options = append(options, kgo.SASL(mechanism))
	}
	return options
}

// Feasible returns an error if this host cannot run a workload against any local broker, for lack of root or of open files. `bench compare`
// asks before it starts brokers. F2 drops the page cache, and S1 and MQ4 open thousands of connections.
func Feasible(w *Workload) error {
	switch w.ID {
	case "F2":
		return canDropCaches("127.0.0.1:0")
	case "S1", "MQ4":
		s := w.parts[0]
		return enoughFiles(s.Connections + s.Idle + spareFiles)
	}
	return nil
}

// watchBrokerProcess cancels the run when the broker's process exits, since a client might keep retrying for a long time.
func (r *runner) watchBrokerProcess(ctx context.Context, cancel context.CancelCauseFunc) {
	if r.process == nil {
		return
	}

	tick := time.NewTicker(livenessEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			if err := r.process.Alive(); errors.Is(err, proc.ErrGone) {
				cancel(fmt.Errorf("the broker has died: %w", err))
				return
			}
		}
	}
}

// explain adds the failed part's name to err. If err is only a cancellation or a closed connection, it substitutes the reason why the
// run was cancelled: parent is the context of Run's caller, and ctx is its child, which watchBrokerProcess cancels too. If the
// broker's process is known, it first gives watchBrokerProcess time to notice that it has died.
func (r *runner) explain(parent, ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	if ctx.Err() == nil && r.process != nil {
		sleep.For(ctx, 2*livenessEvery)
	}

	switch ended := errors.Is(err, context.Canceled) || errors.Is(err, net.ErrClosed); {
	case ended && parent.Err() != nil:
		err = errInterrupted
	case ended && ctx.Err() != nil:
		err = context.Cause(ctx)
	case ctx.Err() != nil && parent.Err() == nil && !errors.Is(err, context.Cause(ctx)):
		err = fmt.Errorf("%w: %w", context.Cause(ctx), err)
	}

	if r.part != "" {
		return fmt.Errorf("%s, %s: %w", r.workload.ID, r.part, err)
	}
	return fmt.Errorf("%s: %w", r.workload.ID, err)
}

// openProcesses opens the processes of the broker and its peers for measuring. It fails unless one of them listens on the broker's port on
// this host, so that a wrong PID gives no plausible figures. A process whose sockets cannot be seen counts as listening.
func (r *runner) openProcesses(o Options) error {
	if o.BrokerPID == 0 || r.workload.ID == "S3" {
		return nil // The restart workload, S3, replaces the process, so there is no fixed pid to watch.
	}
	if o.BrokerPID < 0 || o.BrokerPID == os.Getpid() {
		return fmt.Errorf("--broker-pid %d cannot be a broker's process", o.BrokerPID)
	}
	if err := isLocal(o.Broker); err != nil {
		return fmt.Errorf("%w: %w", ErrBrokerPID, err)
	}

	var err error
	r.process, err = proc.Open(o.BrokerPID)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrBrokerPID, err)
	}
	for _, pid := range o.PeerPIDs {
		p, err := proc.Open(pid)
		if err != nil {
			return err
		}
		r.peers = append(r.peers, p)
	}

	_, port, _ := net.SplitHostPort(o.Broker) // This cannot fail, since isLocal has split the address.
	n, err := strconv.Atoi(port)
	if err == nil && !r.process.Listens(n) && !slices.ContainsFunc(r.peers, func(p *proc.Process) bool { return p.Listens(n) }) {
		if err := r.process.Alive(); err != nil {
			return fmt.Errorf("%w: %w", ErrBrokerPID, err)
		}
		return fmt.Errorf("%w: process %d does not listen on port %s, so it is not the broker at %s", ErrBrokerPID, o.BrokerPID, port, o.Broker)
	}
	return nil
}

// isLocal returns an error unless the address belongs to this host.
func isLocal(address string) error {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return fmt.Errorf("%q is not HOST:PORT", address)
	}
	ips, err := net.LookupIP(host)
	if err != nil {
		return fmt.Errorf("look up %s: %w", host, err)
	}
	own, err := net.InterfaceAddrs()
	if err != nil {
		return err
	}

	for _, ip := range ips {
		if ip.IsLoopback() {
			return nil
		}
		for _, a := range own {
			if n, ok := a.(*net.IPNet); ok && n.IP.Equal(ip) {
				return nil
			}
		}
	}
	return fmt.Errorf("the broker at %s does not run on this host, so its process cannot be measured from here", address)
}

// host describes this machine. What cannot be read is left empty.
func (r *runner) host() Host {
	h := Host{Millrace: r.options.Version, CPUs: runtime.NumCPU(), BrokerPID: r.options.BrokerPID}
	if raw, err := os.ReadFile("/proc/sys/kernel/osrelease"); err == nil {
		h.Kernel = strings.TrimSpace(string(raw))
	}
	if raw, err := os.ReadFile("/proc/cpuinfo"); err == nil {
		for line := range strings.Lines(string(raw)) {
			if key, value, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(key) == "model name" {
				h.CPU = strings.TrimSpace(value)
				break
			}
		}
	}

	if self, err := proc.Open(os.Getpid()); err == nil {
		h.LoadCPUs = self.CPUs()
	}
	if r.process != nil {
		h.BrokerCPUs = r.process.CPUs()
	}
	return h
}

// showPhaseAndSleep shows the current phase and sleeps. It returns false if ctx is done.
func (r *runner) showPhaseAndSleep(ctx context.Context, d time.Duration) bool {
	if r.options.Progress != nil {
		r.options.Progress(Status{Workload: r.workload.ID, Part: r.part, Number: r.partNumber, Of: r.partCount, Phase: r.phase, Left: -1})
	}
	return sleep.For(ctx, d)
}

// status reports the progress of a measurement to Options.Progress. bytes is the payload since the warm-up, and measuredFrom is when
// that ended, in nanoseconds on the run's clock, or 0 while it lasts.
func (r *runner) status(m *measurement, bytes, measuredFrom int64) {
	if r.options.Progress == nil {
		return
	}

	s := Status{Workload: r.workload.ID, Part: r.part, Number: r.partNumber, Of: r.partCount, Phase: r.phase, Total: m.gate.bytesMax, Left: -1}
	if measuredFrom == 0 {
		s.Phase = "warming up"
		r.options.Progress(s)
		return
	}

	s.Bytes = bytes
	s.Elapsed = time.Duration(r.clock.now() - measuredFrom)
	s.BytesPerSecond = ratio(float64(bytes), s.Elapsed.Seconds())

	if m.duration > 0 && m.prelude == nil { // A prelude, such as building a backlog, delays the end by an unknown time.
		s.Left = max(m.duration-s.Elapsed, 0)
	}
	if s.Total > 0 && s.BytesPerSecond > 0 {
		byBytes := max(time.Duration(float64(s.Total-bytes)/s.BytesPerSecond*1e9), 0)
		if s.Left < 0 || byBytes < s.Left {
			s.Left = byBytes
		}
	}

	r.options.Progress(s)
}
