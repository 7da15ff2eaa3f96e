// Package node holds the protocol-independent state of one broker: its partitions and their leaders, the effective settings,
// topic creation, quotas, clients and workers. It keeps the engine's shards in line with the cluster state and knows no wire
// format.
//
// A protocol needs two things on each event loop: a Lookup, the only way from a client's topic and partition to a
// shard, and an Inbox, through which finished appends and moved watermarks come back.
//
// A member of a cluster goes through New, Join, Announce (once its listeners are open), Leave, StopPeers and Close.
//
// With ACLs enabled, a Lookup refuses a request that has no session. After an unclean stop, leader epochs rise before the first
// append.
package node
