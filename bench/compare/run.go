package compare

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"millrace/bench"
	"millrace/bench/peer"
	"millrace/bench/wire"
	"millrace/perf"
)

// RoundsMax bounds the rounds of a comparison.
const RoundsMax = 1000

// Options say what to compare and how.
type Options struct {
	A, B  *peer.Spec
	Names [2]string // What the report calls A and B. By default it says what they are.
	Plan  Plan
	Files []*bench.Workload // Plan.Workloads may name these too.
	// Load has the replicas and topic configs of all workloads, and the settings that change the files.
	Load    bench.Options
	Nodes   [2][]bench.Endpoint // of A and B
	Out     string              // The directory of the report, created if missing.
	Dir     string              // Where to create the temporary data directory; the default is Out.
	Resume  bool                // Continue the comparison in Out, if there is one.
	Command string
	Version string // of this program
	Commit  string
	// Progress, if not nil, is called about twice a second while a workload runs, from one goroutine.
	Progress func(Progress)
	// Say, if not nil, receives a line at the start of each step.
	Say func(line string)
}

// Progress is the progress of a comparison.
type Progress struct {
	Round, Rounds     int
	Placement, Broker string
	Run               bench.Status
	Left              time.Duration // an estimate
}

// step is one start of one broker in the plan.
type step struct {
	round, side int
	placement   string
}

// steps returns the plan in the order of execution: A B A B in each placement of each round.
func (p Plan) steps() []step {
	var all []step
	for round := 1; round <= p.Rounds; round++ {
		for _, placement := range p.Placements {
			all = append(all, step{round, 0, placement}, step{round, 1, placement})
		}
	}
	return all
}

// comparison holds the state of a running comparison.
type comparison struct {
	Options
	report  *Report
	allowed []int  // This process's CPUs before it was pinned.
	dir     string // The temporary data directory.
	began   time.Time
	current step
}

// Run runs a comparison and returns the report, which it also writes to Out. Invalid options are a *bench.UsageError. If ctx is
// cancelled or anything fails, it stops the brokers that it started and removes their data. The report then holds the completed
// starts and the failed one, and a later Run with Resume continues from there.
func Run(ctx context.Context, o Options) (*Report, error) {
	c := &comparison{Options: o}
	if err := c.validate(); err != nil {
		return nil, &bench.UsageError{Err: err}
	}
	var err error
	c.allowed, err = perf.AllowedCPUs()
	if err != nil {
		return nil, err
	}
	if slices.Contains(o.Plan.Placements, Pinned) && len(c.allowed) < 2 {
		return nil, &bench.UsageError{Err: errors.New("pinned needs two CPUs, one for the broker and one for the load: " +
			"use --placement unpinned")}
	}
	if err := MakeWritable(o.Out); err != nil {
		return nil, err
	}
	if c.Dir == "" {
		c.Dir = o.Out
	}
	if err := c.plan(ctx); err != nil {
		return nil, err
	}
	c.say("workloads: %d, rounds: %d%s; --workloads, --rounds and --bytes make it shorter, Ctrl-C stops it, --resume continues it",
		len(c.Plan.Workloads), c.Plan.Rounds, c.leftText())
	c.dir, err = os.MkdirTemp(c.Dir, "millrace-bench-")
	if err != nil {
		return nil, err
	}
	defer Place(nil, c.allowed)
	err = c.all(ctx)
	if removed := os.RemoveAll(c.dir); removed != nil {
		err = errors.Join(err, removed)
	}
	return c.report, err
}

