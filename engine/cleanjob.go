package engine

import (
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"runtime"

	"millrace/diskio"
	"millrace/engine/model"
)

// cleanJob is all that a compaction has to know of a shard beside its files.
type cleanJob struct {
	Shard    model.ShardID
	Dir      string
	Segments []cleanSegment // sealed ones that may be compacted, from the log start on
	From     int64          // records from here on were not taken into account before
	Now      int64          // milliseconds

	DeleteRetention int64 // milliseconds
	SegmentBytes    int64
	MemoryBytes     int64 // for keys
	ReserveBytes    int64 // of free space, which are left
	// Last has the last append of each producer that has one in the segments: it stays, without records if need be, so that
	// its repetition is known again.
	Last map[int64]lastAppend
	// Unfinished ends the names of files under way. No two compactors ever share one: what a killed one left may
	// still await removal when the next begins.
	Unfinished string
}

// cleanSegment is a segment to be compacted.
type cleanSegment struct {
	Path string
	Meta segmentMeta
}

// empty tells whether nothing is in the segment.
func (s *cleanSegment) empty() bool { return s.Meta.bytes == segmentHeaderSize }

// lastAppend tells a producer's last append from others.
type lastAppend struct {
	Epoch    int16
	Sequence int32 // of its last record
	Offset   int64 // of its last record
}

// cleanReport is what a compactor tells its compactionScheduler. It waits for an answer to each but the last of a job, which has a
// Result or a Failure.
type cleanReport struct {
	Read, Written int64 // bytes since the last report
	MapBytes      int64 // in use for keys
	Segment       *cleanedSegment
	Result        *cleanResult
	Failure       *cleanFailure
}

// cleanedSegment is a finished file, durable under its unfinished name, that is to take the place of a job's segments from
// First on, Count in number.
type cleanedSegment struct {
	First, Count int
	Path         string // without the unfinished ending
	Meta         segmentMeta
	Index        []indexEntry
	Removed      int64 // records
}

// cleanResult is what became of a job.
type cleanResult struct {
	End     int64 // every record below was taken into account
	Horizon int64 // the earliest at which a tombstone below may go, milliseconds; 0: there is none
	Keys    int
	Full    bool // the keys filled the memory
}

// cleanFailure is an error that went through a pipe.
type cleanFailure struct {
	Text    string
	Corrupt bool // ErrCorrupt, or else ErrStorage
}

func (f *cleanFailure) Error() string { return f.Text }

// Is implements the interface that errors.Is looks for.
func (f *cleanFailure) Is(target error) bool {
	return f.Corrupt && target == ErrCorrupt || !f.Corrupt && target == ErrStorage
}

// cleanStride is after how many bytes a compactor reports, and waits to be told to go on.
const cleanStride = 4 << 20

// compactor compacts segments, job by job. It knows files only, and shares nothing with the store but those: what it
// made takes effect by compactionScheduler.replace.
type compactor struct {
	fs     diskio.FS
	orders *gob.Decoder
	out    *gob.Encoder
	report cleanReport // what is to be told next

	job    *cleanJob
	keys   *keyMap
	end    int64 // records from here on are not judged
	reader appendReader
	output segmentOutput

	records []judgedRecord // of an append
	kept    []bool         // of them, which stay
	touched int64          // see keyMap.touch
}

// Compact carries out the compactions that a store asks for through in, and reports to it through out, until in ends. It is
// what Options.CompactCommand has to run.
func Compact(fs diskio.FS, in io.Reader, out io.Writer) error {
	c := &compactor{fs: fs, orders: gob.NewDecoder(in), out: gob.NewEncoder(out)}
	c.reader.compactor, c.output.compactor = c, c
	for {
		job := &cleanJob{}
		if err := c.orders.Decode(job); err == io.EOF {
			return nil
		} else if err != nil {
			return fmt.Errorf("read what is to be compacted: %w", err)
		}
		result, err := c.compact(job)
		if err != nil {
			c.report.Failure = &cleanFailure{Text: err.Error(), Corrupt: errors.Is(err, ErrCorrupt)}
		} else {
			c.report.Result = result
		}
		if err := c.tell(); err != nil {
			return err
		}
	}
}

// compact does one job.
func (c *compactor) compact(job *cleanJob) (*cleanResult, error) {
	c.job, c.keys = job, newKeyMap(job.MemoryBytes)
	defer c.reader.close()
	end, full, err := c.fill()
	if err != nil {
		return nil, err
	}
	c.end = end
	c.keys.settle(job.From, end)
	result := &cleanResult{End: end, Keys: c.keys.count, Full: full}
	for first := 0; first < len(job.Segments) && job.Segments[first].Meta.base < end; {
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
	return result, nil
}

// group returns how many segments from first on become one: neighbours that begin below end, and together are no larger
// than a segment may be.
func (j *cleanJob) group(first int, end int64) (count int) {
	bytes := j.Segments[first].Meta.bytes
	for count = 1; first+count < len(j.Segments); count++ {
		m := &j.Segments[first+count].Meta
		if bytes += m.bytes; bytes > j.SegmentBytes || m.base >= end {
			break
		}
	}
	return count
}

// pace is called before so many bytes are read or written. It lets others run, and waits for the store now and then.
func (c *compactor) pace(read, written int) error {
	runtime.Gosched()
	c.report.Read += int64(read)
	c.report.Written += int64(written)
	if c.report.Read+c.report.Written < cleanStride {
		return nil
	}
	return c.ask()
}

// ask reports in the middle of a job and waits until the store says to go on.
func (c *compactor) ask() error {
	c.report.MapBytes = c.keys.bytes()
	if err := c.tell(); err != nil {
		return err
	}
	var goOn bool
	if err := c.orders.Decode(&goOn); err != nil {
		return errCleanStopped
	}
	return nil
}

func (c *compactor) tell() error {
	err := c.out.Encode(&c.report)
	c.report = cleanReport{}
	if err != nil {
		return fmt.Errorf("report a compaction: %w", err)
	}
	return nil
}
