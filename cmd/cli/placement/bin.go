package placement

// Goal says what Layout.Balance evens out.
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
	disks          []int
	capacity       int64 // at least 1
	bytes, traffic gauge
}

// gauge holds one kind of load of a bin, and the share that it should be near.
type gauge struct {
	load         int64
	share, slack float64
	weight       float64 // makes the penalties of both kinds comparable; 0 if this kind is not balanced
}

// setShares divides the total load among peers.
func setShares(peers []*bin, goal Goal) {
	var capacity, bytes, traffic float64
	for _, b := range peers {
		capacity, bytes, traffic = capacity+float64(b.capacity), bytes+float64(b.bytes.load), traffic+float64(b.traffic.load)
	}
	n := float64(len(peers))
	set := func(g *gauge, wanted bool, share, mean, slackMin float64) {
		g.share, g.slack = share, max(share*goal.Tolerance, slackMin)
		if wanted {
			g.weight = 1 / (g.slack * max(mean*goal.Tolerance, slackMin))
		}
	}
	for _, b := range peers {
		set(&b.bytes, goal.Bytes, bytes*float64(b.capacity)/capacity, bytes/n, bytesSlackMin)
		set(&b.traffic, goal.Traffic, traffic/n, traffic/n, trafficSlackMin)
	}
}

// penalty is 0 while the load, with more added, is within the slack of its share. Beyond that it grows with the square, so that
// bins which cannot reach their shares are still evened out among themselves.
func (g *gauge) penalty(more int64) float64 {
	off := float64(g.load+more) - g.share
	excess := max(off-g.slack, -off-g.slack, 0)
	return excess * excess * g.weight
}

// above reports whether g exceeds other by more than the tolerance.
func (g *gauge) above(other *gauge) bool {
	return g.weight > 0 && (float64(g.load)-g.share)/g.slack-(float64(other.load)-other.share)/other.slack > 1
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
	return b.penalty(Load{}) - b.penalty(Load{-load.Bytes, -load.Traffic}) + (other.penalty(Load{}) - other.penalty(load))
}

// pass hands a load from b to other.
func (b *bin) pass(other *bin, load Load) {
	b.bytes.load, other.bytes.load = b.bytes.load-load.Bytes, other.bytes.load+load.Bytes
	b.traffic.load, other.traffic.load = b.traffic.load-load.Traffic, other.traffic.load+load.Traffic
}
