// Package sharestate keeps the delivery state of share-partitions in the compacted topic node.ShareStateTopic.
//
// Each record holds the whole state of one share-partition, so there is nothing to replay. The share-partition's leader may
// write to any partition of the topic, and normally picks one that its own node leads. An acknowledgement then costs one local
// append, and event loops do not contend. The cost moves to a change of leader: the new leader seals the key in every
// partition, which fences the writes of older leader epochs, and takes the newest state that any partition has.
//
// The leader of each partition of the topic keeps the newest entry of every key in memory, and rebuilds that from the log.
// Only whole entries are appended, under one mutex, so the last record of a key is all that compaction has to keep.
package sharestate
