// Package producers holds what a shard knows of its idempotent and transactional producers, and decides on their appends: sequences
// and epochs in sequence.go, transactional batches in txnverification.go, markers in marker.go. Each shard has a Table, each data
// directory a Directory, and the broker one Budget.
//
// # Invariants
//
//   - A retry of one of a producer's last BatchesMax batches is recognized, since a client has no more in flight. A truncation
//     therefore restores earlier batches from the log.
//   - A batch counts from the moment that it has offsets, and is undone if its write fails. Checkpoints leave out the batches that
//     are pending, or a retry after a crash would pass for a duplicate of records that were never stored.
//   - A producer with an open transaction is neither expired nor evicted, because its epoch must go on fencing.
//   - Only a Ticket that is newer than the producer's last marker opens a transaction. No coordinator would end one that a delayed
//     batch has opened.
//   - A stored state is either loaded or deleted. One that stayed behind would miss truncations.
//
// A Table has no lock: its shard's guards it. The lock of the Budget comes before that, so appends use only the Budget's atomic counters.
package producers
