// Package controller holds the decisions of the Raft leader that need more than the cluster state: who is fenced, which
// log is the longest, and when leaders go back to their preferred replicas. It is pure; node/control drives it. Times are
// readings of one monotonic clock.
package controller
