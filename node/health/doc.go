// Package health finds out whether this node is sick rather than dead: whether one of its disks or its links stall while those of
// its peers do not, whether a disk refuses writes, and whether its clock is wrong. It tells the operator, and has node/replication
// move the work away.
//
// The decisions are in package verdict. Nothing here waits for a disk, since that may never answer.
//
// A node samples how long each directory's oldest append and read have been pending, so the hot path records nothing. After a stall it
// asks the peers to probe their disks, and acts only if two are healthy: when all are slow, nothing moves. The replicas then leave
// their ISRs through ordinary ISR changes, which need neither the sick disk nor a feature level. A leader removes a stalled follower
// by the same contrast (node/replica/slowreplica.go). A node without a lease asks its peers whether they have one, which tells a lost link
// from a lost quorum.
package health
