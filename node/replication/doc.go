// Package replication copies partitions between the brokers of a cluster. It drives the rules of node/replica with the
// engine's shards, the cluster state and peer links.
//
// A follower keeps one pull outstanding per partition, so idle partitions cause no traffic. It has one
// link to each leader, and more while their load is too much for one core. A fetcher sends the pulls of one link; the leader's
// feed answers each as soon as there are records, with the bytes as they are stored. The next pull confirms them. Raft is involved
// only when an ISR or a leader changes. docs/contributing/append.md follows one append through the goroutines.
//
// Work moves in rounds. A frame carries the appends of all partitions that are due on its link. The follower gives it to one
// writer, which then sends the next pulls. The goroutine that receives those wakes each event loop once. The size of an answer
// follows the link (window.go). Frames to another rack may be compressed (compression.go).
//
// Records and pulls acquire only the locks of their partition and their link. The order is feed.intake, partition.mu, and then
// one of Replicator.mu, feed.mu, fetcher.mu and the shard's. None is held while waiting for I/O.
//
// # Invariants
//
//   - While a follower's log is being written or truncated, its role does not change and it sends no pull (following.busy). A pull
//     therefore confirms only what is stored, and a new leader epoch begins on a log that is at rest.
//   - The leader reads records without the partition's lock, so it checks the leader epoch again before it sends them. The log may
//     have been truncated and refilled meanwhile.
//   - A pull that is ahead of the leader's cluster state is kept and retried, because its follower does not repeat it.
//   - A replica whose disk is full must not pull, or it would rejoin the ISR. It probes for the log start instead
//     (node/replica/probe.go).
//   - A replica leaves the ISR and ELR before its log is emptied, and a restart never makes its log count as more complete than before
//     (engine/evidence).
//   - A follower whose log ends below the last tombstone or marker that its leader has removed is copied again from the start
//     (engine/state_purged.go).
package replication
