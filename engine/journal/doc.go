// Package journal encodes, reads and replays the journal files of a data directory (docs/contributing/format.md).
//
// An entry states that a segment has certain bytes at a position. The bytes at a position never change while a journal exists:
// truncation and compaction make new files, and a start removes the journal before it appends. So entries may be replayed in any
// order and any number of times. Replay creates no file, so it revives nothing that was deleted.
package journal
