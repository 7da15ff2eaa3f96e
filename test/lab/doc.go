// Package lab runs a cluster whose network, names and disks a test can break, and has small clients for single partitions. With the
// build tag sim, its nodes are simulated.
package lab
