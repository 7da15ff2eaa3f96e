package figures

import "fmt"

// Sample is one value of bench-life. Only those of the same figure, shape and corpus make a ratio.
type Sample struct {
	Figure string  `json:"figure"`
	Shape  string  `json:"shape"`
	Corpus string  `json:"corpus"`
	System string  `json:"system"`
	Value  float64 `json:"value"`
}

// These name the shapes of batches, and the figures of bench-life that the headline needs.
const (
	SmallBatches = "lz4, 20 a batch"
	LargeBatches = "zstd, 500 a batch"

	SteadyCPU  = "a steady load, CPU in us a record"
	SteadyP50  = "a steady load, p50, ms"
	SteadyP99  = "a steady load, p99, ms"
	ToFollower = "to a follower, bytes a record"
	ToConsumer = "to a consumer that keeps up, bytes a record"
	ToDevice   = "to the device, bytes a record"
	AtRest     = "at rest, bytes a record"
)

// Peak names the highest rate of three nodes.
func Peak(producers int) string {
	return fmt.Sprintf("the peak with %d producing, records/s", producers)
}

// PeakWithoutCompression names that rate on a topic that is not compressed at rest. Kafka has no such figure.
func PeakWithoutCompression(producers int) string {
	return "without compression at rest, " + Peak(producers)
}

// Replay is the way by which a consumer gets old records.
type Replay string

// These are the replays that no link limits.
const (
	OverLoopback   Replay = "over loopback"
	FromSlowVolume Replay = "from a slow volume"
)

// OverLink returns the replay through a token bucket.
func OverLink(mbit int) Replay { return Replay(fmt.Sprintf("over %d Mbit/s", mbit)) }

// Rate names how fast the replay is.
func (r Replay) Rate() string { return "a replay " + string(r) + ", records/s" }

// Bytes names what its consumer receives.
func (r Replay) Bytes() string { return "a replay " + string(r) + ", bytes a record" }

// CPU names what it costs the broker.
func (r Replay) CPU() string { return "a replay " + string(r) + ", CPU in us a record" }
