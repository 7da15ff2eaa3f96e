// Package ondisk defines the names and encodings in a data directory (docs/reference/format.md): segment headers, shard files,
// and the keys and values of the index store. Appends are defined by package model. It holds no state, and is shared by the
// running store, compaction and offline inspection.
package ondisk
