package scale

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"millrace/bench"
	"millrace/bench/compare"
)

// Format is the version of a report's JSON.
const Format = 1

// ReportFile and ChartFile are what Run leaves in its output directory.
const (
	ReportFile = "scale.json"
	ChartFile  = "scale.svg"
)

// Report holds a run's plan, host and measurements.
type Report struct {
	Format   int              `json:"format"`
	Command  string           `json:"command"`
	Began    time.Time        `json:"began"`
	Complete bool             `json:"complete"`
	Plan     Plan             `json:"plan"`
	Host     compare.Host     `json:"host"`
	Brokers  []compare.Broker `json:"brokers"`
	Points   []Point          `json:"points"`
	Rows     []Row            `json:"rows"` // Computed from Points.
	Notes    []string         `json:"notes"`
}

// Point is one part of a workload on one start of a broker.
type Point struct {
	Round    int            `json:"round"` // from 1
	Cores    int            `json:"cores"`
	Side     int            `json:"side"` // index of the broker
	Workload string         `json:"workload"`
	Figures  *bench.Figures `json:"figures"`
	Usage    Usage          `json:"usage"`
	Limit    Limit          `json:"limit"`
}

// Row summarizes the rounds of one part, broker and number of cores.
type Row struct {
	Part       string `json:"part"` // Includes the workload's ID.
	Side       int    `json:"side"`
	Cores      int    `json:"cores"`
	Shared     bool   `json:"shared"` // The load generator shared some of the cores.
	Unit       string `json:"unit"`
	Throughput Spread `json:"throughput"`
	P99        Spread `json:"p99_ms"`
	Speedup    Spread `json:"speedup,omitzero"`  // Relative to the fewest cores.
	Ratio      Spread `json:"to_other,omitzero"` // Millrace's throughput divided by the other broker's.
	BrokerCPU  Spread `json:"broker_cpu"`        // cores
	LoadCPU    Spread `json:"load_cpu"`
	Limit      Limit  `json:"limit"` // The most frequent bottleneck.
}

// CoresText returns the number of cores, with an asterisk if some are shared with the load generator.
func (r Row) CoresText() string {
	if r.Shared {
		return fmt.Sprintf("%d*", r.Cores)
	}
	return fmt.Sprint(r.Cores)
}

// Spread is the median and range of a figure over the rounds; zero where there is none.
type Spread struct {
	Median float64 `json:"median"`
	Low    float64 `json:"low"`
	High   float64 `json:"high"`
}

func spreadOf(points []Point, figure func(Point) float64) Spread {
	var values []float64
	for _, p := range points {
		if v := figure(p); v > 0 {
			values = append(values, v)
		}
	}
	if values == nil {
		return Spread{}
	}
	median, _ := compare.Spread(values)
	return Spread{median, slices.Min(values), slices.Max(values)}
}

// String formats the median, and the range if the rounds differ.
func (s Spread) String() string {
	switch {
	case s.Median == 0:
		return "-"
	case s.Low == s.High:
		return compare.Number(s.Median)
	}
	return fmt.Sprintf("%s (%s-%s)", compare.Number(s.Median), compare.Number(s.Low), compare.Number(s.High))
}

func (p Point) part() string {
	if p.Workload == "P3" { // Only its saturated part runs, so the part's name adds nothing.
		return p.Workload
	}
	return strings.TrimSpace(p.Workload + " " + p.Figures.Part)
}

// throughput is the first metric of any saturated part.
func (p Point) throughput() compare.Metric { return compare.MetricsOf(p.Figures)[0] }

func (p Point) p99() float64 {
	if len(p.Figures.Latencies) == 0 {
		return 0
	}
	return p.Figures.Latencies[0].P99
}

// parts returns the names of the parts in the order they ran.
func (r *Report) parts() []string {
	var names []string
	for _, p := range r.Points {
		if !slices.Contains(names, p.part()) {
			names = append(names, p.part())
		}
	}
	return names
}

