package placement

import (
	"slices"

	"millrace/meta/cluster"
)

// Cluster is what a plan starts from. Disks and partitions are named by their indexes here.
type Cluster struct {
	Brokers    []Broker // A broker that holds replicas but is not listed has no rack.
	Disks      []Disk
	Partitions []Partition
	Budgets    Budgets
}

// Broker is a broker that can hold replicas. It accepts new ones if it has an open disk.
type Broker struct {
	ID   int32
	Rack string // If empty, the broker counts as a rack of its own.
}

// Disk is a place for replicas on a broker: a data directory, or several that share a file system.
type Disk struct {
	Broker     int32
	Open       bool   // Whether it accepts new replicas. Balancing by load leaves the replicas of other disks alone.
	Failed     bool   // Its replicas cannot be read, so only other brokers can copy them, from their leaders.
	Capacity   int64  // the bytes of replicas that it may hold, including those that it has
	Room       int64  // the bytes that may be added now
	Pending    int64  // the part of Room that copies in progress will take
	FileSystem string // Disks that name the same file system share their room. Empty if unknown.
}

// UnknownDisk stands for the disk of a replica whose broker does not say where it is.
const UnknownDisk = -1

// Partition is the placement of one partition once its reassignment, if it has one, is complete.
type Partition struct {
	Topic    string
	Replicas []int32 // the first is the preferred leader
	Disks    []int   // The disk of each replica. If nil, all are unknown.
	Removing []int32 // the further replicas that a reassignment in progress removes
	ISR, ELR []int32
	Barred   []int32 // Replace gives these brokers no replica of it.
	Bytes    int64   // what a new replica needs on its disk
	Traffic  Traffic
	Fixed    bool // Evacuate, Replace, Balance and Fill move none of its replicas.
}

// Traffic is the bytes per second that a partition gets from producers and sends to consumers.
type Traffic struct{ Written, Fetched int64 }

// Load is what a disk or a broker bears. Traffic is in bytes per second: every replica receives what is written, and the
// preferred leader sends it on to the followers and serves the consumers.
type Load struct{ Bytes, Traffic int64 }

// Plan is a placement that its methods change step by step.
type Plan struct {
	// FewerRacks lets Evacuate and Resize use a rack twice where the other racks have no room.
	FewerRacks bool

	brokers    []*broker
	open       []*broker
	disks      []*disk
	partitions []partition
	budgets    Budgets
	nowhere    *disk // holds the replicas that wait for a place
	unlimited  bool  // Everything fits. That shows what a plan would need.
}

type broker struct {
	id       int32
	index    int     // in Plan.brokers
	rack     int     // the index of the rack's first broker
	listed   bool    // It is in Cluster.Brokers, so its rack is known.
	open     []*disk // the disks that accept new replicas
	unknown  *disk   // holds the replicas whose disk is unknown
	replicas int
	budget   cluster.Room // Its Limit is 0 if unknown.
	demand   cluster.Demand
}

type disk struct {
	Disk
	index    int // in Plan.disks, or UnknownDisk
	broker   *broker
	space    *space
	load     Load
	arrivals int64 // the number of replicas that the plan brings here
}

type partition struct {
	*Partition
	replicas []*replica // in the original order
	leader   *replica   // the preferred one
	topic    *topic
	barred   []*broker // those of Barred, and those whose replicas are being replaced
}

// topic counts a topic's replicas and preferred leaders by the index of their broker. leaders is valid only within balanceLeaders.
type topic struct{ replicas, leaders []int32 }

// replica is one copy of a partition, with the disk that it is on and the one that it is planned for.
type replica struct {
	partition  *partition
	home, disk *disk
	lost       bool // It is outside the ISR, so replacing it restores redundancy.
}

// New starts from the current placement, which it retains and does not modify.
func New(c Cluster) *Plan {
	p := &Plan{budgets: c.Budgets, partitions: make([]partition, len(c.Partitions))}
	brokers := p.addBrokers(c)
	p.addDisks(c.Disks, brokers)

	topics := map[string]*topic{}
	for i := range c.Partitions {
		part := &p.partitions[i]
		part.Partition = &c.Partitions[i]
		if topics[part.Topic] == nil {
			topics[part.Topic] = &topic{replicas: make([]int32, len(p.brokers))}
		}
		part.topic = topics[part.Topic]

		for at, id := range part.Replicas {
			home := brokers[id].unknown
			if part.Disks != nil && part.Disks[at] != UnknownDisk {
				home = p.disks[part.Disks[at]]
			}
			part.add(&replica{partition: part, home: home, disk: home, lost: !slices.Contains(part.ISR, id)})
		}
	}
	return p
}

