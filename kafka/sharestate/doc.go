// Package sharestate keeps the delivery state of share-partitions in the compacted topic node.ShareStateTopic.
//
// A record is the whole state of one share-partition, so there is nothing to replay. Its leader writes to any partition of
// the topic, normally to one that its own node leads: an acknowledgement then costs one local append, and event loops
// do not meet. A new leader pays instead. It seals the key in every partition, which refuses the writes of older leader epochs
// from then on, and takes the newest state that any of them has.
//
// The leader of each partition of the topic keeps the newest entry of every key in memory, and rebuilds that from the log.
// Only whole entries are appended, under one mutex, so the last record of a key is all that compaction has to keep.
package sharestate
