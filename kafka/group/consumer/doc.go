// Package consumer implements one consumer group of the KIP-848 protocol as pure rules: requests and the time come in,
// replies and changes go out. It knows nothing of the coordinator, the store, connections or clocks.
//
// A Group answers its members' requests with the same checks, in the same order, and the same error codes as Apache
// Kafka 4.4. It holds three things:
//
//   - A durable State: epochs, members, the target assignment, the current assignments and resolved regular expressions.
//     It is modified only by Changes, which each operation returns with its reply. Applying the same changes in the
//     same order to an empty State rebuilds the same group.
//   - Timers, which are not durable: sessions, pending revocations, and the joins and syncs of classic members. Deadline
//     returns when the next one expires, and Expire removes the members that timed out. A Group created from a loaded
//     State gives every member a new session.
//   - Inputs from the caller: a Config and a view of the existing topics.
//
// A Group runs ahead of the stored state, since it has already applied the changes that it returns. The caller sends a
// reply only once those are durable. If they cannot be made durable, it discards the Group and reloads it from the store.
//
// A partition never has two owners. A member that was told to revoke a partition remains its owner until it reports that
// it no longer holds it, leaves or is removed. Only then is the partition given to another member.
//
// While a group migrates between protocols it may contain classic members (see FromClassic, JoinGroup, SyncGroup,
// ClassicHeartbeat and LeaveGroup), whose generation is their member epoch. When the last consumer-protocol member leaves
// and the policy allows a downgrade, the Group ends and the Outcome carries the ClassicGroup that replaces it.
//
// Nothing here is safe for concurrent use, except that the Members, Assignments and Changes that a State returns are
// immutable and may be read from any goroutine. Requests may be reused after a call, because retained data is copied.
package consumer
