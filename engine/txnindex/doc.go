// Package txnindex tracks the transactions of one shard: the open ones, which bound the last stable offset, and the aborted ones,
// which read_committed consumers must skip.
//
// A transaction is open until its marker is appended, and ending until the high watermark has passed that. An aborted one then stays
// as long as its records do, at first in memory and later in the index store (archive.go). Most committed ones are forgotten.
//
// # Invariants
//
//   - A transaction holds back the last stable offset until its marker is below the high watermark, since an election may still
//     remove the marker.
//   - A truncation reopens the transactions whose markers it removes. For those that were forgotten, it replays the log.
//   - An archive that ends early, or has a malformed block, is an error. A shorter list would show aborted records to consumers.
//     Blocks are not chained, so only the index store's own checks notice the loss of an earlier one.
//   - A change needs the shard's lock, and takes the index's own below it, so either is enough for reading. Aborted, AllAborted,
//     Lookup and StableBound do without the shard's, because fetches must not wait while records are encoded.
package txnindex
