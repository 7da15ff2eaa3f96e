// Package placement plans reassignments: where replicas go when a cluster is balanced, a broker leaves, a data directory is
// drained or a replication factor changes. It is pure and deterministic. Racks come first, and a replica that need not move
// stays. A Plan evens out counts per broker, then per topic. A Layout also knows disks, sizes and traffic.
package placement
