// Package partition appends to and reads from partitions at their leaders, on whichever nodes those are. It works with
// protocol-neutral records and knows no client protocol.
//
// Each loop has a Client, which uses the local shard where this node leads, and otherwise calls the leader's Service
// through node/rpc. An Appender writes in order and, with a producer id, exactly once across changes of leader. Reads
// return a Page, a copy of committed records that can come from another node. All reading goes through Reader, which
// applies the Isolation; the admin page uses it directly on a local replica.
//
// Nothing here checks ACLs: a loop reads and appends for all its clients at once. Unless a comment says otherwise, a
// method runs on its client's loop, does not block, and never runs a callback before it has returned.
package partition
