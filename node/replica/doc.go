// Package replica holds the rules for replicating one partition: how a Leader handles pulls, when the high watermark advances,
// who joins or leaves the ISR, and where a Follower truncates. It does no I/O; node/replication drives it
// over the network, and the simulation in this package's tests drives it over in-memory logs.
//
// Messages may be lost, late or duplicated. Times are readings of one monotonic clock, and only liveness depends on them.
//
// # Invariants
//
//   - Every eligible replica has all records below the high watermark. The watermark therefore waits for the ISR and
//     for proposed members, and stands still below min.insync.replicas, where the ELR may be elected too.
//   - A pull confirms a follower's log only if its leader epoch and broker epoch are current and the logs match. Otherwise a late
//     pull could commit records that the follower has since truncated or lost.
//   - A follower acts only on the answer to its outstanding pull, because any other may describe a log that has changed.
//   - A leader has one ISR change in flight, and reckons with both outcomes until the partition epoch rises.
//   - A tombstone stays until every replica has compacted past it, or a replica that was away would keep the deleted key.
package replica
