// Package node is what one broker has, whatever protocol asks for it: its partitions and their leaders, the settings
// in force, the creation of topics, quotas, clients and workers. It keeps the engine's shards in line with the cluster
// state and knows no wire format.
//
// A protocol needs two things on each event loop: a Lookup, the only way from a client's topic and partition to a
// shard, and an Inbox, through which finished appends and moved watermarks come back.
//
// A member of a cluster goes through New, Join, Announce (once its listeners are open), Leave, StopPeers and Close.
package node
