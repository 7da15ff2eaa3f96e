// Package control is a broker's side of the control plane. Every broker sends heartbeats to the Raft leader, which renew
// its lease on the partitions it leads. The Raft leader also runs the controller, which drives the decisions of
// meta/controller. Queries let one broker ask another for what is not in the cluster state.
//
// # Invariants
//
//   - The controller's commands are bound to its Raft term, so a deposed controller can fence and elect nobody (term.go).
//   - A lease counts from before its heartbeat was sent, and the session from the heartbeat's arrival. A broker therefore stops
//     trusting its leaderships before it is fenced for silence (heartbeat.go).
//   - A refused peer port speeds up fencing, but never proves that a peer is gone, since a firewall refuses too.
//   - An election by longest log names the partition epoch and broker session of the comparison, so that it fails if either has
//     changed meanwhile (elections.go).
package control
