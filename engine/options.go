package engine

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os/exec"
	"runtime"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"millrace/diskio"
	"millrace/diskio/lsm"
	"millrace/engine/chunkformat"
	"millrace/engine/producers"
	"millrace/engine/rewrite/worker"
	"millrace/engine/tailcache"
	"millrace/engine/topicconfig"
	"millrace/internal/hotpath"
	"millrace/internal/sys"
	"millrace/perf"
)

// Forever disables an age limit.
const Forever = time.Duration(-1)

// Defaults and limits of Options.
const (
	openSegmentsDefault       = 16384
	indexCacheDefault         = 16 << 20
	chunkCacheDefault         = 256 << 20
	gatherBytesDefault        = 256 << 20
	dirtyBytesDefault         = 512 << 20
	reserveBytesDefault       = 16 << 20
	producersMaxDefault       = 100_000
	producerBytesDefault      = 2 << 30
	checkpointBytesDefault    = 64 << 20
	checkpointIntervalDefault = time.Minute
	retentionIntervalDefault  = 5 * time.Minute
	producerExpirationDefault = 24 * time.Hour
	cleanIntervalDefault      = 15 * time.Second
	cleanMemoryDefault        = 128 << 20
	journalFileBytesDefault   = 16 << 20
	journalRoundMinDefault    = 3
	cleanMemoryMin            = 1 << 20
)

// Options configure a Store. EnsureDefaults fills in zero fields, and Validate reports all invalid ones at once.
type Options struct {
	// Dir is the data directory. It is created if it does not exist.
	Dir string
	// FS is the file system of the segment files. The store does not close it.
	FS diskio.FS
	// IndexFS is the file system of the index store; nil means the operating system's.
	IndexFS vfs.FS
	Pool    *perf.Pool
	Cache   *tailcache.Cache // shared by all stores; if nil, nothing is cached
	Chunks  *ChunkCache      // shared by all stores; by default the store has 256 MiB of its own
	Workers *worker.Pool     // shared by all stores; by default the store has one of its own, which knows no CPU quota
	Logger  *slog.Logger
	// Watch, if set, receives a function that reports why the index store is stalled. It is a callback because Open itself may
	// block waiting for disk space.
	Watch func(waiting func() error)
	// Now is the only clock used for decisions about data: the ages of segments and producers, and the times stored in files.
	Now func() time.Time
	// Held, if set, reports whether retention and compaction are suspended. It is called before each round of either.
	Held func() bool
	// BootID changes whenever the page cache is lost. If it is empty, the Evidence is Intact only after a clean stop.
	BootID string
	// MayBeRestored says that the directory may be an old copy. Its Evidence is then Lost unless the last stop was clean, because a
	// snapshot of a running broker that is put back in place cannot be told from a crash.
	MayBeRestored bool
	// HasSiblings says that the process has other data directories, which may hang while this one works.
	HasSiblings bool
	// ScrubbedStores names the subdirectories, where they exist, in which others keep a Pebble store for the scrubber to verify.
	ScrubbedStores []string
	// Sinks receive completed appends, one Sink per event loop. They may also be set later with SetSinks.
	Sinks []Sink

	// Writers is the number of writers; default GOMAXPROCS.
	Writers int
	// IndexCacheBytes is the block cache of the index store; default 16 MiB.
	IndexCacheBytes int64
	// OpenSegmentsMax limits the number of open segment files; default 16,384 or a quarter of the process's open-file limit,
	// whichever is lower. If that many have unsynced bytes, the oldest are fsynced early.
	OpenSegmentsMax int
	// MappingsMax limits the number of memory-mapped segments; default OpenSegmentsMax.
	MappingsMax int
	// GatherBytesMax limits the bytes waiting to be written or fsynced across all shards. Above it, Submit returns
	// ErrBackpressure. Default 256 MiB.
	GatherBytesMax int64
	// DirtyBytesMax is the amount of dirty page cache that writeback keeps the store below, or less on a slow disk. Default 512 MiB, or
	// a sixteenth of the memory limit if that is less: the kernel begins its own writeback at about a tenth.
	DirtyBytesMax int64
	// BurstBytesMax is the amount of dirty page cache above which busy shards wait for writeback, or 0 if a burst may go on until the
	// kernel pauses it. The default is a twelfth of a cgroup's memory limit. Under io.max the kernel's flusher queues all dirty pages at
	// once, and every writer of the cgroup then waits behind them, so it must not wake.
	BurstBytesMax int64
	// ReserveBytes is the free space left for the index store and other users of the file system. Below it, appends are
	// refused; see Store.Shortfall for what happens before. Default 16 MiB.
	ReserveBytes int64
	// Producers is shared by all stores. By default the store has 2 GiB of its own, and no state counts as in use.
	Producers *producers.Budget
	// ProducersMax is the number of producers from which a shard evicts the one that has been idle longest for each new one, unless
	// all are in use. Default 100,000.
	ProducersMax int
	// A shard is checkpointed once CheckpointBytes have been written since its last checkpoint, and within CheckpointInterval of
	// the first of those writes. Defaults 64 MiB and 1 minute.
	CheckpointBytes    int64
	CheckpointInterval time.Duration
	// ArchiveBlock is the number of completed transactions that a checkpoint moves to the index store together; default 512.
	ArchiveBlock int
	// ChunkBytes limits the appends of a chunk, unless it has only one; default and at most 1 MiB.
	ChunkBytes int
	// JournalFileBytes is the size at which a journal file is sealed; default and at most 16 MiB.
	JournalFileBytes int64
	// JournalRoundMin is the number of shards from which a group commit uses the journal; default 3.
	JournalRoundMin int
	// Thresholds choose among the ways to write and to fsync.
	Thresholds hotpath.Thresholds
	// CheckClock makes Open fail with ErrClock if Now is more than a day before the newest append or more than a year after it.
	// It keeps time-based retention and expiry from acting on a wrong clock.
	CheckClock bool
	// RetentionCheckInterval is the time between checks for segments to delete; default 5 minutes.
	RetentionCheckInterval time.Duration
	// CompactCommand returns a command that runs Compact on its standard input and output, so that compaction and
	// compression run in child processes. If it is nil, they run in this process.
	CompactCommand func() *exec.Cmd
	Upkeep

	manualCompression bool // Tests of this package run the compressor themselves.
}

