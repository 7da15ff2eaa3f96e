// Package offline holds the rules of the offline queue, which keeps the QoS 1 and 2 messages of persistent sessions beyond
// the retention of their topics. The package is pure: events and the time come in as method calls, facts about the logs
// are read through Logs, and everything to be done goes out through Effects. Nothing here is safe for concurrent use.
//
// An Office runs on the coordinator for one term (queues.go). It gives each offline session a Mailbox, which queues the
// messages that the session is owed (mailbox.go). Their records are copied to mqtt.sessions, which is compacted and has no
// retention (copies.go). A checkpoint spares idle mailboxes from being saved as the logs grow (checkpoint.go). All of this
// stays within a memory budget (memory.go).
//
// Receivers without a mailbox get copies through a Rescue (rescue.go): connected clients that have stopped acknowledging,
// which a Stall detects (stall.go), and shared groups.
//
// The promise is that a persistent session either gets every message that it is owed, or ends, so that its client sees a
// CONNACK without Session Present. It ends only if retention deleted records before they could be examined or copied,
// because a limit was reached or the coordinator lagged. Three rules on the order of writes keep that true when the
// coordinator fails, given that mqtt.sessions commits writes in order:
//   - A stored session refers to a copy only after the copy is committed.
//   - A copy is deleted only after the write of the last session that stops referring to it.
//   - A checkpoint is written only after the mailboxes that changed before it was taken.
//
// The scenarios in testdata show the rules at work, and the simulation in package session runs them under random faults.
package offline
