package compare

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"millrace/bench"
	"millrace/bench/peer"
	"millrace/internal/textfile"
)

// Format is the version of a report's JSON.
const Format = 1

// A placement says on which CPUs the brokers and the load generator run.
const (
	Pinned   = "pinned"   // The broker runs on the first CPU, and the load generator on the others.
	Unpinned = "unpinned" // Both run on all CPUs.
)

// Report holds a comparison's plan, host and measurements.
type Report struct {
	Format      int       `json:"format"`
	Command     string    `json:"command"`
	Millrace    string    `json:"millrace_version"`
	Commit      string    `json:"commit"`
	Began       time.Time `json:"began"`
	Ended       time.Time `json:"ended"`
	Complete    bool      `json:"complete"`
	Plan        Plan      `json:"plan"`
	Host        Host      `json:"host"`
	Brokers     []Broker  `json:"brokers"` // A and B
	Starts      []Start   `json:"starts"`
	Failures    []Start   `json:"failures,omitempty"` // Starts that failed under load. No row counts them.
	Rows        []Row     `json:"rows"`               // Recomputed from Starts on each save.
	Latencies   []Curve   `json:"latencies"`
	Warnings    []string  `json:"warnings"` // What makes the result invalid. Notes begins with the same.
	Notes       []string  `json:"notes"`
	Summary     []string  `json:"summary"`     // The load, the gains and the losses, in a sentence each.
	Differences []string  `json:"differences"` // How the conditions of the sides differed.
}

// Plan says what a comparison runs.
type Plan struct {
	Workloads  []string      `json:"workloads"`
	Rounds     int           `json:"rounds"`
	Placements []string      `json:"placements"`
	Scale      float64       `json:"scale"`   // Fraction of each workload's default bytes and duration.
	Warm       time.Duration `json:"warm_ns"` // What was asked for; Start.WarmSeconds is what was done.
	// Loads holds a fingerprint of each workload file with its flags, and the settings of the topics.
	Loads []string `json:"loads,omitempty"`
}

// Host is where the comparison ran.
type Host struct {
	Name        string `json:"name"`
	Kernel      string `json:"kernel"`
	CPU         string `json:"cpu"`
	CPUs        int    `json:"cpus"`
	BrokerCPUs  string `json:"pinned_broker_cpus,omitempty"`
	LoadCPUs    string `json:"pinned_load_cpus,omitempty"`
	MemoryBytes int64  `json:"memory_bytes"`
	FileSystem  string `json:"file_system"`
	Device      string `json:"device"`
	Mount       string `json:"mount_options"`
}

// Broker describes one side of the comparison.
type Broker struct {
	ID            string `json:"name"`  // The program that was started, or the address of a running broker.
	Name          string `json:"label"` // What the report calls it.
	Version       string `json:"version"`
	Command       string `json:"command"`
	Configuration string `json:"configuration"`
	Owned         bool   `json:"started_here"`
	Java          string `json:"java,omitempty"`        // The release of the JVM, for a Kafka that was started here.
	Replication   string `json:"replication,omitempty"` // See bench.Replication.
}

// Title returns the name, with the version or the address.
func (b Broker) Title() string {
	if b.Version == peer.VersionUnknown && !strings.Contains(b.Name, b.ID) {
		return b.Name + " at " + b.ID
	}
	if b.Version == peer.VersionUnknown {
		return b.Name
	}
	return strings.TrimSpace(b.Name + " " + b.Version)
}

// Start is one start of a broker, with the results of all workloads that ran on it.
type Start struct {
	Round        int             `json:"round"` // from 1
	Placement    string          `json:"placement"`
	Side         int             `json:"side"` // 0: A, 1: B
	Began        time.Time       `json:"began"`
	Seconds      float64         `json:"seconds"`
	ReadySeconds float64         `json:"ready_seconds"` // 0 for an external broker.
	Results      []*bench.Result `json:"results"`
	// WarmSeconds is how long the broker was loaded before the first workload, beside each part's own warm-up.
	WarmSeconds float64 `json:"warm_seconds"`
	Warming     bool    `json:"still_warming,omitempty"` // The JIT compilers were still at work in the last pass of that load.
	// CompilerShare is their fraction of the broker's CPU time in that pass.
	CompilerShare float64 `json:"compiler_share,omitempty"`
	Failure       string  `json:"failure,omitempty"`
}