// Upkeep holds the options that SetUpkeep can change while the store is open.
type Upkeep struct {
	// CleanInterval is the time between checks for shards to compact; default 15 seconds.
	CleanInterval time.Duration
	// CleanMemoryBytes limits the memory of one compaction's key map; default 128 MiB, at least 1 MiB. A shard with more keys
	// is compacted in several passes.
	CleanMemoryBytes int64
	// CleanBytesPerSecond limits the rate at which compaction reads and writes; 0 means no limit.
	CleanBytesPerSecond int64
	// ProducerExpiration is how long an idle producer's state is kept; default 24 hours.
	ProducerExpiration time.Duration
	// ScrubPeriod is the time within which every stored byte is verified; 0 means never.
	ScrubPeriod time.Duration
}

// EnsureDefaults sets zero fields to their defaults.
func (u *Upkeep) EnsureDefaults() {
	fill(&u.CleanInterval, cleanIntervalDefault)
	fill(&u.CleanMemoryBytes, cleanMemoryDefault)
	fill(&u.ProducerExpiration, producerExpirationDefault)
}

// EnsureDefaults sets zero fields to their defaults.
func (o *Options) EnsureDefaults() {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.IndexFS == nil {
		o.IndexFS = lsm.HostFS()
	}
	if o.Cache == nil {
		o.Cache = tailcache.New(0)
	}
	if o.Chunks == nil {
		o.Chunks = NewChunkCache(chunkCacheDefault)
	}
	if o.Producers == nil {
		o.Producers = producers.NewBudget(producerBytesDefault, 0, 1)
	}
	if o.Pool == nil {
		o.Pool = perf.NewPool(64 << 20)
	}

	fill(&o.Writers, runtime.GOMAXPROCS(0))
	if o.Workers == nil {
		o.Workers = worker.NewPool(o.Writers, perf.MemoryBytes(), nil)
	}
	fill(&o.IndexCacheBytes, indexCacheDefault)
	fill(&o.OpenSegmentsMax, openSegmentsLimit())
	fill(&o.MappingsMax, o.OpenSegmentsMax)
	fill(&o.GatherBytesMax, gatherBytesDefault)
	if o.DirtyBytesMax == 0 {
		o.DirtyBytesMax = min(dirtyBytesDefault, perf.MemoryBytes()/16)
	}
	if o.BurstBytesMax == 0 && perf.MemoryConfined() {
		o.BurstBytesMax = perf.MemoryBytes() / 12
	}
	fill(&o.ReserveBytes, reserveBytesDefault)
	fill(&o.ProducersMax, producersMaxDefault)
	fill(&o.ChunkBytes, chunkformat.ChunkBytes)
	fill(&o.JournalFileBytes, journalFileBytesDefault)
	fill(&o.JournalRoundMin, journalRoundMinDefault)
	fill(&o.ArchiveBlock, archiveBlockDefault)
	fill(&o.CheckpointBytes, checkpointBytesDefault)
	fill(&o.CheckpointInterval, checkpointIntervalDefault)
	fill(&o.RetentionCheckInterval, retentionIntervalDefault)

	o.Thresholds.EnsureDefaults()
	o.Upkeep.EnsureDefaults()
}

