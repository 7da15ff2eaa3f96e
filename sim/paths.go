package main

// paths are the sides of the hot path's forks. Each has an anchor in the source, and every simulation counts how often it is taken.
var paths = []string{
	"socket: read into the loop's chunk",
	"socket: read into the frame",
	"socket: one reply",
	"socket: gathered replies",
	"socket: writev",

	"loops: a connection moves",
	"loops: a connection is drained to move",
	"loops: a long loop yields",
	"loops: input waits for its turn",
	"loops: output waits for its turn",
	"loops: a producer waits for its answers",
	"loops: decoding is charged",

	"decode: on the loop",
	"decode: in turns",
	"decode: on a worker",
	"decode: begun on the loop, ended on a worker",
	"decode: a wide request",
	"decode: kernel",
	"decode: value runs",
	"decode: general",

	"write: ring",
	"write: writer",
	"write: opener",
	"write: a round is cut short",
	"write: a light one overtakes",
	"write: split queue",
	"write: a stalled writer is relieved",
	"write: a follower's, with its frame",
	"write: padding",
	"write: writeback",
	"write: writeback waits for its turn",
	"write: background work gives way",
	"write: io_uring",

	"fsync: segments",
	"fsync: journal and segments in one round",
	"fsync: journal, with earlier appends",
	"fsync: journal, written through",
	"fsync: journal, written and fsynced",
	"fsync: a batch in io_uring",
	"fsync: a batch on threads",
	"fsync: O_DIRECT in io_uring",

	"replicate: the link's sender sends",
	"replicate: the timer sends",
	"replicate: a full frame",
	"replicate: a heavy topic on its own link",
	"replicate: cached and copied",
	"replicate: cached, by writev",
	"replicate: from the segment",
	"replicate: several live links",
	"replicate: bulk lane",
	"replicate: a range copied",
	"replicate: sendfile",
	"replicate: compressed",

	"read: from the index",
	"read: from a cursor",

	"encode: general",
	"encode: value runs",
	"encode: keyed runs",
	"encode: kernel",
	"encode: verified while copied",
	"encode: a packed append as it is",
	"encode: a packed append unpacked",
	"encode: compressed",
	"encode: in several pieces",
	"encode: while it is sent",
	"encode: a hole is padded",
	"encode: on the loop",
	"encode: in turns",
	"encode: on a worker, for its size",
	"encode: on a worker, for the disk",
	"encode: on a worker, for its width",

	"reply: Produce fills the cache",
	"reply: Fetch fills the cache",
	"reply: from the cache",
	"reply: spliced",
	"reply: copied",
	"reply: copied and spliced",

	"wake: a loop is told",
	"wake: by a shard",
	"wake: by a parked partition",
	"wake: parking ends",
	"wake: by the timer",
	"wake: a change before the watch",
	"wake: a poll gives up the cache",
	"wake: too wide to watch",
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
