// Package journal writes, reads and replays the journal files of a data directory (docs/contributing/format.md).
//
// A committed entry survives any crash until its segment has been fsynced. A Writer has room only while it has less than 16 full files.
//
// An entry states that a segment has certain bytes at a position. The bytes at a position never change while a journal exists:
// truncation and compaction make new files, and a start removes the journal before it appends. So entries may be replayed in any
// order and any number of times. Replay creates no file, so it revives nothing that was deleted.
package journal
