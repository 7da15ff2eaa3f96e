// Package control is a broker's side of the control plane. Every broker sends heartbeats to the Raft leader, which renew
// its lease on the partitions it leads. The Raft leader also runs the controller, which drives the decisions of
// meta/controller. Queries let one broker ask another for what is not in the cluster state.
//
// A refused peer port speeds up fencing, but never proves that a peer is gone.
package control
