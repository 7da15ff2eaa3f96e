package tune

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"millrace/bench"
	"millrace/bench/compare"
	"millrace/bench/peer"
)

// Bounds of Options.
const (
	RoundsMax     = 100
	DurationMin   = 100 * time.Millisecond
	DurationMax   = 5 * time.Minute
	warmupDivisor = 4 // The warm-up is 1/warmupDivisor of the measured time.

	bytesMax    = 2_000_000_000 // The most that one workload writes.
	bytesMin    = 50_000_000
	roomDivisor = 8 // A workload writes at most 1/roomDivisor of the free space, since deleted topics keep their files for a while.
	fillBytes   = 256_000_000
	dirPattern  = "millrace-tune-"
)

// Options say what to tune and how.
type Options struct {
	DataDirs []string // One existing directory on each file system to use; at least one.
	Goal     Goal
	Rounds   int           // From 1 to RoundsMax. A verdict needs compare.RoundsMin.
	Duration time.Duration // How long each workload is measured in each round.
	Binary   string        // millrace
	Version  string
	Command  string
	Facts    Facts
	// Tunables, if not nil, replaces Tunables(Facts).
	Tunables []Tunable
	// Progress, if not nil, is called about twice a second while a workload runs, from one goroutine.
	Progress func(Progress)
	// Say, if not nil, receives a line at the start of each step.
	Say func(line string)
}

// Progress is the progress of a run.
type Progress struct {
	Phase         string // "sweep" or "confirming"
	Round, Rounds int
	Variant       string
	Run           bench.Status
	Left          time.Duration // an estimate
}

