package chunkformat

// ChunkBytes limits the total size of a chunk's appends, unless it has only one.
const ChunkBytes = 1 << 20

// Method says how a chunk is stored.
type Method uint8

// The methods. Their numbers are stored.
const (
	Plain   Method = 0 // the appends as they are
	Zstd    Method = 1 // one zstd frame of the appends
	Streams Method = 2 // what Encoder writes
)

// Chunk is a run of whole appends, and the unit of reading. The first append may begin below Base, and compaction may have left
// gaps.
type Chunk struct {
	Base, End      int64 // offsets
	Position, Size int64 // byte range in its file or object
	Bytes          int64 // uncompressed size of the appends
	LogPosition    int64 // of the appends in their segment's log; 0 in an object
	MaxTimestamp   int64 // math.MinInt64 if there are no records
	Method         Method
}

// LogEnd returns the position after the appends in their segment's log.
func (c Chunk) LogEnd() int64 { return c.LogPosition + c.Bytes }

// Undated reports whether the chunk has records, but none with a timestamp.
func (c Chunk) Undated() bool { return c.MaxTimestamp == -1 }
