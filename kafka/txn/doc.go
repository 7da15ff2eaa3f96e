// Package txn implements the rules of the transaction coordinator: producer IDs and epochs, which partitions and groups are
// part of a transaction, and how it ends (KIP-98, KIP-360, KIP-890). It is pure: requests and the time come in; results,
// changes of durable state and markers go out.
//
// A transaction ends in three steps. The decision is one change, which also commits or drops its staged offsets. Once that is
// applied, a marker is written to each partition. When all are acknowledged the transaction is complete; that is recorded by the
// id's next change, or a second later. A new coordinator writes the markers of decided transactions again.
//
// Requests that meet a transaction whose markers are still being written wait for them, rather than being refused with
// CONCURRENT_TRANSACTIONS, after which clients back off.
//
// The changes share the group coordinator's Raft commands (kafka/group), so offsets and decisions are in one order.
//
// # Invariants
//
//   - A marker is written only after its decision is applied. Otherwise the next coordinator could abort a transaction that some
//     partitions have committed.
//   - The state in memory runs ahead of the store. A result is therefore sent only after the changes that it depends on are applied,
//     and a coordinator that has lost a change is replaced.
//   - An id begins no transaction until all markers of the last one are written, since it stores only one set of participants.
//   - An abort by the coordinator bumps the epoch, so that the producer cannot commit the rest of the transaction alone. No producer
//     gets an epoch above EpochMax, so there is always one left for that.
//   - An id with an unfinished transaction neither expires nor is evicted. Its partitions would never get their markers.
package txn
