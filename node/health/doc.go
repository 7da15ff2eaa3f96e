// Package health finds out whether this node is sick rather than dead: whether one of its disks or its links stall while those of
// its peers do not, whether a disk refuses writes, and whether its clock is wrong. It tells the operator, and has node/replication
// move the work away.
//
// The decisions are in package verdict. Nothing here waits for a disk, since that may never answer.
package health
