// Package copies decides whether a copy of records may be deleted or replaced. It has one rule: a copy goes only if a verified one
// remains, or if users have deleted its records. Unreadable is not lost, and a placeholder is not a copy.
//
// Whatever removes stored records for the broker's own reasons asks MayGo: the repair of a segment, compaction past lost records,
// a reassignment, the removal of files that were set aside, and eviction to the object store. The callers do the reading.
// MayEvict says what counts as verified for an eviction. The package is pure.
package copies
