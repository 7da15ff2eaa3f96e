package placement

import "math"

// Goal says what Plan.BalanceLoad evens out.
type Goal struct {
	Bytes     bool    // in proportion to capacity
	Traffic   bool    // in equal shares
	Tolerance float64 // the fraction by which a load may differ from its share
}

// Differences below these are tolerated in any case, so that a nearly empty or idle cluster is not rearranged for noise.
const (
	bytesSlackMin   = 1 << 20
	trafficSlackMin = 64 << 10
)

// bin is a broker, or a disk, whose load is compared with that of its peers.
type bin struct {
	disks          []*disk
	capacity       int64 // at least 1
	bytes, traffic gauge
}

// gauge holds one kind of load of a bin, and the share that it should be near.
type gauge struct {
	load         int64
	share, slack float64
	weight       float64 // makes the penalties of both kinds comparable; 0 if this kind is not balanced

	// A search reads these far more often than the load changes.
	level      float64 // how many slacks the load is above the share
	penaltyNow float64
}

func (g *gauge) add(load int64) {
	g.load += load
	g.level = (float64(g.load) - g.share) / g.slack
	g.penaltyNow = g.penalty(0)
}

// setShares divides the total load among peers. Bytes go by capacity and traffic in equal parts. It moves no load, and only sets
// what each gauge is measured against.
func setShares(peers []*bin, goal Goal) {
	var capacity, bytes, traffic float64
	for _, b := range peers {
		capacity += float64(b.capacity)
		bytes += float64(b.bytes.load)
		traffic += float64(b.traffic.load)
	}

	n := float64(len(peers))
	set := func(g *gauge, wanted bool, share, mean, slackMin float64) {
		g.share = share
		g.slack = max(share*goal.Tolerance, slackMin)
		if wanted {
			g.weight = 1 / (g.slack * max(mean*goal.Tolerance, slackMin))
		}
		g.add(0) // This computes level and penaltyNow for the new share.
	}
	for _, b := range peers {
		set(&b.bytes, goal.Bytes, bytes*float64(b.capacity)/capacity, bytes/n, bytesSlackMin)
		set(&b.traffic, goal.Traffic, traffic/n, traffic/n, trafficSlackMin)
	}
}

// penalty is 0 while the load, with more added, is within the slack of its share. Beyond that it grows with the square, so that
// bins which cannot reach their shares are still evened out among themselves.
func (g *gauge) penalty(more int64) float64 {
	excess := math.Abs(float64(g.load+more)-g.share) - g.slack
	if excess <= 0 {
		return 0
	}
	return excess * excess * g.weight
}

// above reports whether g exceeds other by more than the tolerance.
func (g *gauge) above(other *gauge) bool {
	return g.weight > 0 && g.level-other.level > 1
}

func (b *bin) penalty(more Load) float64 {
	return b.bytes.penalty(more.Bytes) + b.traffic.penalty(more.Traffic)
}

// above reports whether b is so much fuller or busier than other that something should move between them.
func (b *bin) above(other *bin) bool {
	return b.bytes.above(&other.bytes) || b.traffic.above(&other.traffic)
}

// gain returns by how much the penalties fall if a load passes from b to other.
func (b *bin) gain(other *bin, load Load) float64 {
	return b.relief(load.negated()) + other.relief(load)
}

func (l Load) negated() Load { return Load{Bytes: -l.Bytes, Traffic: -l.Traffic} }

// relief returns by how much the penalty of b falls if a load is added.
func (b *bin) relief(more Load) float64 {
	return b.bytes.penaltyNow + b.traffic.penaltyNow - b.penalty(more)
}

// pass hands a load from b to other.
func (b *bin) pass(other *bin, load Load) {
	b.bytes.add(-load.Bytes)
	b.traffic.add(-load.Traffic)
	other.bytes.add(load.Bytes)
	other.traffic.add(load.Traffic)
}