func (r *Report) points(part string, side, cores int) []Point {
	return slices.DeleteFunc(slices.Clone(r.Points), func(p Point) bool { return p.part() != part || p.Side != side || p.Cores != cores })
}

func (r *Report) evaluate() {
	r.Rows = nil
	for _, part := range r.parts() {
		for side := range r.Brokers {
			for _, cores := range r.Plan.Cores {
				if points := r.points(part, side, cores); len(points) > 0 {
					r.Rows = append(r.Rows, r.row(points))
				}
			}
		}
	}
}

func (r *Report) row(points []Point) Row {
	first := points[0]
	row := Row{Part: first.part(), Side: first.Side, Cores: first.Cores, Shared: first.Usage.SharedCores > 0,
		Unit: first.throughput().Unit, Limit: commonLimit(points),
		Throughput: spreadOf(points, func(p Point) float64 { return p.throughput().Value }),
		P99:        spreadOf(points, Point.p99),
		BrokerCPU:  spreadOf(points, func(p Point) float64 { return p.Usage.Broker }),
		LoadCPU:    spreadOf(points, func(p Point) float64 { return p.Usage.Load })}
	if fewest := r.Plan.Cores[0]; row.Cores != fewest {
		row.Speedup = paired(points, r.points(row.Part, row.Side, fewest))
	}
	if row.Side == 0 {
		row.Ratio = paired(points, r.points(row.Part, 1, row.Cores))
	}
	return row
}

// paired divides throughputs of the same round.
func paired(points, by []Point) Spread {
	return spreadOf(points, func(p Point) float64 {
		i := slices.IndexFunc(by, func(o Point) bool { return o.Round == p.Round })
		if i < 0 || by[i].throughput().Value == 0 {
			return 0
		}
		return p.throughput().Value / by[i].throughput().Value
	})
}

// commonLimit returns the most frequent bottleneck, with its count if the rounds disagree.
func commonLimit(points []Point) Limit {
	counts := map[string]int{}
	var most Limit
	for _, p := range points {
		counts[p.Limit.Kind]++
		if counts[p.Limit.Kind] > counts[most.Kind] {
			most = p.Limit
		}
	}
	if n := counts[most.Kind]; n < len(points) {
		most.Text += fmt.Sprintf(" in %d of %d rounds", n, len(points))
	}
	return most
}

// notes returns the caveats that are printed with the table.
func (r *Report) notes() []string {
	var notes []string
	add := func(applies bool, format string, args ...any) {
		if note := fmt.Sprintf(format, args...); applies && !slices.Contains(notes, note) {
			notes = append(notes, note)
		}
	}
	add(!r.Complete, "not complete")
	add(r.Host.FileSystem == "tmpfs" || r.Host.FileSystem == "ramfs",
		"the data was in memory (%s): these figures say nothing about a disk", r.Host.FileSystem)
	for _, p := range r.Points {
		u := p.Usage
		add(u.SharedCores > 0, "* with %s the load shared %d of them with the broker, "+
			"which got less than it would with clients on other hosts", coresText(p.Cores), u.SharedCores)
		add(p.Limit.Kind == LimitOthers, "other processes took much of the broker's cores: measure on an idle host")
		add(p.Limit.Kind == LimitLoad, "where the load generator was the bottleneck, the broker can do more: P9 needs the least client CPU")
		add(p.Figures.Seconds < r.Plan.Duration.Seconds()*saturated,
			"some parts ended early, after writing a quarter of the disk's free space")
	}
	return notes
}

func coresText(n int) string {
	if n == 1 {
		return "1 core"
	}
	return fmt.Sprintf("%d cores", n)
}

func (r *Report) save(dir string, notes []string) error {
	r.evaluate()
	r.Notes = slices.Concat(notes, r.notes())
	raw, err := json.MarshalIndent(r, "", " ")
	if err != nil {
		return err
	}
	if err := compare.Replace(filepath.Join(dir, ReportFile), append(raw, '\n')); err != nil {
		return err
	}
	return compare.Replace(filepath.Join(dir, ChartFile), r.Chart())
}
