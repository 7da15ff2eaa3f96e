// Package offsetstopic copies committed offsets and the state of groups into the topic __consumer_offsets, in Kafka's
// format, for lag monitors. Raft stays the truth: nothing is ever read back into a group, and no commit waits for the copy.
//
// Every node applies the groups' Raft commands, so the leader of the topic's partition writes from its own store, under
// its leader epoch. It copies state, not events. It first reads the log to learn the last value of each key, and from then
// on writes the difference whenever a group has changed. So a new leader repairs whatever its predecessor missed, repeats
// nothing, and holds a hash for each key however long the topic takes no writes.
package offsetstopic