// fill sets *v to value if it is zero.
func fill[T int | int64 | time.Duration](v *T, value T) {
	if *v == 0 {
		*v = value
	}
}

// openSegmentsLimit returns the default of OpenSegmentsMax. It leaves three quarters of the process's file descriptors for
// sockets, the index store, other files, and segments that briefly exceed the limit.
func openSegmentsLimit() int {
	limit, err := sys.OpenFilesMax()
	if err != nil {
		return 512
	}
	return int(max(16, min(limit/4, openSegmentsDefault)))
}

// Validate reports all invalid options at once.
func (o *Options) Validate() error {
	var faults []error
	fault := func(bad bool, format string, args ...any) {
		if bad {
			faults = append(faults, fmt.Errorf(format, args...))
		}
	}

	fault(o.Dir == "", "no data directory")
	fault(o.FS == nil, "no file system")
	fault(o.Writers < 1, "number of writers %d is below 1", o.Writers)
	fault(o.IndexCacheBytes < 1<<20, "index cache of %d bytes is below 1 MiB", o.IndexCacheBytes)
	fault(o.OpenSegmentsMax < 1, "limit of %d open segments is below 1", o.OpenSegmentsMax)
	fault(o.MappingsMax < 1, "limit of %d mappings is below 1", o.MappingsMax)
	fault(o.GatherBytesMax < 1, "limit of %d gathered bytes is below 1", o.GatherBytesMax)
	fault(o.ReserveBytes < 0, "reserve of %d bytes is negative", o.ReserveBytes)
	fault(o.ProducersMax < 1, "limit of %d producers is below 1", o.ProducersMax)
	fault(o.JournalFileBytes < 1 || o.JournalFileBytes > journalFileBytesDefault,
		"journal files of %d bytes are not between 1 byte and 16 MiB", o.JournalFileBytes)
	fault(o.ChunkBytes < 1 || o.ChunkBytes > chunkformat.ChunkBytes, "chunks of %d bytes are not between 1 byte and 1 MiB", o.ChunkBytes)
	fault(o.CheckpointBytes < 1, "checkpoint bytes %d is below 1", o.CheckpointBytes)
	fault(o.CheckpointInterval < 0, "checkpoint interval %s is negative", o.CheckpointInterval)
	fault(o.RetentionCheckInterval < 0, "retention check interval %s is negative", o.RetentionCheckInterval)
	fault(o.CleanInterval < 0, "compaction interval %s is negative", o.CleanInterval)
	fault(o.CleanMemoryBytes < cleanMemoryMin, "memory for compaction of %d bytes is below 1 MiB", o.CleanMemoryBytes)
	fault(o.CleanBytesPerSecond < 0, "compaction rate of %d bytes a second is negative", o.CleanBytesPerSecond)
	fault(o.ProducerExpiration < 0, "producer expiration %s is negative", o.ProducerExpiration)
	return errors.Join(faults...)
}

// ShardConfig is the settings of a shard's topic.
type ShardConfig = topicconfig.Topic

// unconfigured applies to a shard until its topic's settings are known. It neither deletes nor compacts records.
var unconfigured = ShardConfig{
	SegmentBytes:    1 << 30,
	SegmentAge:      7 * 24 * time.Hour,
	FlushMessages:   math.MaxInt64,
	FlushInterval:   math.MaxInt64,
	FileDeleteDelay: time.Minute,
	CompressAfter:   Forever,
}

// ShardSpec holds the parameters of EnsureShard.
type ShardSpec struct {
	// TopicName is stored in the shard's directory, for operators and offline tools.
	TopicName string
	// LeaderEpoch is the epoch that appends are written under.
	LeaderEpoch int32
	// Config is passed to Shard.SetConfig.
	Config *ShardConfig
	// Record registers a new shard in the index store, so that the next start finds it in this store even if nothing was
	// appended. SyncRecords writes the entry.
	Record bool
	// Replicated starts the shard as after Follow, with the high watermark of its last checkpoint and a tombstone bound of 0.
	Replicated bool
}

// archiveBlockDefault is the number of transactions in a block. After a checkpoint memory holds fewer than twice as many.
const archiveBlockDefault = 512
