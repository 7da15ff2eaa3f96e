package placement

import (
	"maps"
	"slices"

	"millrace/meta/cluster"
)

// Budgets holds the partition budgets of the brokers that report one.
type Budgets map[int32]cluster.Room

// Refusals explains each budget that has no memory for a growth.
func (b Budgets) Refusals(growth *cluster.Footprint) (refusals []string) {
	for _, id := range slices.Sorted(maps.Keys(b)) {
		if refusal := b[id].Refusal(id, growth.Demand(id)); refusal != "" {
			refusals = append(refusals, refusal)
		}
	}
	return refusals
}

// Shortage is what the cluster lacks for a plan.
type Shortage struct {
	Space   []SpaceShortage
	Budgets []string // see Budgets.Refusals
	Racks   bool     // Some replica would have fitted with FewerRacks.
}

// SpaceShortage is a file system that would be sent more than its room.
type SpaceShortage struct {
	Disks                   []int // those on it that would get replicas
	SentBytes, MissingBytes int64
}

// Empty reports whether nothing is missing.
func (s Shortage) Empty() bool { return len(s.Space) == 0 && len(s.Budgets) == 0 }

// space is the bytes that copies in progress and planned ones bring to a file system.
type space struct{ pending, planned int64 }

// room returns the bytes that the plan may still send to the disk.
func (d *disk) room() int64 { return d.Room - d.space.pending - d.space.planned }

// hasRoom reports whether a disk can take the replica's bytes. A full disk has no room even for an empty replica.
func (r *replica) hasRoom(d *disk) bool { return d == r.home || d.room() >= max(r.bytes(), 1) }

// hasMemory reports whether a broker's partition budget allows for the replica.
func (r *replica) hasMemory(b *broker) bool {
	return b == r.home.broker || b == r.disk.broker || b.affords(r)
}

// affords reports whether the broker has memory for one more replica like r.
func (b *broker) affords(r *replica) bool {
	return b.budget.Limit == 0 || b.budget.Fits(r.addDemand(b.demand, 1))
}

// addDemand adds the memory that the replica needs on another broker, by the rule of cluster.Footprint.
func (r *replica) addDemand(d cluster.Demand, sign int64) cluster.Demand {
	if r.lost {
		d.HeadroomBytes += sign * cluster.ReplicaBytes
	} else {
		d.Bytes += sign * cluster.ReplicaBytes
	}
	return d
}

// fits reports whether a disk and its broker can take a replica.
func (p *Plan) fits(r *replica, d *disk) bool {
	return p.unlimited || (r.hasRoom(d) && r.hasMemory(d.broker))
}

// diskAmong returns the disk that the replica was on before the plan, if that is among disks, or else the one with the most room,
// whether or not the replica fits there. disks must not be empty.
func (r *replica) diskAmong(disks []*disk) *disk {
	best := disks[0]
	for _, d := range disks {
		if d == r.home {
			return d
		}
		if d.room() > best.room() {
			best = d
		}
	}
	return best
}

// shortage returns what is missing for the plan so far. Copies in progress alone cause none.
func (p *Plan) shortage() (s Shortage) {
	listed := map[*space]int{} // the index of each file system in s.Space
	for _, d := range p.disks {
		harmless := d.space.planned == 0 && !p.unlimited // Empty replicas are no reason to refuse a plan.
		if d.arrivals == 0 || harmless || d.room() >= 0 {
			continue
		}

		if _, ok := listed[d.space]; !ok {
			listed[d.space] = len(s.Space)
			s.Space = append(s.Space, SpaceShortage{SentBytes: d.space.pending + d.space.planned})
		}
		short := &s.Space[listed[d.space]]
		short.Disks = append(short.Disks, d.index)
		short.MissingBytes = max(short.MissingBytes, -d.room())
	}

	var growth cluster.Footprint
	for i, part := range p.partitions {
		if slices.ContainsFunc(part.replicas, func(r *replica) bool { return r.disk != r.home }) {
			growth.AddMove(slices.Concat(part.Replicas, part.Removing), part.ISR, p.Replicas(i))
		}
	}
	s.Budgets = p.budgets.Refusals(&growth)
	return s
}
