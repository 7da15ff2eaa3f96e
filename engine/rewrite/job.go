package rewrite

import (
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"time"

	"millrace/diskio"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// Job describes one compaction of a shard.
type Job struct {
	// Compress asks instead to compress the last of Segments, onto the end of the first if there are two. See compress.go.
	Compress    bool
	Uncompacted bool // of that segment, whose Meta loses this in the pipe
	// Unpack lets packed appends go into chunks in their canonical form, where that pays.
	Unpack bool

	Shard    model.ShardID
	Dir      string
	Segments []Segment // the sealed segments that may be compacted, beginning at the log start
	From     int64     // the first dirty offset: records from here on have never been compacted
	Now      int64     // milliseconds

	DeleteRetention int64 // milliseconds
	SegmentBytes    int64
	MemoryBytes     int64 // limit of the key map
	ReserveBytes    int64 // free disk space that must remain
	WindowBytes     int64 // what may be queued at the disk without delaying others
	ChunkBytes      int
	// ReportInterval, unless it is 0, is the time after which a report is due however few bytes have moved.
	ReportInterval time.Duration
	// Last holds the last append of each producer whose last append is in the segments. That append is kept, without its
	// records if necessary, so that a retry of it is still recognized as a duplicate.
	Last map[int64]LastAppend
	// Recent holds, for a replicated shard, the appends of each producer that are kept in the same way, because a replica
	// rebuilds the producer's state from them when it copies or truncates the log.
	Recent map[int64]RecentAppends
	// EpochStarts are the sorted offsets at which leader epochs begin. The append before each is kept in the same way, so that
	// a replica that copies the log learns where each epoch ended.
	EpochStarts []int64
	// Aborted lists the aborted transactions that begin in the segments, in marker order. All other transactions there are
	// committed.
	Aborted []model.Aborted
	// TombstoneBound is the offset from which tombstones and markers are kept even when they have expired.
	TombstoneBound int64
	// LastStable is where the log ends for consumers. The append that ends there is kept even if its records have no keys.
	LastStable int64
	// Unfinished is the suffix of temporary files. It is unique to the job, because the files of a killed compactor may still
	// await removal when the next one begins.
	Unfinished string
}

// Segment is a segment to be compacted.
type Segment struct {
	Path string
	Meta ondisk.SegmentMeta
	Lost []Lost // by position
}

// Lost is damage that nobody can repair, at the positions [From, To). Compaction reads its placeholders instead.
type Lost struct {
	From, To     int64
	Placeholders []byte
}

// empty reports whether the segment has no appends.
func (s *Segment) empty() bool { return s.Meta.Bytes == ondisk.SegmentHeaderSize }

// LastAppend identifies a producer's last append.
type LastAppend struct {
	Epoch    int16
	Sequence int32 // of its last record
	Offset   int64 // of its last record
}

// RecentAppends identifies the appends that a producer may still retry, and the one before them, which becomes its last if they
// are all truncated.
type RecentAppends struct {
	From           int64 // first offset of those that it may retry
	Epoch          int16
	SequenceBefore int32 // of the last record before them
}

// Report is a message to the store. The last one of a job has a Result or a Failure; after any other, the compactor
// waits for the store to send true.
type Report struct {
	Read, Written int64 // bytes since the last report
	MapBytes      int64 // memory of the key map
	FailedChecks  int   // chunks since the last report that are stored plain because they did not decode
	Segment       *Output
	Result        *Result
	Failure       *Failure
}

// Output is a durable file, still under its temporary name, that replaces Count of the job's segments from First on.
type Output struct {
	First, Count int
	ondisk.WrittenSegment
	Removed int64 // number of records removed
	Equal   bool  // it has the same records in the same appends as those segments, though perhaps unpacked
}

// Result is the outcome of a successful job.
type Result struct {
	End     int64 // all records below this offset have been compacted
	Horizon int64 // earliest time (ms) at which a tombstone below End may be removed, or 0 if there is none
	Held    int64 // the lowest TombstoneBound that would release another expired tombstone, or 0
	Keys    int
	Full    bool // the key map filled up before the end of the segments
}

// Failure is an error in a form that can be sent through a pipe.
type Failure struct {
	Text       string
	Corrupt    bool // ErrCorrupt, or else ErrStorage
	Unreadable bool
}

// Error implements error.
func (f *Failure) Error() string { return f.Text }

// Is implements the interface that errors.Is looks for.
func (f *Failure) Is(target error) bool {
	switch target {
	case ondisk.ErrCorrupt:
		return f.Corrupt
	case ondisk.ErrStorage:
		return !f.Corrupt
	case ondisk.ErrUnreadable:
		return f.Unreadable
	}
	return false
}

// cleanStrideMax limits the number of bytes that are read or written between reports.
const cleanStrideMax = 4 << 20

// stride returns the number of bytes between reports. It also limits the written bytes whose writeback may be unfinished.
func (j *Job) stride() int64 { return min(max(j.WindowBytes, 2*ondisk.WriteBytes), cleanStrideMax) }

// The memory that a job needs beside its key map: always, and if it reads or writes chunks.
const (
	bufferBytes = 12 << 20
	codecBytes  = 48 << 20
	// CompressionBytes is the memory of a job with Compress set.
	CompressionBytes = bufferBytes + codecBytes
)

func (j *Job) memoryBytes() int64 {
	if j.Compress || anyCompressed(j.Segments) {
		return j.MemoryBytes + bufferBytes + codecBytes
	}
	return j.MemoryBytes + bufferBytes
}

func anyCompressed(segments []Segment) bool {
	return slices.ContainsFunc(segments, func(s Segment) bool { return s.Meta.Compressed })
}

// compactor runs one job at a time. The stages, in order: buildKeyMap maps each key in the dirty range to its last offset;
// buildBitmap turns the map into a bitmap if memory allows; cleanGroup rewrites each group of segments and reports the new
// file, which the store swaps in.
type compactor struct {
	fs     diskio.FS
	orders *gob.Decoder
	out    *gob.Encoder
	report Report // the next report, being accumulated
	// resumed is when the store last let the compactor go on.
	resumed time.Time

	job          *Job
	keys         *keyMap
	transactions transactions
	end          int64 // records from this offset on are all kept
	held         int64 // see Result
	reader       appendReader
	output       segmentOutput
	repacker     repacker

	records []judgedRecord // the records of the current append
	kept    []bool         // for each of records, whether it is kept
	touched int64          // see keyMap.touch
}

// Serve reads jobs from in and writes reports to out, both in gob, until in ends. Before each job it calls begins with the memory
// that the job needs. A job that fails is reported as a Failure, and does not end Serve.
func Serve(fs diskio.FS, in io.Reader, out io.Writer, begins func(memoryBytes int64)) error {
	c := &compactor{fs: fs, orders: gob.NewDecoder(in), out: gob.NewEncoder(out)}
	c.reader.compactor = c
	c.output.compactor = c

	for {
		job := &Job{}
		if err := c.orders.Decode(job); err == io.EOF {
			return nil
		} else if err != nil {
			return fmt.Errorf("read compaction job: %w", err)
		}

		begins(job.memoryBytes())
		run := c.compact
		if job.Compress {
			run = c.compress
		}
		result, err := run(job)
		if err != nil {
			c.report.Failure = &Failure{
				Text:       err.Error(),
				Corrupt:    errors.Is(err, ondisk.ErrCorrupt),
				Unreadable: errors.Is(err, ondisk.ErrUnreadable) && !diskio.Short(err),
			}
		} else {
			c.report.Result = result
		}
		if err := c.sendReport(); err != nil {
			return err
		}
	}
}

// compact does one job. If the key map fills up, it compacts only below that offset, and the Result says so. Each new segment is handed
// to the store as soon as it is written, so an error does not undo the earlier ones.
func (c *compactor) compact(job *Job) (*Result, error) {
	c.job = job
	c.keys = newKeyMap(job.MemoryBytes)
	c.transactions = newTransactions(job.Aborted)
	defer c.reader.close()
	defer func() { // The memory is not kept between jobs.
		c.repacker = repacker{}
		c.keys = nil
	}()

	end, full, err := c.buildKeyMap()
	if err != nil {
		return nil, err
	}
	c.end = end
	c.held = 0
	c.keys.buildBitmap(job.From, end)

	result := &Result{End: end, Keys: c.keys.count, Full: full}
	for first := 0; first < len(job.Segments) && job.Segments[first].Meta.Base < end; {
		count := job.group(first, end)
		earliest, err := c.cleanGroup(first, count)
		if err != nil {
			return nil, err
		}
		if earliest != 0 && (result.Horizon == 0 || earliest < result.Horizon) {
			result.Horizon = earliest
		}
		first += count
	}

	result.Held = c.held
	return result, nil
}

// group returns how many adjacent segments from first on are merged: they begin below end and fit into SegmentBytes.
func (j *Job) group(first int, end int64) (count int) {
	bytes := j.Segments[first].Meta.ArrivedBytes()
	for count = 1; first+count < len(j.Segments); count++ {
		m := &j.Segments[first+count].Meta
		bytes += m.ArrivedBytes()
		if bytes > j.SegmentBytes || m.Base >= end {
			break
		}
	}
	return count
}

// pace accounts for upcoming I/O, yields the CPU, and lets the store throttle or cancel the job.
func (c *compactor) pace(read, written int) error {
	runtime.Gosched()
	c.report.Read += int64(read)
	c.report.Written += int64(written)
	due := c.job.ReportInterval > 0 && time.Since(c.resumed) >= c.job.ReportInterval
	if !due && c.report.Read+c.report.Written < c.job.stride() {
		return nil
	}
	return c.reportAndWait()
}

// reportAndWait sends an interim report and waits for the store's permission to continue.
func (c *compactor) reportAndWait() error {
	if c.keys != nil {
		c.report.MapBytes = c.keys.bytes()
	}
	if err := c.sendReport(); err != nil {
		return err
	}

	var goOn bool
	if err := c.orders.Decode(&goOn); err != nil {
		return fmt.Errorf("compaction stopped: %w", err)
	}
	c.resumed = time.Now()
	return nil
}

// sendReport sends the accumulated report, and begins a new one.
func (c *compactor) sendReport() error {
	c.report.FailedChecks = c.output.FailedChecks()
	err := c.out.Encode(&c.report)
	c.report = Report{}
	if err != nil {
		return fmt.Errorf("report a compaction: %w", err)
	}
	return nil
}
