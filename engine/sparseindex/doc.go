// Package sparseindex holds the in-memory part of a segment's index, which maps offsets and timestamps to positions about once per
// ondisk.IndexStride bytes. The caller moves entries to and from the index store.
//
// # Invariants
//
//   - Memory has all entries from some position on. So a search either finds the nearest entry, or knows that it must load the rest.
//   - Entries are unloaded only when the index store has them and nobody has pinned them. A reader would otherwise find neither copy.
//   - The lock is a leaf and is never held over I/O, because event loops search the index.
//
// An entry is only a hint: readers verify the bytes that it points to, and the index can be rebuilt from its segment.
package sparseindex
