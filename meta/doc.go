// Package meta runs the Raft group that holds the cluster's state: one etcd-raft group, its log and
// snapshots in Pebble, and the state machines that are registered at wiring.
//
// A single node is a group of one voter and takes the same path as any other. One goroutine owns the Raft
// node, the store and the machines; proposals from any number of goroutines are gathered by it and share
// one write and one fsync.
//
// In a cluster every node is a member. It joins as a learner (Admit), and the leader keeps one, three or five members as voters.
// Open does not wait for a leader there: the machines are current after Barrier.
//
// Anybody may Propose. A role that belongs to the leader uses ProposeIn, whose commands have no effect in another term.
package meta