func (c *comparison) validate() error {
	p := c.Plan
	var errs []error
	refuse := func(bad bool, format string, args ...any) {
		if bad {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	refuse(p.Rounds < 1 || p.Rounds > RoundsMax, "--rounds %d must be between 1 and %d", p.Rounds, RoundsMax)
	refuse(!(p.Scale > 0 && p.Scale <= 10), "the workloads cannot be scaled by %v: the factor must be above 0 and at most 10", p.Scale)
	refuse(p.Warm < 0, "--warm %v is below 0", p.Warm)
	refuse(len(p.Workloads) == 0, "no workload is named")
	for i, id := range p.Workloads {
		w := c.find(id)
		refuse(w == nil, "there is no workload %q; see `millrace bench list`", id)
		if w != nil {
			refuse(!c.B.Speaks(w.Protocol), "workload %s needs %v, which %s does not speak", id, w.Protocol, c.B.Name)
			if err := bench.Feasible(w); err != nil {
				errs = append(errs, fmt.Errorf("workload %s: %w", id, err))
			}
			errs = append(errs, new(c.load(id)).Validate())
		}
		refuse(slices.Contains(p.Workloads[:i], id), "workload %s is named twice", id)
	}
	for _, s := range []*peer.Spec{c.A, c.B} {
		refuse(slices.Contains(p.Workloads, "S3") && !s.Owned(), "S3 kills the broker: it needs one that is started here, not %s", s.Name)
		refuse(slices.Contains(p.Placements, Pinned) && !s.Owned(), "the broker at %s is already running, so it cannot be pinned: "+
			"use --placement unpinned, and pin it yourself when you start it", s.Name)
	}
	return errors.Join(errs...)
}

// file returns the workload file of an ID, or nil.
func (c *comparison) file(id string) *bench.Workload {
	if i := slices.IndexFunc(c.Files, func(w *bench.Workload) bool { return w.ID == id }); i >= 0 {
		return c.Files[i]
	}
	return nil
}

func (c *comparison) find(id string) *bench.Workload { return cmp.Or(c.file(id), bench.Find(id)) }

// load returns the options of a workload that are the same on both sides.
func (c *comparison) load(id string) bench.Options {
	o := bench.Options{Replicas: c.Load.Replicas, TopicConfigs: c.Load.TopicConfigs}
	if c.file(id) != nil {
		o = c.Load
	}
	o.Workload, o.File, o.Scale, o.Version, o.Histograms, o.Progress = id, c.file(id), c.Plan.Scale, c.Version, true, c.progress
	o.FromPageCache = true
	return o
}

// plan creates the empty report, and takes over the starts of an earlier one when resuming.
func (c *comparison) plan(ctx context.Context) error {
	for _, w := range c.Files {
		c.Plan.Loads = append(c.Plan.Loads, w.ID+" "+new(c.load(w.ID)).Fingerprint())
	}
	if c.Load.Replicas > 0 || len(c.Load.TopicConfigs) > 0 {
		c.Plan.Loads = append(c.Plan.Loads, fmt.Sprint("topics ", c.Load.Replicas, c.Load.TopicConfigs))
	}
	c.report = &Report{Format: Format, Command: c.Command, Millrace: c.Version, Commit: c.Commit,
		Began: time.Now().UTC(), Plan: c.Plan, Host: HostOf(c.Dir), Starts: []Start{}}
	if slices.Contains(c.Plan.Placements, Pinned) {
		broker, load := CPUs(Pinned, c.allowed)
		c.report.Host.BrokerCPUs, c.report.Host.LoadCPUs = cpuList(broker), cpuList(load)
	}
	names := c.names(ctx)
	for side, s := range []*peer.Spec{c.A, c.B} {
		b := Broker{ID: s.Name, Name: names[side], Version: s.Version, Command: s.Command, Configuration: s.Configuration, Owned: s.Owned(),
			Java: s.Java}
		if !s.Owned() {
			b.Replication = bench.Replication(ctx, bench.Options{Broker: s.Name, Seeds: s.Seeds, Dialer: s.Dialer})
		}
		c.report.Brokers = append(c.report.Brokers, b)
	}
	before, err := earlier(c.Out, c.Resume)
	if err != nil || before == nil {
		return err
	}
	if err := c.report.goesOn(before); err != nil {
		return &bench.UsageError{Err: fmt.Errorf("%s holds a different comparison; name another --out:\n%w", c.Out, err)}
	}
	c.report.Starts, c.report.Failures, c.report.Began = before.Starts, before.Failures, before.Began
	c.say("resuming after %d of %d starts", len(before.Starts), len(c.Plan.steps()))
	return nil
}

// names returns what to call the sides. A running broker is asked what it is, and keeps its address if that tells them apart.
func (c *comparison) names(ctx context.Context) [2]string {
	names, specs := c.Names, []*peer.Spec{c.A, c.B}
	for side, s := range specs {
		if names[side] == "" && !s.Owned() {
			names[side] = bench.Identify(ctx, bench.Options{Broker: s.Name, Seeds: s.Seeds, Dialer: s.Dialer})
		}
		names[side] = cmp.Or(names[side], s.Name)
	}
	if names[0] == names[1] {
		for side, s := range specs {
			if names[side] != s.Name {
				names[side] += " at " + s.Name
			}
		}
	}
	return names
}

func (c *comparison) say(format string, args ...any) {
	if c.Say != nil {
		c.Say(fmt.Sprintf(format, args...))
	}
}

// all runs the remaining steps, and saves the report after each.
func (c *comparison) all(ctx context.Context) error {
	for _, s := range c.Plan.steps() {
		if c.report.has(s) {
			continue
		}
		c.current, c.began = s, time.Now()
		start, err := c.start(ctx, s)
		if err != nil {
			if ctx.Err() != nil && !errors.Is(err, errDied) {
				err = errors.New("interrupted")
			}
			err = fmt.Errorf("round %d, %s, %s: %w", s.round, s.placement, c.name(s), err)
			return fmt.Errorf("%w%s", errors.Join(err, c.keepFailure(start)), c.hint())
		}
		c.report.Starts = append(c.report.Starts, *start)
		if err := c.save(); err != nil {
			return err
		}
	}
	return c.save()
}

// keepFailure saves a start that failed under load, since a broker that dies is a result too.
func (c *comparison) keepFailure(start *Start) error {
	if start == nil {
		return nil
	}
	c.report.Failures = append(c.report.Failures, *start)
	return c.save()
}

func (c *comparison) hint() string {
	if n := len(c.report.Starts); n+len(c.report.Failures) > 0 {
		return fmt.Sprintf("\n%d of %d starts are in %s: repeat the command with --resume to continue",
			n, len(c.Plan.steps()), filepath.Join(c.Out, ReportFile))
	}
	return ""
}

func (c *comparison) save() error {
	r := c.report
	r.Ended, r.Complete = time.Now().UTC(), len(r.Starts) == len(r.Plan.steps())
	if err := r.evaluate(); err != nil {
		return err
	}
	r.explain()
	if err := r.write(filepath.Join(c.Out, ReportFile)); err != nil {
		return err
	}
	if err := Replace(filepath.Join(c.Out, ChartFile), r.Chart()); err != nil {
		return err
	}
	return r.WritePage(filepath.Join(c.Out, PageFile))
}

func (c *comparison) spec(s step) *peer.Spec { return []*peer.Spec{c.A, c.B}[s.side] }

func (c *comparison) name(s step) string { return c.report.Brokers[s.side].Name }

// errDied reports that a broker exited on its own.
var errDied = errors.New("the broker has died under load")

// start starts one broker and runs all workloads on it. If it fails under load, the start comes with the error.
func (c *comparison) start(ctx context.Context, s step) (*Start, error) {
	dir, err := os.MkdirTemp(c.dir, fmt.Sprintf("round-%d-%d-", s.round, s.side))
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	broker, load := CPUs(s.placement, c.allowed)
	if err := Place(load, c.allowed); err != nil {
		return nil, err
	}
	if broker == nil {
		broker = c.allowed
	}
	began := time.Now()
	if c.spec(s).Owned() {
		c.say("round %d of %d, %s: starting %s%s", s.round, c.Plan.Rounds, s.placement, c.name(s), c.leftText())
	}
	var protocols []wire.Protocol
	for _, id := range c.Plan.Workloads {
		protocols = append(protocols, c.find(id).Protocol)
	}
	p, err := c.spec(s).Start(ctx, dir, broker, protocols...)
	if err != nil {
		return nil, err
	}
	// The data is discarded, so the broker gets a clean shutdown only after a successful run.
	defer p.Kill()
	start := &Start{Round: s.round, Placement: s.placement, Side: s.side, Began: began.UTC(), ReadySeconds: p.Ready.Seconds()}
	if err := c.workloads(ctx, p, s, start); err != nil {
		// A dying process closes its sockets before it has ended.
		if !p.Alive() || (c.spec(s).Owned() && errors.Is(err, bench.ErrBrokerPID)) {
			err = fmt.Errorf("%w: %v", errDied, err)
		}
		if ctx.Err() != nil {
			return nil, err
		}
		if errors.As(err, new(*bench.UsageError)) {
			return nil, p.Blame(err)
		}
		start.Failure, _, _ = strings.Cut(err.Error(), "\n")
		start.Seconds = time.Since(began).Seconds()
		return start, p.Blame(err)
	}
	p.Stop()
	start.Seconds = time.Since(began).Seconds()
	return start, nil
}

func (c *comparison) workloads(ctx context.Context, p *peer.Process, s step, start *Start) error {
	if c.warms(s) {
		began := time.Now()
		if err := c.warmUp(ctx, p, start); err != nil {
			return fmt.Errorf("warming up: %w", err)
		}
		start.WarmSeconds = time.Since(began).Seconds()
	}
	for _, id := range c.Plan.Workloads {
		c.say("round %d of %d, %s: %s %s%s", s.round, c.Plan.Rounds, s.placement, c.name(s), id, c.leftText())
		result, err := bench.Run(ctx, c.options(id, p))
		if result != nil {
			start.Results = append(start.Results, result)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// options returns the options for running one workload against p.
func (c *comparison) options(id string, p *peer.Process) bench.Options {
	o, spec, protocol := c.load(id), c.spec(c.current), c.find(id).Protocol
	o.Broker, o.Seeds, o.Dialer, o.BrokerPID, o.Admin = p.AddressOf(protocol), spec.Seeds, spec.Dialer, p.PID, p.Admin
	o.Nodes, o.PeerPIDs, o.Say = c.Nodes[c.current.side], spec.PeerPIDs, c.Say
	if protocol == wire.KafkaTLS && o.Dialer.TLS == nil {
		o.Dialer.TLS = &tls.Config{RootCAs: p.Roots}
	}
	o.Restart = func(ctx context.Context) (time.Time, error) {
		p.Kill()
		err := p.Launch(ctx)
		return p.Began, err
	}
	return o
}

func (c *comparison) progress(s bench.Status) {
	if c.Progress != nil {
		c.Progress(Progress{Round: c.current.round, Rounds: c.Plan.Rounds, Placement: c.current.placement,
			Broker: c.name(c.current), Run: s, Left: c.left()})
	}
}

func (c *comparison) leftText() string {
	return fmt.Sprintf(" (about %s left)", strings.TrimSuffix(max(c.left().Round(time.Minute), time.Minute).String(), "0s"))
}
