// Package ondisk defines the names and encodings in a data directory (docs/contributing/format.md): segment headers, shard files,
// and the keys and values of the index store. Appends are defined by package model. It holds no state, and is shared by the
// running store, compaction and offline inspection. They all open a segment as a SegmentFile.
//
// Invariants:
//   - Files of earlier releases must still open, so a released encoding never changes.
//   - The keys defined here have big-endian integers, so that a shard's segments and index entries sort in log order.
//   - Offsets are never renumbered. Compaction may skip those that it removes. Empty appends cover other missing ranges (gap.go) and
//     what was given up (lost.go), and a placeholder covers what may still be repaired (placeholder.go).
package ondisk
