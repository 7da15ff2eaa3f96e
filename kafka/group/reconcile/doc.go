// Package reconcile is the reconciliation of KIP-848, by which a member of a group moves from what it has to its target
// assignment: it first gives up what is too much, and is then given what nobody else holds any more.
//
// What is assigned is a partition number under a key: a topic in consumer groups, a subtopology with a role in streams
// groups (KIP-1071). The package is pure, and nothing in it is safe for concurrent use.
package reconcile
