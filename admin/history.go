package admin

import (
	"math"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"millrace/admin/census"
	"millrace/engine"
	"millrace/kafka"
	"millrace/perf/diagnosis"
	"millrace/perf/proc"
)

// The charts show the last historyPoints samples, taken every historyStep.
const (
	historyStep   = 2 * time.Second
	historyPoints = 600
)

// columns names the values of a point, in which -1 means unknown. Rates cover the step that ends at the point's time.
var columns = [...]string{
	"time", // Unix milliseconds
	"produced_bytes_per_second", "fetched_bytes_per_second", "records_in_per_second", "records_out_per_second",
	"requests_per_second", "produce_p50_seconds", "produce_p99_seconds", "sync_seconds",
	"cpus", "memory_bytes", "mapped_bytes", "connections",
	"host_cpu_ratio", // How busy the broker's CPUs are, whichever process uses them.
	"loop_ratio",     // How busy the busiest event loop is.
}

type point [len(columns)]float64

// history holds the latest historyPoints points.
type history struct {
	mu     sync.Mutex
	points []point // oldest first
}

// totals is a sample of the counters. A point is computed from two successive samples.
type totals struct {
	at                           time.Time
	produced, fetched, recordsIn int64
	recordsOut, requests         int64
	syncs, syncMicros            int64
	produceBelow                 []int64
	cpu                          time.Duration
	own, mapped, connections     int64
	host                         idleReading
	loops                        []diagnosis.Loop
}

func (v *view) totals(self *proc.Process) totals {
	m := v.Kafka.Metrics()
	t := totals{at: time.Now(), produced: m.ProducedBytes.Load(), fetched: m.FetchedBytes.Load(), recordsOut: m.FetchedRecords.Load(),
		recordsIn:   v.engine(func(m *engine.Metrics) int64 { return m.RecordsIn.Load() }),
		syncs:       v.engine(func(m *engine.Metrics) int64 { return m.SyncDuration.Count() }),
		syncMicros:  v.engine(func(m *engine.Metrics) int64 { return m.SyncDuration.Sum.Load() }),
		connections: v.Net.ConnectionsOpen.Load(), host: readIdle(), loops: census.LoopTotals(v.Net, v.MQTT)}
	for i := range m.Requests {
		t.requests += m.Requests[i].Count.Load()
	}
	produce := &m.Requests[0]
	for i := range produce.Below {
		t.produceBelow = append(t.produceBelow, produce.Below[i].Load())
	}
	if self != nil {
		usage, _ := self.Usage() // Values that cannot be read stay 0.
		memory, _ := self.Memory()
		t.cpu, t.own, t.mapped = usage.CPU, memory.Own, memory.MappedFile
	}
	return t
}

// record adds a point each step until stop is closed.
func (v *view) record(stop <-chan struct{}) {
	self, _ := proc.Open(os.Getpid()) // Without /proc, the process's CPU and memory are not reported.
	tick := time.NewTicker(historyStep)
	defer tick.Stop()
	before := v.totals(self)
	for {
		select {
		case <-stop:
			return
		case <-tick.C:
		}
		now := v.totals(self)
		v.history.add(pointOf(&before, &now))
		before = now
	}
}

func pointOf(before, now *totals) point {
	seconds := max(now.at.Sub(before.at).Seconds(), 1e-3)
	per := func(a, b int64) float64 { return float64(b-a) / seconds }
	sync := float64(-1)
	if n := now.syncs - before.syncs; n > 0 {
		sync = float64(now.syncMicros-before.syncMicros) / float64(n) * microsecond
	}
	below := make([]int64, len(now.produceBelow))
	for i := range below {
		below[i] = now.produceBelow[i] - before.produceBelow[i]
	}

	host := float64(-1)
	if busy, known := now.host.busySince(before.host); known {
		host = min(busy.Seconds()/seconds/float64(len(now.host.cpus)), 1)
	}
	loop := 0.0
	for i := range min(len(before.loops), len(now.loops)) {
		loop = max(loop, (now.loops[i].BusySeconds-before.loops[i].BusySeconds)/seconds)
	}

	return point{
		float64(now.at.UnixMilli()),
		per(before.produced, now.produced), per(before.fetched, now.fetched),
		per(before.recordsIn, now.recordsIn), per(before.recordsOut, now.recordsOut),
		per(before.requests, now.requests), quantile(below, 0.5), quantile(below, 0.99), sync,
		(now.cpu - before.cpu).Seconds() / seconds, float64(now.own), float64(now.mapped), float64(now.connections),
		host, min(loop, 1),
	}
}

