package needs

// These are facts of the broker that no config of a topic shows.
const (
	retentionCheckSeconds = 300
	preallocatedBytesMax  = 32 << 20
	// A segment is sealed for compression once it has chunkBytes of records, and is as old as one part in rollsPerAge of the age.
	chunkBytes  = 1 << 20
	rollsPerAge = 4
)

// Log has the configs of the topic that decide how long records stay, and in which form.
type Log struct {
	SegmentBytes         float64 `json:"segment_bytes"`
	SegmentSeconds       float64 `json:"segment_seconds"`
	CompressAfterSeconds float64 `json:"compress_after_seconds"`
	DeleteDelaySeconds   float64 `json:"delete_delay_seconds"`

	preallocatedBytesMax float64
}

// compresses reports whether records stay long enough. The broker leaves those alone that would expire within another age.
func (l Log) compresses(retentionSeconds float64) bool {
	return retentionSeconds > 2*l.CompressAfterSeconds
}

// replicaBytes returns the peak of a replica that takes so many records a second. Retention deletes whole segments, so that peak is just
// before the oldest goes.
func (c Costs) replicaBytes(rate, retentionSeconds float64) float64 {
	arriving := rate * c.Bytes.Young
	segment := min(c.Log.SegmentBytes/arriving, c.Log.SegmentSeconds)
	kept := retentionSeconds + segment + retentionCheckSeconds + c.Log.DeleteDelaySeconds

	young, active := kept, segment
	if c.Bytes.AtRest > 0 {
		young = min(c.youngSeconds(rate), kept)
		active = min(c.activeSeconds(rate), segment)
	}
	preallocated := min(arriving*active, c.Log.preallocatedBytesMax)
	return arriving*young + rate*c.Bytes.AtRest*(kept-young) + preallocated
}

// activeSeconds returns how long a segment takes records before it is sealed for compression.
func (c Costs) activeSeconds(rate float64) float64 {
	return max(c.Log.CompressAfterSeconds/rollsPerAge, chunkBytes/(rate*c.Bytes.Record))
}

// youngSeconds returns the age of a replica's oldest record that is not compressed yet.
func (c Costs) youngSeconds(rate float64) float64 {
	return c.Log.CompressAfterSeconds + c.activeSeconds(rate)
}
