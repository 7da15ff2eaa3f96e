// Package replication copies partitions between the brokers of a cluster. It drives the rules of node/replica with the
// engine's shards, the cluster state and peer links.
//
// A follower keeps one pull standing per partition, so idle partitions cause no traffic. Its fetcher sends the pulls for
// one leader over one link; the leader's feed answers each as soon as there are records, with the bytes as they are stored.
// The next pull confirms them. Raft is involved only when an ISR or a leader changes.
//
// One mutex guards all state. It is never held over I/O, and event loops take it only while the broker has no lease
// or is resigning a replica.
package replication
