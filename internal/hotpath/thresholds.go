// Package hotpath holds the thresholds that choose among the ways to read, write, replicate, encode and wake. Every choice gives
// clients the same records. They are no settings: a broker runs with Defaults, the simulation draws others, and bench/forks
// switches one way off at a time to measure it.
package hotpath

import "context"

// Thresholds travel in the Options of netio, engine, node and node/replication, and do not change while a broker runs. Sizes are in
// bytes. Those marked as a bound limit memory or the wait of others; the rest are there for speed.
type Thresholds struct {
	// GatheredReplyMax is the size below which replies are copied together into one write to the socket.
	GatheredReplyMax int
	// DirectReadMin is the smallest remainder of a frame that is read straight into the frame's buffer. A smaller one is read along
	// with the following frames, which is cheaper than a second system call. netio's budget has slack for the default at most.
	DirectReadMin int
	// RoundBytes bounds what an event loop reads between two polls, from all its connections together. It sends a few times as much.
	RoundBytes int
	// LoopBusy is the fraction of its time that an event loop may work before it gives connections to another.
	LoopBusy float64
	// SkipsYields lets a loop skip its yield while connections wait for their turn.
	SkipsYields bool

	// LoopWorkMax bounds the work that an event loop does for one Produce request, in about nanoseconds. A worker does the rest.
	LoopWorkMax int64
	// LoopDecodedMax bounds the batch that a loop decompresses; clients that count uncompressed bytes stay within the default.
	// LoopPackedMax bounds the compressed batch that it tries, since a larger one would rarely fit.
	LoopDecodedMax int64
	LoopPackedMax  int
	// WindowsFrom is how much Produce an event loop has in progress before it limits what each connection may add.
	WindowsFrom int64
	// WideRequest bounds the partitions of a Produce or Fetch that is charged for its frame alone. A wider Fetch runs on a worker.
	WideRequest int

	// RoundCostMax bounds a writer's round, by default to about 0.3 ms, so that producers get their acknowledgements while it
	// continues. SplitCostMin is the cheapest queue that is worth waking another writer for.
	RoundCostMax, SplitCostMin int64
	// PaddedWriteMin is the smallest write that is padded to a large folio. Smaller ones would waste page cache and writeback.
	PaddedWriteMin int64
	// JournaledBundleMax is the size from which a bundle is never worth writing to the device twice. From a quarter of it, it seldom is.
	// JournaledRoundMax bounds one write to the journal.
	JournaledBundleMax, JournaledRoundMax int64
	// DiskPieceMin and DiskPieceMax bound one request of writeback or of a cold read, whose size follows the disk's speed. Cloud volumes
	// count 256 KiB as one operation.
	DiskPieceMin, DiskPieceMax int64

	// AnswerBytes bounds the records of an answer to a pull, and is the size at which a frame is sent. One append may exceed it.
	AnswerBytes int
	// BulkBytes bounds how far behind an in-sync follower may be on the live lane, where it would delay the followers that keep up.
	BulkBytes int64
	// LinkBusy is the load, in bytes per second, that one live link to a leader carries before the follower opens another.
	LinkBusy float64
	// HeavyLinks lets a follower move a leader's heavy topics to links of their own.
	HeavyLinks bool
	// CopiedAppendMax and CopiedRangeMax are the sizes below which a cached append and a range of a file are copied into the frame,
	// which is cheaper than an element of writev and than a sendfile.
	CopiedAppendMax, CopiedRangeMax int

	// VectorKernels lets assembly convert records, where the CPU can run it. ValueRuns lets a short loop in Go convert the records
	// that have only a value, where the assembly does not.
	VectorKernels, ValueRuns bool
	// FusedRecordMin is the mean record size from which a block is verified while it is copied. For smaller records it is cheaper to
	// use the kernel and compute both checksums from the CPU's cache.
	FusedRecordMin int
	// Relays lets Produce copy its batches into the consumers' cache, so that no Fetch has to encode them.
	Relays bool
	// NearEndBytes is how far behind a consumer may be and still fill that cache. One that is further behind may be streamed to.
	NearEndBytes int
	// PieceBytes bounds what is encoded into one buffer, so that replies of any size reuse the same pooled buffers.
	PieceBytes int
	// SpliceBytesMin is the size from which records are sent from their own buffer. Below it, copying is cheaper. CopyBytesMax bounds
	// a buffer in which such copies are collected.
	SpliceBytesMin, CopyBytesMax int
	// LoopReplyMax bounds the response that an event loop encodes in one go, by default to about a millisecond.
	LoopReplyMax int
	// In a larger response, a partition with StreamSpanMin or more is encoded while it is sent: StreamHeadBytes at once, which by
	// default hold one block, and then StreamPieceBytes at a time.
	StreamSpanMin, StreamHeadBytes, StreamPieceBytes int

	// Parks lets a busy fetch session park its partitions that have no new records.
	Parks bool
	// PollBatchesMax bounds the cached batches that a long poll collects on each wakeup. Beyond it, the poll reads the segment, where
	// checking for enough bytes takes constant time.
	PollBatchesMax int
	// WatchedSlotsMax bounds the partitions that an event loop watches for one long poll. A wider poll is retried on a timer.
	WatchedSlotsMax int
}

