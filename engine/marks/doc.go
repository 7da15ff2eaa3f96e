// Package marks bounds the offsets of a log that need care: where tombstones may be gone, where records may have no timestamp, and what
// could not be replayed. Each mark is a logstate.State, and may cover too many offsets but never too few, also after a restart.
package marks
