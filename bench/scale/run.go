package scale

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"millrace/bench"
	"millrace/bench/compare"
	"millrace/bench/peer"
	"millrace/perf"
)

const (
	warmup      = 2 * time.Second // Before each part; shortened to the duration of a shorter part.
	durationMax = 10 * time.Minute
	roomShare   = 4     // A part ends early after writing 1/roomShare of the free space.
	fillRate    = 200e6 // The backlog of F1, in bytes per second of the part's duration.
	roomMin     = 1e9
)

// Workloads returns the IDs of the workloads that saturate a broker with one kind of work.
func Workloads() []string { return []string{"P9", "P1", "P2", "P3", "P4", "P5", "F1"} }

// Plan says what is measured.
type Plan struct {
	Workloads []string      `json:"workloads"`
	Cores     []int         `json:"cores"` // If nil, the Steps up to all CPUs that this process may use.
	Rounds    int           `json:"rounds"`
	Duration  time.Duration `json:"duration_ns"` // of each part
	Warm      time.Duration `json:"warm_ns"`     // How long a JVM is warmed up after each start.
}

// Options say what to measure and where.
type Options struct {
	Plan
	Brokers  []*peer.Spec // millrace, and at most one other
	Out      string       // The directory of the report, created if missing.
	Dir      string       // Where to create the temporary data directory; the default is Out.
	Command  string
	Notes    []string // for the report
	Say      func(line string)
	Progress func(start string, s bench.Status) // Called about twice a second; may be nil.
}

