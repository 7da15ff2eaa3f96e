// Package placement plans reassignments: where replicas go when a cluster is balanced, a broker leaves, a data directory is
// drained or a replication factor changes. It is pure, and equal inputs in equal order give equal plans.
//
// Invariants:
//   - Racks come first, since the replicas in one rack can fail together.
//   - A replica that need not move stays, since a move copies its log.
//   - New replicas go only to open disks, within their room and within the partition budget of their broker.
//   - What leaves a disk adds nothing to its room, since moves run in any order and their old copies are removed late.
//
// Balancing makes only the moves that fit. Evacuate, Replace, Resize and Drain return a Shortage, and unless that is empty, the plan
// must not be carried out. They pack greedily, so they can miss a fit that leaves less than a partition's size to spare.
package placement
