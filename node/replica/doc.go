// Package replica holds the rules for replicating one partition: how a Leader handles pulls, when the high watermark advances,
// who joins or leaves the ISR, and where a Follower truncates. It does no I/O; node/replication drives it over the network, and
// the simulation in this package's tests drives it over in-memory logs.
//
// Messages may be lost, late or duplicated. Times are readings of one monotonic clock, and only liveness depends on them.
package replica