// Validate reports invalid options as a *bench.UsageError. It does not access the directories.
func (o *Options) Validate() error {
	var errs []error
	refuse := func(bad bool, format string, args ...any) {
		if bad {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	refuse(!slices.Contains(Goals(), o.Goal), "--for %q must be one of %v", o.Goal, Goals())
	refuse(o.Rounds < 1 || o.Rounds > RoundsMax, "--rounds %d must be between 1 and %d", o.Rounds, RoundsMax)
	refuse(o.Duration < DurationMin || o.Duration > DurationMax, "--seconds %v must be between %v and %v",
		o.Duration.Seconds(), DurationMin.Seconds(), DurationMax.Seconds())
	if err := errors.Join(errs...); err != nil {
		return &bench.UsageError{Err: err}
	}
	return nil
}

// Run searches for the best settings and returns its report. Invalid options are a *bench.UsageError. It works in a temporary
// directory below each of DataDirs. It removes those and stops its brokers before it returns, even if ctx is cancelled.
func Run(ctx context.Context, o Options) (*Report, error) {
	if o.Tunables == nil {
		o.Tunables = Tunables(o.Facts)
	}
	m, remove, err := newMachine(o)
	if err != nil {
		return nil, err
	}
	s := &search{options: o, measure: m.measure, say: m.say}
	m.loads, m.left = o.Goal.loads(o.Duration, m.bytes), s.left
	report, err := s.run(ctx)
	return report, errors.Join(err, remove())
}

// newMachine checks the options and the free space, and creates the temporary directories.
func newMachine(o Options) (m *machine, remove func() error, err error) {
	if err := o.Validate(); err != nil {
		return nil, nil, err
	}
	if err := Refuse(o.DataDirs); err != nil {
		return nil, nil, err
	}
	m = &machine{options: o, bytes: bytesMax}
	for _, dir := range o.DataDirs {
		room, err := Room(dir)
		if err != nil {
			return nil, nil, err
		}
		m.bytes = min(m.bytes, room)
	}
	m.dirs, remove, err = fresh(o.DataDirs, dirPattern)
	return m, remove, err
}

// Room returns the most that one workload may write below a directory. If that is too little, the error is a *bench.UsageError.
func Room(dir string) (int64, error) {
	bytes := min(compare.FreeRoom(dir)/roomDivisor, bytesMax)
	if bytes < bytesMin {
		return 0, &bench.UsageError{Err: fmt.Errorf("--data-dir %s: there is too little free space on its file system: %d MB are needed",
			dir, bytesMin*roomDivisor/1_000_000)}
	}
	return bytes, nil
}

// fresh creates a temporary directory below each of the given ones.
func fresh(below []string, pattern string) (dirs []string, remove func() error, err error) {
	remove = func() error {
		var errs []error
		for _, dir := range dirs {
			errs = append(errs, os.RemoveAll(dir))
		}
		return errors.Join(errs...)
	}
	for _, at := range below {
		dir, err := os.MkdirTemp(at, pattern)
		if err != nil {
			return nil, nil, errors.Join(err, remove())
		}
		dirs = append(dirs, dir)
	}
	return dirs, remove, nil
}

// machine measures variants on brokers that it starts.
type machine struct {
	options Options
	dirs    []string
	bytes   int64 // The most that a workload may write.
	loads   []load
	left    func() time.Duration
}

func (m *machine) say(format string, args ...any) {
	if m.options.Say != nil {
		m.options.Say(fmt.Sprintf(format, args...))
	}
}

// errCannotStart reports that the broker does not start with a variant's settings.
var errCannotStart = errors.New("the broker does not start")

// measure starts a broker with the variant's settings on a fresh directory, runs the loads and kills it.
func (m *machine) measure(ctx context.Context, v Variant, at Progress) ([]Measured, error) {
	dirs, remove, err := fresh(m.dirs, "start-")
	if err != nil {
		return nil, err
	}
	defer remove()
	dir, settings := dirs[0], v.Settings
	if len(dirs) > 1 {
		settings = append(slices.Clone(settings), "log.dirs="+strings.Join(dirs, "/data,")+"/data")
	}
	spec := peer.Millrace("millrace", m.options.Binary, m.options.Version, peer.FromPageCache(settings...))
	p, err := spec.Start(ctx, dir, nil)
	if err != nil {
		if ctx.Err() != nil {
			return nil, errors.New("interrupted")
		}
		return nil, fmt.Errorf("%w: %w", errCannotStart, err)
	}
	// The data is discarded, so there is no need for a clean shutdown.
	defer p.Kill()
	var all []Measured
	for _, l := range m.loads {
		m.say("running %s with %s", l.workload, v.Name)
		figures, err := m.run(ctx, p, l, at)
		if err != nil {
			return nil, m.explain(ctx, p, err)
		}
		all = append(all, figures...)
	}
	return all, nil
}

func (m *machine) run(ctx context.Context, p *peer.Process, l load, at Progress) ([]Measured, error) {
	result, err := bench.Run(ctx, bench.Options{
		Workload: l.workload, Broker: p.Address, BrokerPID: p.PID, Version: m.options.Version,
		Given: l.given, Settings: l.settings, FillBytes: fillBytes,
		Progress: func(s bench.Status) {
			if m.options.Progress != nil {
				at.Run, at.Left = s, m.left()
				m.options.Progress(at)
			}
		},
	})
	if err != nil {
		return nil, err
	}
	return l.pick(result), nil
}

func (m *machine) explain(ctx context.Context, p *peer.Process, err error) error {
	switch {
	case ctx.Err() != nil:
		return errors.New("interrupted")
	case !p.Alive():
		return p.Blame(fmt.Errorf("the broker has died under load: %v", err))
	}
	return p.Blame(err)
}

// Refuse returns a *bench.UsageError if a running broker uses one of the directories or a parent of it.
func Refuse(dirs []string) error {
	for _, dir := range dirs {
		if err := inUse(dir); err != nil {
			return &bench.UsageError{Err: err}
		}
	}
	return nil
}

func inUse(dir string) error {
	path, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		path = resolved
	}
	for {
		if slices.ContainsFunc(lockNames(), func(name string) bool { return locked(filepath.Join(path, name)) }) {
			return fmt.Errorf("--data-dir %s: a broker is running in %s; tuning would disturb it and give wrong results: "+
				"stop it, or name another directory on the same disk", dir, path)
		}
		above := filepath.Dir(path)
		if above == path {
			return nil
		}
		path = above
	}
}

// names joins the names of variants for a line.
func names(of []Variant) string {
	var all []string
	for _, v := range of {
		all = append(all, v.Name)
	}
	return strings.Join(all, ", ")
}
