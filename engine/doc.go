// Package engine stores shards. A shard is the log of one partition: append-only segment files of protocol-neutral
// records (docs/contributing/format.md), watermarks, and state derived from the log (see stateKinds). The package knows no sockets and
// no wire protocol.
//
// Event loops append and read without waiting for the disk. Append lists the stages from Submit to the acknowledgement.
// Read uses an immutable list of segments and an in-memory index, and returns a Span: a lease on mapped bytes, or on a decoded chunk.
//
// After a crash, Open verifies the appends written since the last checkpoint and ends each log at the last intact one.
//
// # Subjects
//
// A file's name begins with its subject, and the file that has only that name is the one to read first.
//
//   - store: one data directory. Opening and closing; creating, dropping and moving shards; a full, slow or failed disk.
//   - shard: one log. Its role in replication, high watermark, faults, edits of its segments and start, truncation and reset.
//   - write: an append from Submit or AppendStored to its acknowledgement.
//   - sync: fsync, group commit, the journal and writeback.
//   - read: by offset, by timestamp, and as stored for followers.
//   - segment: one file. Rolling, the cache of open files, its index, scans, rewriting, swapping and removal.
//   - state: what is derived from the log, and the replay that derives it again.
//   - checkpoint: the recovery points in the index store.
//   - recover: what a start makes of the files that package inventory finds.
//   - retention: deletion by age, by size and on request.
//   - compaction: when and what to compact.
//   - compression: which old records to compress and unpack, as packages compressplan, sampling and unpacking decide.
//   - damage: locating and listing bytes that fail verification.
//   - scrub: verifying all stored bytes in the background.
//   - repair: replacing damage from other copies, and serving as one.
//
// These share the locks of Shard and Store. What owns its state is a package that does not import this one:
//
//   - of a shard: producers, txnindex, epochs, marks and sparseindex;
//   - of a store: evidence, cuttails, setaside, journal, freespace, removal, scrubplan, readahead, diskdelay, writable and
//     iosched/gate.
//
// # Rewrites
//
// Compaction, compression, repair by rewriting and cutting down (retention_reclaim.go) are one kind of job, which package rewrite does in
// one loop: it copies sealed segments from a first offset on, through a filter and with patches for damage, into a plain or compressed
// file. Compaction and compression each have a scheduler, so that neither starves the other, and run in the processes of package worker;
// the other two run in their caller's goroutine. A checkpoint covers the inputs first, and swapIn then gives each output to Shard.apply.
// A job is void only if its own inputs have changed or the log was truncated (rewriteJob.void), and only one that frees space may borrow
// the disk's reserve (rewrite.Room). Shipped chunks are appends, and no rewrite.
//
// # Rules
//
//   - Call Shard.Watch first and check the shard's state afterwards. In the other order, an append in between would wake nobody.
//   - State derived from the log, such as producer sequences, is updated when an append is submitted and rolled back if its write fails.
//   - Shard.apply commits and publishes a change of the segment list or the log start. shard_edit.go has its order and exceptions.
//   - Every change of a log's records, except an append or a higher log start offset, calls invalidateCaches. Cached buffers are shared
//     and never change.
//   - Replicas and generations have the same records in the same appends, but an append may be packed in one and decoded in another.
//     Compare offsets, record counts or canonical forms (packed.Reader.Canonical), never stored bytes, lengths or positions.
//   - A segment's file size is not its log end: large writes are padded with zeros (write_padding.go).
//   - Appends go through the page cache, not O_DIRECT (docs/contributing/hot-path.md).
//   - A failed fsync is never retried: that data directory takes no more writes.
//   - Files are never shortened below what was published. Readers run under a guard that turns SIGBUS into an error.
//   - When an append is acknowledged is decided in shard_watermark.go and sync_alone.go.
//   - A group commit of small appends copies them into a journal with one direct, durable write through io_uring, in place of an fsync of
//     each segment (sync_groupcommit.go). Segments are always written first, so no reader knows of the journal. An entry includes
//     the appends before it that waited for no fsync (sync_journalentry.go).
//
// # Background work
//
//   - groupCommitter, flushTimer: fsync for flush.messages and flush.ms, and where no follower is in sync.
//   - indexer, checkpointer: save index entries and recovery points.
//   - journalSet: fsyncs the segments that a journal file covers, and removes it.
//   - expirer: retention and producer expiry; while space is scarce, frees that of deleted records (retention_reclaim.go).
//   - sizeLimiter: applies retention.bytes between its checks, while the bytes beyond the limits threaten the disk.
//   - compactionScheduler: picks the dirtiest shard and gives it to millrace compact.
//   - compressor: seals and compresses what has become old, through millrace compact as well.
//   - damageLocator, scrubber: locate the damage that readers meet; verify every segment in turn.
//   - replayer: derives state from the log again after a repair.
//   - fileReaper, freespace.Monitor: close and remove files, watch free space.
//   - producerEvictor: makes room in the producers.Budget that all stores share.
//   - preallocator, writeback: allocate blocks ahead of growing segments, and write their dirty pages steadily.
package engine
