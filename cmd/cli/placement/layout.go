package placement

import (
	"cmp"
	"slices"
)

// Disk is a place for replicas on a broker: a data directory, or several that share a file system.
type Disk struct {
	Broker   int32
	Open     bool  // Whether it accepts new replicas. Balancing leaves the replicas of other disks alone.
	Failed   bool  // Its replicas cannot be read, so only other brokers can copy them, from their leaders.
	Capacity int64 // the bytes of replicas that it may hold, including those that it has
	Room     int64 // the bytes that may be added now
}

// Usage says where the replicas of a partition are and how busy it is.
type Usage struct {
	Disks   []int // The index of each replica's disk, in the order of Partition.Replicas.
	Written int64 // bytes per second from producers
	Fetched int64 // bytes per second to consumers
}

// Load is what a disk or a broker bears. Traffic is in bytes per second: every replica receives what is written, and the
// preferred leader sends it on to the followers and serves the consumers.
type Load struct{ Bytes, Traffic int64 }

// Layout extends a Plan to the disks of the brokers. No disk is sent more than its Room. What leaves a disk adds nothing to
// that, since moves run in any order and their old copies are removed late.
type Layout struct {
	plan     *Plan
	disks    []Disk          // Room shrinks as replicas are sent there.
	loads    []Load          // by disk
	open     map[int32][]int // the open disks by broker
	usage    []Usage
	replicas [][]replica // by partition, in the original order
	leaders  []int       // by partition: the index of the preferred leader in replicas
}

// replica is one copy of a partition, with the disk that it is on and the one that it is planned for.
type replica struct{ partition, index, home, disk int }

// NewLayout starts from a plan, which the layout's methods change. usage has an element for each partition.
func NewLayout(p *Plan, disks []Disk, usage []Usage) *Layout {
	l := &Layout{plan: p, disks: slices.Clone(disks), loads: make([]Load, len(disks)), open: map[int32][]int{}, usage: usage,
		replicas: make([][]replica, len(usage)), leaders: make([]int, len(usage))}
	for i, d := range disks {
		if d.Open {
			l.open[d.Broker] = append(l.open[d.Broker], i)
		}
	}
	for i, u := range usage {
		for index, disk := range u.Disks {
			l.replicas[i] = append(l.replicas[i], replica{i, index, disk, disk})
		}
		l.count(i, 1)
	}
	return l
}

// Disk returns the planned disk of the replica of partition i on a broker, which must be among its planned replicas.
func (l *Layout) Disk(i int, broker int32) int {
	return l.replicas[i][slices.IndexFunc(l.replicas[i], func(r replica) bool { return l.disks[r.disk].Broker == broker })].disk
}

// Loads returns the planned load of each disk.
func (l *Layout) Loads() []Load { return slices.Clone(l.loads) }

// Drain moves every replica off a disk that is not open: to the broker's other disks, or to other brokers where those have no
// room. It returns the partitions for which there is no place; they stay.
func (l *Layout) Drain(disk int) (stuck []int) {
	leaving := slices.DeleteFunc(l.all(), func(r *replica) bool { return r.disk != disk })
	slices.SortStableFunc(leaving, func(a, b *replica) int { return cmp.Compare(l.bytes(b), l.bytes(a)) }) // The large ones fit worst.
	arrivals := make([]int64, len(l.disks))
	for _, r := range leaving {
		from := l.disks[disk].Broker
		staying := without(l.brokers(r.partition), from)
		best, bestRank := -1, []int64(nil)
		for to, d := range l.disks {
			if !l.fits(r, to) || slices.Contains(staying, d.Broker) || d.Broker == from && l.disks[disk].Failed {
				continue
			}
			// Dividing by the arrivals spreads small and empty partitions too, which may yet grow.
			rank := []int64{1, int64(l.plan.rackMates(staying, d.Broker)), -(d.Room - l.bytes(r)) / (arrivals[to] + 1)}
			if d.Broker == from {
				rank[0] = 0
			}
			if best < 0 || slices.Compare(rank, bestRank) < 0 {
				best, bestRank = to, rank
			}
		}
		if best < 0 {
			stuck = append(stuck, r.partition)
			continue
		}
		arrivals[best]++
		l.put(r, best)
	}
	l.updatePlan()
	return stuck
}

func (l *Layout) all() (list []*replica) {
	for i := range l.replicas {
		for index := range l.replicas[i] {
			list = append(list, &l.replicas[i][index])
		}
	}
	return list
}

func (l *Layout) brokers(i int) []int32 {
	ids := make([]int32, len(l.replicas[i]))
	for index, r := range l.replicas[i] {
		ids[index] = l.disks[r.disk].Broker
	}
	return ids
}

func (l *Layout) bytes(r *replica) int64 { return l.plan.partitions[r.partition].Bytes }

// leaderTraffic returns the traffic that the leader of partition i has beyond a follower's.
func (l *Layout) leaderTraffic(i int) int64 {
	return l.usage[i].Fetched + l.usage[i].Written*int64(len(l.replicas[i])-1)
}

func (l *Layout) load(r *replica) Load {
	load := Load{l.bytes(r), l.usage[r.partition].Written}
	if l.leaders[r.partition] == r.index {
		load.Traffic += l.leaderTraffic(r.partition)
	}
	return load
}

// fits reports whether a disk can take a replica.
func (l *Layout) fits(r *replica, disk int) bool {
	d := l.disks[disk]
	return d.Open && (disk == r.home || d.Room >= max(l.bytes(r), 1))
}

// put plans a replica for a disk.
func (l *Layout) put(r *replica, disk int) {
	l.count(r.partition, -1)
	r.disk = disk
	l.count(r.partition, 1)
}

// lead makes a replica the preferred leader.
func (l *Layout) lead(r *replica) {
	l.count(r.partition, -1)
	l.leaders[r.partition] = r.index
	l.count(r.partition, 1)
}

func (l *Layout) count(i int, sign int64) {
	for _, r := range l.replicas[i] {
		load := l.load(&r)
		l.loads[r.disk].Bytes += sign * load.Bytes
		l.loads[r.disk].Traffic += sign * load.Traffic
		if r.disk != r.home {
			l.disks[r.disk].Room -= sign * load.Bytes
		}
	}
}

func (l *Layout) updatePlan() {
	for i := range l.replicas {
		ids := l.brokers(i)
		leader := ids[l.leaders[i]]
		l.plan.set(i, slices.Insert(without(ids, leader), 0, leader))
	}
}
