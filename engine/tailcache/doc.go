// Package tailcache keeps the newest batches of all logs in memory, within one budget, for readers that keep up.
//
// Batches are opaque ranges of pooled buffers that the cache shares with readers, so eviction never takes bytes from a reader.
// The cache never holds the only copy, and a miss is always allowed. It knows no watermarks: readers must limit their own
// reads. All methods are safe for concurrent use and may be called on event loops. Each stripe's lock is a leaf in the lock
// order.
package tailcache
