// Package meta runs the Raft group that holds the cluster's state: one etcd-raft group, its log and
// snapshots in Pebble, and the state machines that are registered at wiring.
//
// A standalone broker is a group of one voter and uses the same code path as a cluster. One goroutine owns the Raft node, the
// store and the machines. It batches proposals from any number of goroutines, so that they share one write and one fsync.
// It does nothing that grows with the machines' state: audits, snapshots and backups encode a frozen view on other goroutines.
//
// In a cluster every node is a member. It joins as a learner (Admit), and the leader keeps one, three or five members as voters.
// In a cluster, Open does not wait for a leader; the machines are up to date only after Barrier.
//
// Any node may call Propose. The controller and the coordinators, which run only on the leader, use ProposeIn, which appends in the
// given term or not at all.
//
// A rejected command is an ordinary result of a state machine; only an unreadable entry or a panic stops a node. A panic in a
// group's rules disables only that group.
//
// A member's image is current only after Node.Barrier, which Metadata and admin requests pass (kafka/catchup.go). Snapshots must be
// byte-equal on all nodes, which compare hashes.
//
// # Invariants
//
//   - A member sends no vote and acknowledges no entry before that is on its disk, since a forgotten vote can elect two leaders
//     (loop.go).
//   - A command is applied at most once, however often it is forwarded, since commands need not be idempotent (proposal.go).
//   - A log that has lost fsynced entries is refused, since Raft counts on what a member has acknowledged (durableindex.go). Its node
//     returns as a new member (repair.go).
//   - A loss may leave no trace, as after a restore. A starting member therefore waits a while for the log ends of all voters
//     before it helps to elect a leader (votewithholding.go).
//   - One membership change is in flight at a time, since each carries the whole roster (roster.go).
package meta
