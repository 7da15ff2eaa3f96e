// Package recode compresses or decompresses stored records for consumers (package fetchcodec says which): ahead of their fetches, on
// several workers, and once for all that read the same place.
//
// The unit is a piece: the batches made of one read of the log. A piece is entered in the cache before it is read, so that nobody else
// makes it too. Its maker learns from the headers where it ends, queues the next piece, and only then begins to compress.
//
// Invariants:
//   - The cache never holds the only copy, and any piece may fail. The fetch then reads the log itself, and deals with the cause.
//   - A fetch waits only for a piece that a worker is making, and a maker waits neither for another nor for room in a cache.
//   - A piece has its room in the budget before the work begins. Without room it is made only for a fetch that needs it now.
//   - A piece that nobody has read to its end is not pushed out within keepUnread, so that work ahead does not undo other work.
//   - Cache.mu is never held while records are read. Only the locks of the tail cache and of the scheduler are taken under it.
package recode
