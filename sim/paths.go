package main

// path is one side of a fork of the hot path. Every simulation counts how often it is taken.
type path struct {
	name string
	file string
	code string // begins a statement, and occurs once in the file
	when string // a condition that must hold before that statement, or always
}

const always = "true"

const (
	connRead    = "netio/conn_read.go"
	connWrite   = "netio/conn_write.go"
	producer    = "kafka/producer.go"
	records     = "kafka/recordbatch/records.go"
	encoder     = "kafka/recordbatch/encoder.go"
	groupCommit = "engine/groupcommit.go"
	feed        = "node/replication/feed.go"
	sender      = "node/replication/sender.go"
	fetch       = "kafka/01_fetch.go"
	fetchCache  = "kafka/fetchcache.go"
	fetchStream = "kafka/fetchstream.go"
	fetchWait   = "kafka/fetchwait.go"
	fetchWriter = "kafka/fetchwriter.go"
)

var paths = []path{
	{"socket: read into the loop's chunk", connRead, "n, ok := c.read(chunk)", always},
	{"socket: short first read", connRead, "chunk = chunk[:headReadBytes]", always},
	{"socket: read into the frame", connRead, "tail := c.asm.tail()", always},
	{"socket: one reply", connWrite, "return head[:min(len(head), writeBytesMax)]", always},
	{"socket: gathered replies", connWrite, "out = append(out, x.reply.B...)", always},
	{"socket: writev", connWrite, "return c.socket.writeVector(v)", always},

	{"loops: a connection moves", "netio/move.go", "to.Post((*arrival)(c))", always},
	{"loops: a connection is drained to move", "netio/move.go", "c.draining, l.leaving = true,", always},
	{"loops: a long loop yields", "perf/giveway.go", "GiveWay()\n\t}", always},

	{"decode: on the loop", producer, "err = shard.Submit(a, c.decoder)", always},
	{"decode: on a worker", producer, "err = shard.SubmitLong(a, c.decoder)", always},
	{"decode: begun on the loop, ended on a worker", producer, "l.server.metrics.ProducesLeft.Add(1)", "p.pending > 0"},
	{"decode: a wide request", "kafka/00_produce.go", "p := l.newProduce(e)", "e.charged > 0"},
	{"decode: kernel", "kafka/recordbatch/kernel.go", "b.Added(", always},
	{"decode: value runs", records, "src = src[end:]\n\t}", always},
	{"decode: general", records, "w.src = w.src[end:]", always},

	{"write: ring", "engine/ringwriter.go", "ring.Start(slot, &c.ops[0])", always},
	{"write: writer", "engine/writer.go", "c.write()", always},
	{"write: opener", "engine/dispatch.go", "s.opener.enqueue(request, sh)", always},
	{"write: a round is cut short", "engine/writer.go", "runtime.Gosched()", always},
	{"write: shared backlog", "engine/writer.go", "other.rouseLocked()", always},
	{"write: a stalled writer is relieved", "engine/writer.go", "w.store.stalled.Add(1)", always},
	{"write: a follower's, with its frame", "engine/round.go", "return sh.appendStored(stored, done, r)", always},
	{"write: padding", "engine/padding.go", "return aligned - p.end", always},
	{"write: writeback", "engine/writeback.go", "s.writtenBack.Store(p.to)", always},
	{"write: writeback waits for its turn", "engine/ioscheduler.go", "patience := time.NewTicker(", "class == iosched.Writeback"},
	{"write: background work gives way", "engine/ioscheduler.go", "defer patience.Stop()", "class == iosched.Background"},
	{"write: io_uring", "diskio/uring_writes.go", "s.vec.begin(op)", always},

	{"fsync: segments", groupCommit, "return y.group.sync(y.store)", "len(y.group.shards) > 0 && len(chunks) > 0"},
	{"fsync: journal and segments in one round", groupCommit, "clear(y.small)", "len(y.group.shards) > 0"},
	{"fsync: journal, written through", "engine/journalstream.go", "path.Add(int64(len(b)))", "path == &s.metrics.JournalRingBytes"},
	{"fsync: journal, written and fsynced", "engine/journalstream.go", "path = &s.metrics.JournalPlainBytes", always},
	{"fsync: a batch in io_uring", "diskio/ring.go", "l.sync(ops)", always},
	{"fsync: a batch on threads", "diskio/posix.go", "wait.Wait()", always},
	{"fsync: O_DIRECT in io_uring", "diskio/writethrough.go", "result := l.runOne()", always},

	{"replicate: the link's sender sends", feed, "for f.sendFrame() {", "len(f.due) > 0"},
	{"replicate: the timer sends", feed, "f.due, f.delayed, f.updatesDue =", always},
	{"replicate: a full frame", feed, "if s.flush() != nil {", "s.answered < len(s.batch)"},
	{"replicate: cached and copied", sender, "s.buf = append(s.buf, b.Bytes()...)", always},
	{"replicate: cached, by writev", sender, "s.addPart(peer.Part{Bytes: b.Bytes()})", always},
	{"replicate: from the segment", sender, "s.addPart(records)", always},
	{"replicate: several live links", "node/replication/stripes.go", "s.observedAt = now", "s.rule.Count() > 1"},
	{"replicate: bulk lane", sender, "s.addLease(l)", "s.lane == bulkLane"},
	{"replicate: a range copied", sender, "s.buf = grown", always},
	{"replicate: sendfile", sender, "s.leased++", "isFile"},

	{"read: from the index", "engine/read.go", "w.from, ok = w.segment.index.floor(", always},
	{"read: from a cursor", "engine/read.go", "if !hinted {", "hinted"},

	{"encode: general", encoder, "e.record(out[:at+size]", always},
	{"encode: value runs", "kafka/recordbatch/encoderuns.go", "le.PutUint64(d, w)", always},
	{"encode: keyed runs", "kafka/recordbatch/encoderuns.go", "i += copy(d[i:], key)", always},
	{"encode: kernel", "kafka/recordbatch/kernel.go", "return at + written, records[read:]", "read > 0"},
	{"encode: verified while copied", encoder, "e.fused = rest[:b.Size()]", always},
	{"encode: a packed append as it is", encoder, "return e.verbatim(dst, rest, res)", always},
	{"encode: a packed append unpacked", encoder, "return e.unpacked(dst, rest, res)", always},
	{"encode: compressed", encoder, "dst, err = e.compressor.block(", always},
	{"encode: in several pieces", "kafka/fetchrecords.go", "in.AtBlock, in.From = c.result.AtBlock", always},
	{"encode: while it is sent", fetchStream, "h.offset, h.loaded = c.result.NextOffset", always},
	{"encode: a hole is padded", fetchStream, "h.padded = true", always},
	{"encode: on the loop", fetch, "f.encode(&l.encoder)", "total > 0"},
	{"encode: on a worker, for its size", fetchWait, "if of == work.Replies {", "of == work.Replies"},
	{"encode: on a worker, for the disk", fetch, "l.fetchOnWorker(f, work.Ordinary)", always},
	{"encode: on a worker, for its width", fetchWait, "f.runOnWorker(work.Large)", always},

	{"reply: Produce fills the cache", fetchCache, "b.B = c.decoder.AppendRelayed(", always},
	{"reply: Fetch fills the cache", fetchCache, "at, from = at+size, next", always},
	{"reply: from the cache", fetchCache, "c.add(b.Piece)", always},
	{"reply: spliced", fetchWriter, "continue\n", "p.Buffer != nil"},
	{"reply: copied", fetchWriter, "w.spare -= size", always},
	{"reply: copied and spliced", fetchWriter, "w.copied += len(records)", always},

	{"wake: a loop is told", "engine/deliver.go", "loops[i].sink.Complete(", always},
	{"wake: by a shard", "kafka/loop.go", "l.markWoken(owner)", always},
	{"wake: by a parked partition", "kafka/loop.go", "l.markWoken(f)\n", always},
	{"wake: parking ends", "kafka/fetchpark.go", "l.polls.Expire(&f.wait)", always},
	{"wake: by the timer", "kafka/loop.go", "l.retryPoll(request)", always},
	{"wake: a change before the watch", fetchWait, "l.unpoll(f)\n\t\t\tl.attempt(f)", always},
	{"wake: a poll gives up the cache", fetch, "l.poll(f)", "f.uncached"},
	{"wake: too wide to watch", fetchWait, "watched, until = nil,", always},
}