// Defaults returns the thresholds of every real broker.
func Defaults() Thresholds {
	return Thresholds{
		GatheredReplyMax: 16 << 10,
		DirectReadMin:    DirectReadDefault,
		RoundBytes:       512 << 10,
		LoopBusy:         0.6,
		SkipsYields:      true,

		LoopWorkMax:    4 << 20,
		LoopDecodedMax: 1 << 20,
		LoopPackedMax:  256 << 10,
		WindowsFrom:    4 << 20,
		WideRequest:    4096,

		RoundCostMax:       1 << 20,
		SplitCostMin:       512 << 10,
		PaddedWriteMin:     4 << 10,
		JournaledBundleMax: 64 << 10,
		JournaledRoundMax:  8 << 20,
		DiskPieceMin:       256 << 10,
		DiskPieceMax:       8 << 20,

		AnswerBytes:     1 << 20,
		BulkBytes:       8 << 20,
		LinkBusy:        100e6,
		HeavyLinks:      true,
		CopiedAppendMax: 4 << 10,
		CopiedRangeMax:  32 << 10,

		VectorKernels:    true,
		ValueRuns:        true,
		FusedRecordMin:   768,
		Relays:           true,
		NearEndBytes:     4 << 20,
		PieceBytes:       1 << 20,
		SpliceBytesMin:   4 << 10,
		CopyBytesMax:     256 << 10,
		LoopReplyMax:     2 << 20,
		StreamSpanMin:    512 << 10,
		StreamHeadBytes:  132 << 10,
		StreamPieceBytes: 512 << 10,

		Parks:           true,
		PollBatchesMax:  256,
		WatchedSlotsMax: 1 << 14,
	}
}

// DirectReadDefault is the default of DirectReadMin.
const DirectReadDefault = 16 << 10

// EnsureDefaults replaces the zero value by Defaults. A single field may be zero, so others are made by changing the defaults.
func (t *Thresholds) EnsureDefaults() {
	if *t == (Thresholds{}) {
		*t = Defaults()
	}
}

type contextKey struct{}

// With returns a context under which a broker opens with t. That keeps thresholds out of its settings and its exported API.
func With(ctx context.Context, t Thresholds) context.Context {
	return context.WithValue(ctx, contextKey{}, t)
}

// From returns the thresholds that With has put into ctx, or else Defaults.
func From(ctx context.Context) Thresholds {
	t, _ := ctx.Value(contextKey{}).(Thresholds)
	t.EnsureDefaults()
	return t
}

type fixedKey struct{}

// WithFixedStores tells a simulated broker whether to keep the real sizes of its stores, such as the bytes between two checkpoints.
func WithFixedStores(ctx context.Context, fixed bool) context.Context {
	return context.WithValue(ctx, fixedKey{}, fixed)
}

// FixedStores returns what WithFixedStores has set.
func FixedStores(ctx context.Context) bool { return ctx.Value(fixedKey{}) == true }
