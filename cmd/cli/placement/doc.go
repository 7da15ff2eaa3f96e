// Package placement plans reassignments: where replicas go when a cluster is balanced, a broker leaves or a replication
// factor changes. It is pure and deterministic. Racks come first, then even counts per broker, then per topic; a replica
// that need not move stays.
package placement
