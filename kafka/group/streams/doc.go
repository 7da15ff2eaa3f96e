// Package streams implements one streams group (KIP-1071) as pure rules: requests and the time come in, replies and changes go
// out. It has the same contract as package consumer: a durable State that only Changes modify, timers that are not durable, and
// in-memory state that runs ahead of the store.
//
// The members of a streams group are the threads of a Kafka Streams application. They send its topology, from which the group
// derives the tasks and the internal topics that the caller must create. Package reconcile moves tasks between members, in the
// roles active and standby. A task is never active in two members, and never held by two members of one process, not even while
// it is being revoked. There are no warm-up tasks.
//
// Nothing here is safe for concurrent use. Values that a State returns are immutable, and data retained from a request is
// copied.
package streams
