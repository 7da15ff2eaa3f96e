package replica

// Marks are the offsets that a leader decides and its followers adopt.
type Marks struct {
	HighWatermark  int64
	LogStart       int64
	TombstoneBound int64 // every replica has compacted below it
	Purged         int64 // the leader's Log.Purged; not set in pulls
}

// Pull confirms a follower's log and asks for the next records. It stays outstanding until it gets an answer other than Watermarks.
type Pull struct {
	Number    uint64 // increases within the follower's session
	Epoch     int32  // the leader epoch, as the follower knows it
	Next      int64  // the follower's log end
	LastEpoch int32  // the leader epoch of its last record, or -1 if it has none
	Cleaned   int64  // how far it has compacted
	Marks            // the follower's own marks
}

// Kind is what an Answer tells the follower to do.
type Kind uint8

// The kinds of Answer.
const (
	Records    Kind = iota // append the records that come with it, adopt the marks
	Watermarks             // adopt the marks
	Diverged               // truncate
	Restart                // empty the log and begin at LogStart
)

// Answer answers the Pull of the same number.
type Answer struct {
	Number uint64
	Kind   Kind
	Marks
	// For Diverged: the leader's largest epoch up to the pull's LastEpoch, and where it ends (KIP-279).
	Epoch    int32
	EpochEnd int64
}

// Log is the local replica. The methods are those of engine.Shard. A leader's offsets may rise between any two calls.
type Log interface {
	Offsets() (logStart, highWatermark, logEnd int64)
	EndOffsetForEpoch(epoch int32) (int32, int64)
	SetReplicatedEnd(end int64)
	HoldAcks(on bool) (logEnd int64)
	Cleaned() int64
	Compacted() bool // cleanup.policy includes compact
	Purged() int64   // tombstones and transaction markers below it may be missing
	RaisePurged(offset int64)
}
