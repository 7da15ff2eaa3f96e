//go:build race

package replication

// The race detector makes sync.Pool drop items.
const raceEnabled = true
