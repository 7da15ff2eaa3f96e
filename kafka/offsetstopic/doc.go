// Package offsetstopic copies committed offsets and group state into the topic __consumer_offsets, in Kafka's format, for lag
// monitors. Raft remains the source of truth: nothing is ever read back into a group, and no commit waits for the copy.
//
// Every node applies the groups' Raft commands, so the leader of the topic's partition writes from its own store, under its
// leader epoch. It copies state, not events: it first reads the log to learn the last value of each key, and then writes the
// difference whenever a group changes. A new leader therefore repairs whatever its predecessor missed and repeats nothing.
// Memory stays at one hash per key, however long the topic is unwritable.
package offsetstopic
