// Package streams is one streams group (KIP-1071), as pure rules: requests and the time come in, replies and changes go out.
// It has the contract of package consumer: a durable State that only Changes alter, timers that are not durable, and a
// memory that runs ahead of what is stored.
//
// The members of a streams group are the threads of a Kafka Streams application. They bring its topology, from which the
// group derives tasks, and the internal topics that the caller is to create. Tasks are reconciled by package reconcile, in the
// roles active and standby. A task is never active in two members, and never held by two members of one process, not even
// while it is being revoked. There are no warm-up tasks.
//
// Nothing here is safe for concurrent use. What a State hands out is never written to, and what is kept of a request is copied.
package streams
