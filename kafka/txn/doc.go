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
package txn
