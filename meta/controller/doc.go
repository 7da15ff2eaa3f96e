// Package controller makes the Raft leader's decisions that need more than the cluster state: which brokers to fence, which
// replica has the longest log, when to move leadership back to preferred replicas, and the moves of self-healing. It is pure;
// node/control and node/healing drive it. All times are readings of one monotonic clock.
//
// Invariants:
//   - A decision takes effect only as a command in the Raft log, so that every node arrives at the same state.
//   - Only a heartbeat unfences a broker. The timeout that a new controller grants is no sign of life (heartbeats.go).
//   - Logs are compared only once every live replica has reported, since the losers truncate to the winner (uncleanelection.go).
package controller
