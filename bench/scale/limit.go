package scale

import "fmt"

const (
	saturated = 0.9 // of a set of cores
	// A single thread or the disk counts from less: samples miss a little, and either has gaps between its rounds.
	saturatedAlone = 0.8
	negligible     = 0.25 // cores of other processes, for each of the broker's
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

// Usage is what was busy during a measured part. CPU is in cores.
type Usage struct {
	BrokerCores int     `json:"broker_cores"`
	LoadCores   int     `json:"load_cores"`
	SharedCores int     `json:"shared_cores"` // counted in both
	Broker      float64 `json:"broker_cpu"`
	Load        float64 `json:"load_cpu"`
	Busy        float64 `json:"busy_cpu"`  // on the broker's cores, by anyone
	Disk        float64 `json:"disk_busy"` // share of the time with a request in flight; 0 where the kernel does not tell
	Goroutine   Busiest `json:"goroutine,omitzero"`
	Thread      Busiest `json:"thread,omitzero"`
}

// Busiest is the goroutine or thread that used the most CPU.
type Busiest struct {
	Name string  `json:"name"`
	CPU  float64 `json:"cpu"`
}

// Limit is what saturated.
type Limit struct {
	Kind string `json:"kind"`
	Text string `json:"text"` // with the evidence
}

// Limit names the resource that was exhausted. The order matters: on one core the only goroutine is no limit of
// its own, and a disk is busy with writeback long before it holds anyone up.
func (u Usage) Limit() Limit {
	limit := func(kind, format string, args ...any) Limit { return Limit{kind, fmt.Sprintf(format, args...)} }
	cores := float64(u.BrokerCores)
	beside := min(u.Load, float64(u.SharedCores)) // at most so much of the load ran on the broker's cores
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
