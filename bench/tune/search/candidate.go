package search

import (
	"math"
	"slices"
)

// Candidate is a value for each setting that is searched.
type Candidate struct {
	Partitions          int    `json:"partitions"`
	LingerMs            int    `json:"linger_ms"`
	BatchBytes          int    `json:"batch_bytes"`
	Codec               string `json:"codec"`
	FetchMinBytes       int    `json:"fetch_min_bytes"`
	FetchWaitMs         int    `json:"fetch_wait_ms"`
	PartitionFetchBytes int    `json:"partition_fetch_bytes"`
}

// WaitMs returns how long the clients may delay a record on purpose.
func (c Candidate) WaitMs() int {
	if c.FetchMinBytes > 1 {
		return c.LingerMs + c.FetchWaitMs
	}
	return c.LingerMs
}

// Dimension is a setting, or a few that only act together.
type Dimension string

// The dimensions of the search.
const (
	Linger     Dimension = "linger"
	Partitions Dimension = "partitions"
	Batch      Dimension = "batch"
	Codec      Dimension = "codec"
	Fetch      Dimension = "fetch"
)

// Dimensions returns all dimensions, first those that usually gain most.
func Dimensions() []Dimension {
	return []Dimension{Linger, Partitions, Batch, Codec, Fetch}
}

const (
	// waitPercentMax is how much of the bound the clients may spend waiting. The rest is for the cluster, which has worse moments
	// than a trial of seconds sees.
	waitPercentMax = 70
	// boundMsMax caps the bound from which waits are derived, so that a trial holds many of them.
	boundMsMax = 400

	batchBytesRoomy = 128 << 10

	fetchWaitMsMin     = 10 // franz-go allows no less.
	fetchWaitMsDefault = 500
)

// move changes one dimension of a candidate.
type move func(*Candidate)

// movesTo returns a move for each value.
func movesTo[T any](set func(*Candidate, T), values ...T) []move {
	moves := make([]move, len(values))
	for i, value := range values {
		moves[i] = func(c *Candidate) { set(c, value) }
	}
	return moves
}

// moves returns the changes to try in a dimension. A move that could have no effect leaves the candidate as it is.
func (s *search) moves(d Dimension) []move {
	if !s.searches(d) {
		return nil
	}
	switch d {
	case Linger:
		return movesTo(s.setLinger, s.lingers()...)
	case Partitions:
		return movesTo(s.setPartitions, s.partitionCounts()...)
	case Batch:
		return movesTo(s.setBatch, batchBytesRoomy, 1_000_000, 16<<10)
	case Codec:
		return movesTo(setCodec, "lz4", "zstd", "snappy", "none") // gzip takes more CPU than zstd, for no fewer bytes.
	}

	moves := movesTo(s.setFetchWait, s.percentOfBound(20), s.percentOfBound(45), 0)
	if s.Goal == Throughput {
		moves = append(moves, func(c *Candidate) { c.PartitionFetchBytes = max(c.PartitionFetchBytes, 10<<20) })
	}
	return moves
}

func (p *Problem) searches(d Dimension) bool {
	return !slices.Contains(p.Held, d) && (d != Fetch || p.Consumers > 0)
}

func (p *Problem) percentOfBound(percent float64) int {
	return int(math.Round(min(p.BoundMs, boundMsMax) * percent / 100))
}

// lingers returns the values of linger.ms, in descending order.
func (p *Problem) lingers() []int {
	all := []int{p.percentOfBound(waitPercentMax), p.percentOfBound(50), p.percentOfBound(25), p.percentOfBound(5)}
	if p.Goal == Throughput {
		return all[2:] // Near saturation, queues take most of the bound and fill the batches.
	}
	return all
}

// setLinger takes the time from the consumers if both waits do not fit into the bound.
func (s *search) setLinger(c *Candidate, ms int) {
	if s.Goal != Throughput && ms < c.LingerMs && s.usuallyHolds(*c) {
		return // Smaller batches cost no less.
	}
	c.LingerMs = ms
	if c.WaitMs() > s.percentOfBound(waitPercentMax) && s.searches(Fetch) {
		s.setFetchWait(c, 0)
	}
}

// setFetchWait makes a fetch collect records for some time, which it takes from the producers if both waits do not fit.
func (p *Problem) setFetchWait(c *Candidate, ms int) {
	if ms < fetchWaitMsMin {
		if c.FetchMinBytes > 1 {
			c.FetchMinBytes = 1
			c.FetchWaitMs = fetchWaitMsDefault
		}
		return
	}

	c.FetchMinBytes = 256 << 10
	c.FetchWaitMs = ms
	if p.searches(Linger) {
		c.LingerMs = min(c.LingerMs, p.percentOfBound(waitPercentMax)-ms)
	}
}

// partitionCounts leave no broker and no consumer without a partition, and load them evenly if that takes few more. The smallest
// count leaves no room to grow, so it comes second and has to beat the first.
func (p *Problem) partitionCounts() []int {
	consumers := max(p.Consumers, 1)
	fewest := max(p.Brokers, consumers)
	for n := fewest; n <= 4*fewest; n += fewest {
		if n%p.Brokers == 0 && n%consumers == 0 {
			fewest = n
			break
		}
	}

	if p.Goal == Throughput {
		return []int{4 * fewest, fewest, 16 * fewest}
	}
	return []int{4 * fewest, fewest}
}

// setPartitions also makes room for the larger batches of fewer partitions. If the limit bound, neither change would gain alone.
func (s *search) setPartitions(c *Candidate, count int) {
	trials := s.trialsOf(*c)
	expected := trials[len(trials)-1].MeanBatchBytes * float64(c.Partitions) / float64(count)
	if count < c.Partitions && s.searches(Batch) && 2*expected >= float64(c.BatchBytes) {
		c.BatchBytes = max(c.BatchBytes, batchBytesRoomy)
	}
	c.Partitions = count
}

func setCodec(c *Candidate, codec string) { c.Codec = codec }

// setBatch spares the trial if the batches stay far below both the old limit and the new one.
func (s *search) setBatch(c *Candidate, bytes int) {
	if s.Goal != Throughput && bytes < c.BatchBytes && s.usuallyHolds(*c) {
		return // Smaller batches cost no less.
	}
	trials := s.trialsOf(*c)
	if 3*trials[len(trials)-1].MeanBatchBytes >= float64(min(bytes, c.BatchBytes)) {
		c.BatchBytes = bytes
	}
}
