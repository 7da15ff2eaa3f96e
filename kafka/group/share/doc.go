// Package share is the membership of one share group (KIP-932), as pure rules: heartbeats and the time come in, replies and
// changes go out. Which member gets which record is decided elsewhere, at each partition's leader.
//
// It follows package consumer: a durable State that only Changes alter, sessions that are not durable, and a memory that runs
// ahead of what is stored. But members share partitions, so nothing is revoked: the assignment is computed with every change of
// the group, and a member's next heartbeat tells it its part. The partitions of a member whose connection has closed go to the others too.
//
// Nothing here is safe for concurrent use. Requests may be reused after a call.
package share
