// Package reconcile implements the reconciliation of KIP-848, which moves a group member from its current assignment to its
// target. The member first revokes the partitions that are not in its target, and then receives new ones as their previous
// owners release them.
//
// The unit of assignment is a partition number under a key. The key is a topic in consumer groups, and a subtopology with a
// role in streams groups (KIP-1071). The package is pure, and nothing in it is safe for concurrent use.
package reconcile