// addBrokers adds all brokers that c mentions, and returns them by id. It also adds a pseudo-broker without disks, to which
// p.nowhere belongs.
func (p *Plan) addBrokers(c Cluster) map[int32]*broker {
	byID := map[int32]*broker{}
	add := func(id int32) *broker {
		if byID[id] == nil {
			b := &broker{id: id, index: len(p.brokers), rack: len(p.brokers), budget: c.Budgets[id]}
			b.unknown = &disk{index: UnknownDisk, broker: b, space: new(space)}
			byID[id] = b
			p.brokers = append(p.brokers, b)
		}
		return byID[id]
	}

	racks := NewRacks(c.Brokers, nil)
	for _, b := range c.Brokers {
		known := add(b.ID)
		known.rack = racks.brokers[b.ID].rack
		known.listed = true
	}
	for _, d := range c.Disks {
		add(d.Broker)
	}
	for i := range c.Partitions {
		for _, id := range c.Partitions[i].Replicas {
			add(id)
		}
	}
	p.nowhere = add(cluster.NoLeader).unknown
	return byID
}

// addDisks adds the disks and lists the open brokers. Disks on one file system share a space.
func (p *Plan) addDisks(disks []Disk, brokers map[int32]*broker) {
	spaces := map[string]*space{}
	for i, given := range disks {
		if given.FileSystem == "" || spaces[given.FileSystem] == nil {
			spaces[given.FileSystem] = new(space)
		}
		d := &disk{Disk: given, index: i, broker: brokers[given.Broker], space: spaces[given.FileSystem]}
		d.space.pending += d.Pending
		p.disks = append(p.disks, d)
		if d.Open {
			d.broker.open = append(d.broker.open, d)
		}
	}
	p.open = slices.DeleteFunc(slices.Clone(p.brokers), (*broker).closed)
}

func (b *broker) closed() bool { return len(b.open) == 0 }

// Replicas returns the planned replicas of partition i, the preferred leader first.
func (p *Plan) Replicas(i int) []int32 {
	part := &p.partitions[i]
	ids := make([]int32, 0, len(part.replicas))
	for _, r := range part.replicas {
		if r == part.leader {
			ids = slices.Insert(ids, 0, r.disk.broker.id)
		} else {
			ids = append(ids, r.disk.broker.id)
		}
	}
	return ids
}

// Disk returns the planned disk of the replica of partition i on a broker, or UnknownDisk.
func (p *Plan) Disk(i int, broker int32) int {
	for _, r := range p.partitions[i].replicas {
		if r.disk.broker.id == broker {
			return r.disk.index
		}
	}
	return UnknownDisk
}

// Loads returns the planned load of each disk.
func (p *Plan) Loads() []Load {
	loads := make([]Load, len(p.disks))
	for i, d := range p.disks {
		loads[i] = d.load
	}
	return loads
}

func (p *Plan) all() (list []*replica) {
	for i := range p.partitions {
		list = append(list, p.partitions[i].replicas...)
	}
	return list
}

// on reports whether the partition has a replica planned for a broker.
func (part *partition) on(b *broker) bool {
	return slices.ContainsFunc(part.replicas, func(r *replica) bool { return r.disk.broker == b })
}

func (part *partition) add(r *replica) {
	part.count(-1)
	part.replicas = append(part.replicas, r)
	if part.leader == nil {
		part.leader = r
	}
	part.count(1)
}

func (part *partition) drop(r *replica) {
	part.count(-1)
	part.replicas = slices.DeleteFunc(part.replicas, func(other *replica) bool { return other == r })
	if part.leader == r {
		part.leader = nil
		if len(part.replicas) > 0 {
			part.leader = part.replicas[0]
		}
	}
	part.count(1)
}

// count calls replica.count for all replicas. Their loads depend on their number and on who leads, so a change of either is
// enclosed in count(-1) and count(1).
func (part *partition) count(sign int64) {
	for _, r := range part.replicas {
		r.count(sign)
	}
}

// leaderTraffic returns the traffic that the leader has beyond a follower's.
func (part *partition) leaderTraffic() int64 {
	return part.Traffic.Fetched + part.Traffic.Written*int64(len(part.replicas)-1)
}

func (r *replica) bytes() int64 { return r.partition.Bytes }

func (r *replica) leads() bool { return r.partition.leader == r }

func (r *replica) load() Load {
	load := Load{Bytes: r.bytes(), Traffic: r.partition.Traffic.Written}
	if r.leads() {
		load.Traffic += r.partition.leaderTraffic()
	}
	return load
}

// put plans the replica for a disk.
func (r *replica) put(d *disk) {
	r.count(-1)
	r.disk = d
	r.count(1)
}

// lead makes the replica the preferred leader.
func (r *replica) lead() {
	r.partition.count(-1)
	r.partition.leader = r
	r.partition.count(1)
}

// count adds the replica to the totals of its disk, broker and topic, or with a sign of -1 subtracts it. Only a replica that has
// left its original disk or broker uses up room or memory.
func (r *replica) count(sign int64) {
	d := r.disk
	load := r.load()
	d.load.Bytes += sign * load.Bytes
	d.load.Traffic += sign * load.Traffic
	d.broker.replicas += int(sign)
	r.partition.topic.replicas[d.broker.index] += int32(sign)

	if d != r.home {
		d.arrivals += sign
		d.space.planned += sign * load.Bytes
	}
	if d.broker != r.home.broker {
		d.broker.demand = r.addDemand(d.broker.demand, sign)
	}
}

func oneIf(condition bool) int64 {
	if condition {
		return 1
	}
	return 0
}
