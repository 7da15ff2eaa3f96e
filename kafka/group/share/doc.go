// Package share implements the membership of one share group (KIP-932) as pure rules: heartbeats and the time come in, replies
// and changes go out. Which member gets which record is decided elsewhere, by each partition's leader.
//
// It follows the design of package consumer: a durable State that only Changes modify, sessions that are not durable, and
// in-memory state that runs ahead of the store. Because members share partitions, nothing is ever revoked. The assignment is
// recomputed on every change of the group, and each member learns its part from its next heartbeat. When a member's connection
// closes, its partitions are also assigned to the other members.
//
// Nothing here is safe for concurrent use. Requests may be reused after a call.
package share
