// Package epochs holds the history of a log's leader epochs: the offset at which each began. Replicas compare their histories to find
// where their logs diverge (KIP-101, KIP-279).
//
// # Invariants
//
//   - Epochs and start offsets both increase strictly, so a binary search finds either.
//   - Only the newest epoch may be without records. A leader has announced it, and must be able to say where the one before ended.
//
// A List is a value like any slice: a method that changes it returns the result, which may share its memory.
package epochs
