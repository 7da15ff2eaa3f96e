// Package capacity samples the sizes of a node's logs and disks for perf/forecast, and gathers the reports of all nodes. The history
// is in memory, and begins with the process. No report waits for a disk, so a node whose disk hangs still answers.
package capacity
