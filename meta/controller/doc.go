// Package controller makes the Raft leader's decisions that need more than the cluster state: which brokers to fence, which
// replica has the longest log, and when to move leadership back to preferred replicas. It is pure; node/control drives it. All
// times are readings of one monotonic clock.
package controller
