// Package result is what a simulated run tells the program that has started it.
package result

import "time"

// Prefix begins the line of a run's output that holds its Run as JSON.
const Prefix = "result: "

// Run describes one run of one seed.
type Run struct {
	Seed     uint64
	Workload string
	Nodes    int
	Trace    uint64 // equal in every replay
	Virtual  time.Duration
	Faults   map[string]int // how many of each kind were injected
	Counts   map[string]int // what the clients have done
	Rules    map[string]int // how often each rule has made a difference
	Timers   map[string]int // how often each timer has found work that an event should have announced
	Paths    map[string]int // how often each path was taken
	Kernels  bool           // whether the CPU has the vector kernels

	Covered map[string][]byte `json:",omitempty"` // see package cover
}

// Workloads returns the names of the workloads, which the seeds take in turn.
func Workloads() []string {
	return []string{"log", "chain", "ledger", "queue", "growth", "mqtt", "compaction", "tiering", "disaster", "mirror"}
}
