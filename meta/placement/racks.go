package placement

import (
	"slices"

	"millrace/meta/cluster"
)

// Racks judges how partitions are spread, without the cost of a Plan.
type Racks struct {
	brokers map[int32]seat
	open    []int // the racks that have an open broker
}

// seat is a broker's rack, named by the index of its first broker, and whether it accepts new replicas.
type seat struct {
	rack int
	open bool
}

// NewRacks takes the brokers, and the ids of those among them that accept no new replicas.
func NewRacks(brokers []Broker, closed []int32) *Racks {
	racks := &Racks{brokers: make(map[int32]seat, len(brokers))}
	for i, b := range brokers {
		s := seat{rack: i, open: !slices.Contains(closed, b.ID)}
		if b.Rack != "" {
			s.rack = slices.IndexFunc(brokers, func(other Broker) bool { return other.Rack == b.Rack })
		}
		racks.brokers[b.ID] = s
		if s.open && !slices.Contains(racks.open, s.rack) {
			racks.open = append(racks.open, s.rack)
		}
	}
	return racks
}

// RacksOf returns the racks of a cluster. A fenced broker counts as open unless it is lost, so that a restart changes no verdict.
func RacksOf(image *cluster.Image) *Racks {
	var brokers []Broker
	var closed []int32
	for _, b := range image.Brokers() {
		brokers = append(brokers, Broker{ID: b.NodeID, Rack: b.Rack})
		if b.Cordoned || b.Lost {
			closed = append(closed, b.NodeID)
		}
	}
	return NewRacks(brokers, closed)
}

// TooFew reports whether Plan.Balance, given room, would spread these replicas over more racks.
func (r *Racks) TooFew(replicas []int32) bool {
	if len(r.open) == len(r.brokers) { // No two brokers share a rack.
		return false
	}

	inRack := func(rack int) (n int) {
		for _, id := range replicas {
			if s, known := r.brokers[id]; known && s.rack == rack {
				n++
			}
		}
		return n
	}
	canLeave := func(id int32) bool { return r.brokers[id].open && inRack(r.brokers[id].rack) > 1 }
	unused := func(rack int) bool { return inRack(rack) == 0 }
	return slices.ContainsFunc(replicas, canLeave) && slices.ContainsFunc(r.open, unused)
}

// rackMates counts the partition's other replicas in a broker's rack.
func (r *replica) rackMates(b *broker) (n int) {
	for _, other := range r.partition.replicas {
		if other != r && other.disk.broker.rack == b.rack {
			n++
		}
	}
	return n
}

// rackCount counts the racks of the replicas that have a place.
func (p *Plan) rackCount(part *partition) (n int) {
	for at, r := range part.replicas {
		sameRack := func(other *replica) bool { return other.disk.broker.rack == r.disk.broker.rack }
		if r.disk != p.nowhere && !slices.ContainsFunc(part.replicas[:at], sameRack) {
			n++
		}
	}
	return n
}