// Curve is a latency of one part, pooled over the rounds.
type Curve struct {
	Workload  string          `json:"workload"`
	Part      string          `json:"part,omitempty"`
	Placement string          `json:"placement"`
	Of        string          `json:"of"`
	Sides     []bench.Latency `json:"sides"`
}

const reportBytesMax = 1 << 30

// Read reads a report from a file.
func Read(file string) (*Report, error) {
	raw, err := textfile.Read(file, reportBytesMax)
	if err != nil {
		return nil, err
	}
	r := new(Report)
	if err := json.Unmarshal(raw, r); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	if r.Format != Format {
		return nil, fmt.Errorf("%s has format %d, not %d", file, r.Format, Format)
	}
	if len(r.Brokers) != 2 || len(r.Plan.Placements) == 0 {
		return nil, fmt.Errorf("%s is not a comparison of two brokers", file)
	}
	for i, b := range r.Brokers { // Older reports have no labels.
		r.Brokers[i].Name = cmp.Or(b.Name, b.ID)
	}
	return r, nil
}

// write replaces the file atomically.
func (r *Report) write(file string) error {
	raw, err := json.MarshalIndent(r, "", " ")
	if err != nil {
		return err
	}
	return Replace(file, append(raw, '\n'))
}

// MakeWritable creates dir if necessary and checks that it is writable, so that a run of hours does not fail at its end.
func MakeWritable(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	f, err := os.CreateTemp(dir, "*.new")
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), os.Remove(f.Name()))
}

// Replace writes a file under another name first, so that a reader never sees half of it.
func Replace(file string, raw []byte) error {
	fresh := file + ".new"
	if err := os.WriteFile(fresh, raw, 0o644); err != nil {
		_ = os.Remove(fresh) // it may not be there
		return err
	}
	return os.Rename(fresh, file)
}

// goesOn returns an error if r's plan, host or brokers differ from those of an earlier report, which then cannot be resumed.
func (r *Report) goesOn(earlier *Report) error {
	var errs []error
	same := func(what string, now, then any) {
		if fmt.Sprint(now) != fmt.Sprint(then) {
			errs = append(errs, fmt.Errorf("%s: %v then, %v now", what, then, now))
		}
	}
	same("workloads", r.Plan.Workloads, earlier.Plan.Workloads)
	same("workload files and their flags", r.Plan.Loads, earlier.Plan.Loads)
	same("rounds", r.Plan.Rounds, earlier.Plan.Rounds)
	same("placements", r.Plan.Placements, earlier.Plan.Placements)
	same("scale", r.Plan.Scale, earlier.Plan.Scale)
	same("warm-up", r.Plan.Warm, earlier.Plan.Warm)
	same("millrace", r.Millrace+" "+r.Commit, earlier.Millrace+" "+earlier.Commit)
	same("kernel", r.Host.Kernel, earlier.Host.Kernel)
	same("processor", r.Host.CPU, earlier.Host.CPU)
	same("file system", r.Host.FileSystem, earlier.Host.FileSystem)
	for i := range r.Brokers {
		if i < len(earlier.Brokers) {
			now, then := r.Brokers[i], earlier.Brokers[i]
			same("broker", now.ID+" "+now.Version, then.ID+" "+then.Version)
			same("configuration of "+now.Name, now.Configuration, then.Configuration)
		}
	}
	return errors.Join(errs...)
}

// has reports whether the step has been measured.
func (r *Report) has(s step) bool {
	return slices.ContainsFunc(r.Starts, func(t Start) bool {
		return t.Round == s.round && t.Placement == s.placement && t.Side == s.side
	})
}

// ReportFile and PageFile are what a comparison leaves in its output directory.
const (
	ReportFile = "compare.json"
	PageFile   = "compare.html"
)

// earlier returns the report to resume, or nil if there is none.
func earlier(dir string, resume bool) (*Report, error) {
	file := filepath.Join(dir, ReportFile)
	r, err := Read(file)
	switch {
	case errors.Is(err, fs.ErrNotExist), err == nil && !resume && len(r.Starts) == 0: // The latter has only a failure.
		return nil, nil
	case err == nil && !resume:
		return nil, &bench.UsageError{Err: fmt.Errorf("%s holds a comparison: continue it with --resume, or name another --out", dir)}
	}
	return r, err
}

// part returns the display name of a workload's part.
func part(workload, part string) string { return strings.TrimSpace(workload + " " + part) }