// kernelPaths are taken only on a CPU that has the vector kernels.
var kernelPaths = []string{"decode: kernel", "encode: kernel", "encode: verified while copied"}

// testedElsewhere has the paths that the seeds need not take, each with the directory and name of a test that does.
var testedElsewhere = map[string][2]string{
	// The simulated disk has neither io_uring nor the threads of the posix backend.
	"write: io_uring":             {"diskio", "TestK12ShortResultsAreRepeated"},
	"fsync: a batch in io_uring":  {"diskio", "TestK12SyncErrors"},
	"fsync: a batch on threads":   {"diskio", "TestSuite"},
	"fsync: O_DIRECT in io_uring": {"diskio", "TestWriteThrough"},
	// The format allows padding only beyond a segment's first megabyte.
	"write: padding": {"engine", "TestPowerCutOverPaddingKeepsSyncedRecords"},
	// Too few seeds get here for every batch to do so.
	"loops: a long loop yields":        {"sim/scenario", "TestWideFetchYieldsTheCPUAtEachStage"},
	"wake: a change before the watch":  {"sim/scenario", "TestPollSeesAnAppendBeforeItsWatch"},
	"encode: a packed append unpacked": {"kafka/recordbatch", "TestPackedAppendStopsAtTheBound"},
	// These need polls that may be late, which the clients of the seeds do not send.
	"wake: a poll gives up the cache": {"sim/scenario", "TestPollForManyBatchesGivesUpTheCache"},
	"wake: too wide to watch":         {"sim/scenario", "TestPollTooWideToWatchIsRetried"},
}
