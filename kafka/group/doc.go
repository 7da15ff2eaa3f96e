// Package group implements the rules of the group coordinator: membership, leader election, generations, and the commit
// and expiry of offsets. It is pure: requests and the time come in, replies and changes of durable state go out. It has no
// goroutine, clock, file or socket.
//
// A Coordinator holds the groups that are in use in memory, with their members, sessions and pending JoinGroup and SyncGroup requests.
// State that must survive is emitted as changes, which the owner replicates and every Store in the cluster applies. The
// in-memory state runs ahead of the store, so a reply that depends on a change is sent only once the change is applied. If
// a change cannot be applied, the in-memory state is discarded and reloaded from the store. Sessions and pending joins are
// never replicated: after a restart or a leader change each member starts a new session, as in Apache Kafka.
//
// Groups without members rest in the store, and are loaded when a request names them (loading.go). Work on all groups is done in
// slices (sweep.go). One budget bounds the memory of both (budget.go).
//
// An id names one group of one kind: classic, or one of the managed kinds that kinds.go lists (consumer, share, streams).
//
// A panic in a group's rules, or a change that the store refuses, affects only that group: it is set aside (panics.go).
//
// The rules and the order of checks are those of Apache Kafka 4.4 (KIP-134, KIP-211, KIP-345, KIP-394, KIP-447,
// KIP-800, KIP-814).
package group
