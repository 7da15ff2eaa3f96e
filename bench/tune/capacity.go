package tune

import (
	"context"
	"errors"
	"slices"
	"syscall"
	"time"

	"millrace/bench"
	"millrace/bench/compare"
)

// sustainedBytes bounds what the measurement of a disk writes.
func sustainedBytes(dir string) int64 { return min(compare.FreeRoom(dir)/roomDivisor, 32_000_000_000) }

// Capacity is what a host can do, and the load that a node on it will carry. A load is in MB per second of batches as
// producers send them, whether it leads or follows.
type Capacity struct {
	Disks []Disk `json:"disks"` // one for each file system
	// CPUSecondsPerGB is the broker's cost of taking 1 KB records in batches of 16 and passing them to one consumer, without TLS.
	CPUSecondsPerGB float64 `json:"cpu_seconds_per_gb"`
	CPUs            int     `json:"cpus"`

	Plain    Load `json:"load"`            // Consumers keep up, so they read from memory.
	Fsync    Load `json:"load_with_fsync"` // Small batches are fsynced before their acknowledgement.
	ColdRead Load `json:"load_with_cold_consumer"`
}

// Load is an estimate.
type Load struct {
	MB        float64 `json:"mb_per_second"`
	LimitedBy string  `json:"limited_by"` // "disk" or "CPU"
}

// Estimate measures the disks and the broker's CPU cost, and derives the loads. It cleans up as Run does.
func Estimate(ctx context.Context, o Options) (c *Capacity, err error) {
	m, remove, err := newMachine(o)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, remove()) }()
	c = &Capacity{CPUs: o.Facts.CPUs}
	var devices []uint64
	for i, dir := range m.dirs {
		var stat syscall.Stat_t
		if err := syscall.Stat(dir, &stat); err != nil {
			return nil, err
		}
		if slices.Contains(devices, stat.Dev) {
			continue
		}
		m.say("measuring the disk of %s", o.DataDirs[i])
		d, err := measureDisk(ctx, dir, o.Duration, sustainedBytes(dir))
		if err != nil {
			return nil, err
		}
		d.Directory = o.DataDirs[i]
		devices, c.Disks = append(devices, stat.Dev), append(c.Disks, d)
	}
	c.CPUSecondsPerGB, err = m.cpuCost(ctx)
	c.estimate()
	return c, err
}

// cpuCost returns the CPU seconds of a broker for each GB that is produced and then fetched.
func (m *machine) cpuCost(ctx context.Context) (float64, error) {
	span := m.options.Duration
	m.left = func() time.Duration { return 2 * span }
	m.loads = []load{{workload: "F3", given: []string{"partitions", "per-request", "batch", "readers", "duration", "warmup", "bytes"},
		settings: bench.Settings{Partitions: 16, PerRequest: 8, Batch: 16, Readers: 1, Duration: span, Warmup: span / warmupDivisor,
			Bytes: min(m.bytes, fillBytes)}}}
	figures, err := m.measure(ctx, Variant{Name: "defaults"}, Progress{Phase: "CPU cost", Round: 1, Rounds: 1, Variant: "defaults"})
	for _, f := range figures {
		if f.Name == compare.MetricCPU {
			return 2 * f.Value, nil // That figure counts each byte on its way in and on its way out.
		}
	}
	return 0, err
}

// estimate derives the loads. Writeback gathers appends into large writes and the journal gathers fsyncs, so a disk's bandwidth
// runs out before its IOPS do. The journal writes a small batch a second time, and a cold read takes its turn with the writes.
func (c *Capacity) estimate() {
	var plain, cold float64
	for _, d := range c.Disks {
		plain, cold = plain+d.WriteMB, cold+1/(1/d.WriteMB+1/d.ReadMB)
	}
	within := func(disk float64) Load {
		if cpu := 1000 * float64(c.CPUs) / c.CPUSecondsPerGB; cpu < disk {
			return Load{cpu, "CPU"}
		}
		return Load{disk, "disk"}
	}
	c.Plain, c.Fsync, c.ColdRead = within(plain), within(plain/2), within(cold)
}