// quantile estimates the quantile q, in seconds, from the buckets of a kafka.RequestMetrics histogram. It interpolates linearly
// within a bucket, and returns -1 if the histogram is empty.
func quantile(below []int64, q float64) float64 {
	var count int64
	for _, n := range below {
		count += n
	}
	rank := q * float64(count)
	for i, n := range below {
		if n > 0 && float64(n) >= rank {
			high, low := kafka.LatencyBound(i).Seconds(), 0.0
			if i > 0 {
				low = kafka.LatencyBound(i - 1).Seconds()
			}
			return low + (high-low)*rank/float64(n)
		}
		rank -= float64(n)
	}
	return -1
}

func (h *history) add(p point) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.points) == historyPoints {
		h.points = h.points[:copy(h.points, h.points[1:])]
	}
	h.points = append(h.points, p)
}

// after returns the points later than a time in Unix milliseconds, oldest first.
func (h *history) after(ms int64) [][]float64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	list := [][]float64{}
	for _, p := range h.points {
		if int64(p[0]) > ms {
			list = append(list, p[:])
		}
	}
	return list
}

// History is the response of /api/history. Rows are oldest first, with their values in the order of Columns. -1 means unknown.
type History struct {
	Columns []string    `json:"columns"`
	Rows    [][]float64 `json:"rows"`

	NodesMissing []int32 `json:"nodes_missing,omitempty"` // With scope=cluster.
}

func (v *view) chartHistory(p *parameters) (any, error) {
	out := History{Columns: columns[:], Rows: v.history.after(p.number("after", 0, 0, 1<<53))}
	if p.choice("scope", "node", "cluster") == "node" || len(out.Rows) == 0 {
		return out, nil
	}
	now := float64(time.Now().UnixMilli())
	answers := survey(v, queryHistory, v.recentHistory, int64(now-out.Rows[0][0])+2*historyStep.Milliseconds())
	for id, rows := range answers {
		if id != v.ID {
			addHistory(out.Rows, rows, now)
		}
	}
	out.NodesMissing = v.missing(func(id int32) bool { return answers[id] != nil })
	return out, nil
}

const queryHistory = "admin.history"

// recentHistory returns the points of the last so many milliseconds. Their times count from now, since clocks differ.
func (v *view) recentHistory(span int64) [][]float64 {
	now := time.Now().UnixMilli()
	rows := v.history.after(now - span)
	for _, row := range rows {
		row[0] -= float64(now)
	}
	return rows
}

// addHistory adds to each row the last point of another node that is not later. Of latencies and ratios it keeps the worst.
func addHistory(rows, other [][]float64, now float64) {
	if slices.ContainsFunc(other, func(point []float64) bool { return len(point) < len(columns) }) {
		return // A malformed answer must not cause a panic.
	}

	for _, row := range rows {
		for len(other) > 1 && now+other[1][0] <= row[0] {
			other = other[1:]
		}
		if len(other) == 0 || math.Abs(row[0]-now-other[0][0]) > float64(2*historyStep.Milliseconds()) {
			continue
		}
		for i := 1; i < len(row); i++ {
			if strings.HasSuffix(columns[i], "_seconds") || strings.HasSuffix(columns[i], "_ratio") {
				row[i] = max(row[i], other[0][i])
			} else {
				row[i] += other[0][i]
			}
		}
	}
}
