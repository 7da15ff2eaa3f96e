// Package replica holds the rules of replicating one partition: what a Leader makes of pulls, when the high watermark
// moves, who joins or leaves the ISR, and where a Follower truncates. It is pure; node/replication drives it over the
// network, and the simulation in this package's tests over lists.
//
// Messages may be lost, late or duplicated. Times are readings of one monotonic clock, and only liveness depends on them.
package replica