// Validate reports everything in the plan that is invalid on this host, as one *bench.UsageError.
func (p Plan) Validate() error {
	cpus, err := perf.AllowedCPUs()
	if err != nil {
		return err
	}
	var errs []error
	refuse := func(bad bool, format string, args ...any) {
		if bad {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	refuse(p.Rounds < 1 || p.Rounds > compare.RoundsMax, "--rounds %d must be between 1 and %d", p.Rounds, compare.RoundsMax)
	refuse(p.Duration < bench.DurationMin || p.Duration > durationMax, "--duration %v must be between %v and %v",
		p.Duration, bench.DurationMin, durationMax)
	refuse(p.Warm < 0, "--warm %v is below 0", p.Warm)
	refuse(len(p.Workloads) == 0, "--workloads is empty: name some of %v", Workloads())
	for i, id := range p.Workloads {
		refuse(!slices.Contains(Workloads(), id), "--workloads: %q is not one of the saturating workloads %v", id, Workloads())
		refuse(slices.Contains(p.Workloads[:i], id), "workload %s is named twice", id)
	}
	for _, n := range p.Cores {
		refuse(n < 1 || n > len(cpus), "--cores %d must be between 1 and the %d that this process may use", n, len(cpus))
	}
	refuse(os.Getenv("GOMAXPROCS") != "", "GOMAXPROCS is set, so millrace would ignore how many cores it is given: unset it")
	if errs != nil {
		return &bench.UsageError{Err: errors.Join(errs...)}
	}
	return nil
}

// scaling holds the state of a run.
type scaling struct {
	Options
	report *Report
	cpus   []int
	dir    string
	bytes  int64
}

// Run runs the plan and returns the report, which it also writes to Out after each start. If ctx is cancelled or anything
// fails, it stops the broker and removes its data.
func Run(ctx context.Context, o Options) (*Report, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	s := &scaling{Options: o}
	var err error
	s.cpus, err = perf.AllowedCPUs()
	if err != nil {
		return nil, err
	}
	s.Cores = slices.Compact(slices.Sorted(slices.Values(o.Cores)))
	if len(s.Cores) == 0 {
		s.Cores = Steps(len(s.cpus))
	}
	if err := s.prepare(); err != nil {
		return nil, err
	}
	defer compare.Place(nil, s.cpus)
	return s.report, errors.Join(s.all(ctx), os.RemoveAll(s.dir))
}

// prepare makes the directories and the empty report.
func (s *scaling) prepare() (err error) {
	if _, err := os.Lstat(filepath.Join(s.Out, ReportFile)); err == nil {
		return &bench.UsageError{Err: fmt.Errorf("%s holds a %s already: name another --out", s.Out, ReportFile)}
	}
	if err := compare.MakeWritable(s.Out); err != nil {
		return err
	}
	if s.Dir == "" {
		s.Dir = s.Out
	}
	room := compare.FreeRoom(s.Dir)
	s.bytes = room / roomShare
	if room < roomMin {
		return fmt.Errorf("%s has %d MB free and %d are needed: name another --dir", s.Dir, room/1e6, int(roomMin/1e6))
	}
	s.report = &Report{Format: Format, Command: s.Command, Began: time.Now().UTC(), Plan: s.Plan, Host: compare.HostOf(s.Dir)}
	for _, b := range s.Brokers {
		s.report.Brokers = append(s.report.Brokers,
			compare.Broker{Name: b.Name, Version: b.Version, Command: b.Command, Configuration: b.Configuration, Owned: true})
	}
	s.dir, err = os.MkdirTemp(s.Dir, "millrace-bench-")
	return err
}

func (s *scaling) all(ctx context.Context) error {
	starts, done := s.Rounds*len(s.Cores)*len(s.Brokers), 0
	s.Say(fmt.Sprintf("%d starts on %v cores: --rounds, --cores and --against none make it shorter, Ctrl-C stops it", starts, s.Cores))
	for round := 1; round <= s.Rounds; round++ {
		for _, cores := range s.Cores {
			for side, spec := range s.Brokers {
				name := fmt.Sprintf("round %d of %d, %s on %s", round, s.Rounds, spec.Name, coresText(cores))
				label := name
				if done >= len(s.Brokers) {
					left := time.Since(s.report.Began) / time.Duration(done) * time.Duration(starts-done)
					label += fmt.Sprintf(" (about %v left)", left.Round(time.Second))
				}
				points, err := s.start(ctx, Point{Round: round, Cores: cores, Side: side}, label)
				if err != nil && ctx.Err() != nil {
					err = errors.New("interrupted")
				}
				if err != nil {
					return fmt.Errorf("%s: %w%s", name, err, s.hint(done))
				}
				done++
				s.report.Points, s.report.Complete = append(s.report.Points, points...), done == starts
				if err := s.report.save(s.Out, s.Notes); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func (s *scaling) hint(done int) string {
	if done == 0 {
		return ""
	}
	return "\nthe results so far are in " + filepath.Join(s.Out, ReportFile)
}

// start runs all workloads on one start of a broker.
func (s *scaling) start(ctx context.Context, at Point, label string) ([]Point, error) {
	dir, err := os.MkdirTemp(s.dir, "start-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	cpus, load := place(at.Cores, s.cpus)
	if err := compare.Place(load, s.cpus); err != nil {
		return nil, err
	}
	s.Say(label + ": starting")
	p, err := s.Brokers[at.Side].Start(ctx, dir, cpus)
	if err != nil {
		return nil, err
	}
	defer p.Kill() // its data is thrown away
	var all []Point
	for _, id := range s.Workloads {
		points, err := s.measure(ctx, id, at, label,
			&observer{broker: p, dir: dir, cpus: cpus, load: load, warmup: min(warmup, s.Duration)})
		if err != nil {
			return nil, p.Blame(err)
		}
		all = append(all, points...)
	}
	return all, nil
}

// measure runs one workload and returns a point for each part.
func (s *scaling) measure(ctx context.Context, id string, at Point, label string, watch *observer) ([]Point, error) {
	o := options(id, len(s.cpus))
	o.Broker, o.Settings.Bytes = watch.broker.Address, s.bytes
	o.FillBytes = int64(s.Duration.Seconds() * fillRate)
	if s.Progress != nil {
		o.Progress = func(status bench.Status) { s.Progress(label, status) }
	}
	if watch.broker.Admin == "" && s.Warm > 0 {
		s.Say(fmt.Sprintf("%s: warming up for %s", label, id))
		o.Settings.Duration = max(s.Warm/time.Duration(len(s.Workloads)), bench.DurationMin)
		if _, err := bench.Run(ctx, o); err != nil {
			return nil, fmt.Errorf("warming up: %w", err)
		}
	}
	s.Say(label + ": " + id)
	o.Settings.Duration, o.Settings.Warmup = s.Duration, watch.warmup
	o.BrokerPID, o.Admin, o.Probe, o.Mark = watch.broker.PID, watch.broker.Admin, watch.probe, watch.mark
	result, err := bench.Run(ctx, o)
	if err != nil {
		return nil, err
	}
	var points []Point
	for i, f := range result.Parts {
		at.Workload, at.Figures = id, f
		at.Usage, err = watch.usage(i, f, len(watch.cpus)+len(watch.load)-len(s.cpus))
		if err != nil {
			return nil, err
		}
		at.Limit = at.Usage.Limit()
		points = append(points, at)
	}
	return points, nil
}

// options widens a workload to two connections for each CPU of the host, as far as it has partitions. P3 and F1 are
// cut down to one part.
func options(id string, cpus int) bench.Options {
	o := bench.Options{Workload: id, Given: []string{"duration", "warmup", "bytes"}}
	own := bench.Find(id).Parts(1)[0]
	switch id {
	case "F1":
		o.Given = append(o.Given, "size", "batch", "readers")
		o.Settings = bench.Settings{Size: 1024, Batch: 100, Readers: min(max(8, 2*cpus), 1000)}
		return o
	case "P3":
		o.Given = append(o.Given, "rate", "partitions")
		own.Partitions = max(own.Partitions, 2*cpus)
	}
	o.Given = append(o.Given, "connections")
	o.Settings = bench.Settings{Partitions: own.Partitions, Connections: min(max(own.Connections, 2*cpus), own.Partitions)}
	return o
}
