package rewrite

import (
	"slices"

	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// Job describes a rewrite of some segments of a shard. It can be sent through a pipe.
type Job struct {
	Shard model.ShardID
	Dir   string

	// Inputs are adjacent and sealed. Without a Filter they become one segment.
	Inputs []Input
	// From is the first offset that is kept, for a job without a Filter. An append that spans it is kept whole.
	From int64
	// Filter says which records stay. Without one, all do.
	Filter *Filter
	Format Format

	// KeptBytes is about the size of an output that is smaller than its inputs, or 0. Only so much is preallocated.
	KeptBytes int64
	// FreeMin is what each write of chunks must leave of the disk. They are not preallocated, and their size is only an estimate.
	FreeMin int64
	// WindowBytes is what may be queued at the disk without delaying others.
	WindowBytes int64
	// Unfinished is the suffix of temporary files. It is unique to the job, because the files of a killed worker may still
	// await removal when the next one begins.
	Unfinished string
}

// Input is a segment that a job reads.
type Input struct {
	Path      string
	Meta      ondisk.SegmentMeta
	Compacted bool    // Meta loses this in a pipe
	Patches   []Patch // by position
}

// Patch takes the place of damage that is known before the job begins. A Filter takes its appends of data for placeholders.
type Patch struct {
	From, To int64 // positions
	End      int64 // the offset after the damage
	Appends  []byte
}

// Format describes the files that a job writes.
type Format struct {
	// Compress asks for chunks. The copy of a compressed input has them anyway, since a plain one might not fit on the disk.
	Compress bool
	// Extend adds the chunks to the file of the first input, so that a log has no more files than it would without early rolls. If that
	// file cannot be extended, it is left alone, and the other inputs get a new one.
	Extend bool
	// Unpack lets packed appends go into chunks in their canonical form, where that pays.
	Unpack     bool
	ChunkBytes int
}

// Output is a durable file, still under its temporary name, that replaces Count of the job's inputs from First on.
type Output struct {
	First, Count int
	ondisk.WrittenSegment
	Removed int64 // number of records that the Filter has removed
	Equal   bool  // it was only compressed, and so has the same records in the same appends, though perhaps unpacked
}

// strideMax limits Stride.
const strideMax = 4 << 20

// Stride returns how many bytes the job may move between two reports to its store. It also limits the written bytes whose writeback may
// be unfinished.
func (j *Job) Stride() int64 { return min(max(j.WindowBytes, 2*ondisk.WriteBytes), strideMax) }

// The memory that a job needs beside its key map: always, and if it reads or writes chunks.
const (
	bufferBytes = 12 << 20
	codecBytes  = 48 << 20
	// CompressionBytes is the memory of a job that only compresses.
	CompressionBytes = bufferBytes + codecBytes
)

// MemoryBytes returns the memory that the job needs.
func (j *Job) MemoryBytes() int64 {
	bytes := int64(bufferBytes)
	if j.usesChunks() {
		bytes += codecBytes
	}
	if j.Filter != nil {
		bytes += j.Filter.MemoryBytes
	}
	return bytes
}

func (j *Job) usesChunks() bool { return j.Format.Compress || anyCompressed(j.Inputs) }

func anyCompressed(inputs []Input) bool {
	return slices.ContainsFunc(inputs, func(in Input) bool { return in.Meta.Compressed })
}

// cuts reports whether the job leaves out the beginning of an input.
func (j *Job) cuts(in *Input) bool { return j.From > in.Meta.Base }
