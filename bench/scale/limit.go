package scale

import "fmt"

const (
	saturated = 0.9 // The utilization at which a set of cores counts as saturated.
	// A single thread or the disk has a lower threshold, because sampling undercounts a little and both pause between batches.
	saturatedAlone = 0.8
	negligible     = 0.25 // Use by other processes that is ignored, as a fraction of the broker's cores.
)

// Kinds of limits.
const (
	LimitCores     = "cores"
	LimitGoroutine = "goroutine"
	LimitThread    = "thread"
	LimitLoad      = "load"
	LimitShared    = "cores, shared with the load"
	LimitOthers    = "other processes"
	LimitDisk      = "disk"
	LimitNone      = "nothing"
)

// Usage is the utilization of the host during a measured part. CPU use is in cores.
type Usage struct {
	BrokerCores int     `json:"broker_cores"`
	LoadCores   int     `json:"load_cores"`
	SharedCores int     `json:"shared_cores"` // Included in both BrokerCores and LoadCores.
	Broker      float64 `json:"broker_cpu"`
	Load        float64 `json:"load_cpu"`
	Busy        float64 `json:"busy_cpu"`  // Use of the broker's cores by any process.
	Disk        float64 `json:"disk_busy"` // Fraction of the time with I/O in flight, or 0 if unknown.
	Goroutine   Busiest `json:"goroutine,omitzero"`
	Thread      Busiest `json:"thread,omitzero"`
}

// Busiest is the goroutine or thread that used the most CPU.
type Busiest struct {
	Name string  `json:"name"`
	CPU  float64 `json:"cpu"`
}

// Limit is the bottleneck of a run.
type Limit struct {
	Kind string `json:"kind"`
	Text string `json:"text"` // A description that includes the utilization.
}

// Limit identifies the saturated resource. The order of the checks matters: on one core a busy goroutine is not a separate
// bottleneck, and a disk is busy with writeback long before it slows anything down.
func (u Usage) Limit() Limit {
	limit := func(kind, format string, args ...any) Limit { return Limit{kind, fmt.Sprintf(format, args...)} }
	cores := float64(u.BrokerCores)
	beside := min(u.Load, float64(u.SharedCores)) // An upper bound for the load generator's use of the broker's cores.
	others := u.Busy - u.Broker - beside
	full := u.Busy >= saturated*cores
	switch {
	case u.Broker >= saturated*cores:
		return limit(LimitCores, "the broker's cores (%.0f %% used)", 100*u.Broker/cores)
	case u.BrokerCores > 1 && u.Goroutine.CPU >= saturatedAlone:
		return limit(LimitGoroutine, "goroutine %s (%.0f %% of a core)", u.Goroutine.Name, 100*u.Goroutine.CPU)
	case u.BrokerCores > 1 && u.Thread.CPU >= saturatedAlone:
		return limit(LimitThread, "thread %s (%.0f %% of a core)", u.Thread.Name, 100*u.Thread.CPU)
	case u.Load >= saturated*float64(u.LoadCores):
		return limit(LimitLoad, "the load (%.0f %% of its cores)", 100*u.Load/float64(u.LoadCores))
	case full && others > negligible*cores:
		return limit(LimitOthers, "other processes and the kernel (%.0f %% of the broker's cores)", 100*others/cores)
	case full && u.SharedCores > 0:
		return limit(LimitShared, "the cores, shared with the load (%.0f %% busy)", 100*u.Busy/cores)
	case full:
		return limit(LimitCores, "the broker's cores (%.0f %% busy)", 100*u.Busy/cores)
	case u.Disk >= saturatedAlone:
		return limit(LimitDisk, "the disk (%.0f %% busy)", 100*u.Disk)
	}
	return limit(LimitNone, "nothing: it waits (cores %.0f %% busy, disk %.0f %%)", 100*u.Busy/cores, 100*u.Disk)
}
