// Package controller makes the Raft leader's decisions that need more than the cluster state: which brokers to fence, which
// replica has the longest log, when to move leadership back to preferred replicas, and the moves of self-healing. It is pure;
// node/control and node/healing drive it. All times are readings of one monotonic clock.
package controller
