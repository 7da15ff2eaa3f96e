// Package tailcache keeps the newest batches of all logs in memory, within one budget, for readers that keep up.
//
// Batches are opaque ranges of pooled buffers that cache and readers share, so eviction never takes bytes from a reader.
// The cache is never the only copy, and a miss is always allowed. It knows no watermarks: readers bound what they take.
// All methods are safe for concurrent use and for event loops. The one lock is a leaf.
package tailcache
