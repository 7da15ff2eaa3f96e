// Package producers holds what a shard knows of its idempotent and transactional producers, and decides on their appends: sequences
// and epochs in sequence.go, unknown producers in firstbatch.go, transactional batches in txnverification.go, markers in marker.go.
// Each shard has a Table, each data directory a Directory, and the broker one Budget.
//
// # Invariants
//
//   - Until a producer expires or is evicted, a retry of one of its last BatchesMax batches is recognized. A client has no more in
//     flight. A truncation therefore restores earlier batches from the log, as far as it can read them.
//   - A batch counts from the moment that it has offsets, and is undone if its write fails. Checkpoints leave out the batches that
//     are pending, or a retry after a crash would pass for a duplicate of records that were never stored.
//   - A producer with an open transaction is neither expired nor evicted, because its epoch must go on fencing.
//   - On the leader, only a Ticket that is newer than the producer's last marker opens a transaction. No coordinator would end one that
//     a delayed batch has opened.
//   - A stored state is either loaded or deleted. One that stayed behind would miss truncations.
//
// A Table has no lock: its shard's guards it. The lock of the Budget comes before that, so appends use only the Budget's atomic counters.
package producers
