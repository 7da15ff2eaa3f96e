package placement

import (
	"cmp"
	"slices"
)

// Broker is a broker that can hold replicas.
type Broker struct {
	ID   int32
	Rack string // If empty, the broker counts as a rack of its own.
	Open bool   // Whether it accepts new replicas.
}

// Partition is the placement of one partition.
type Partition struct {
	Topic    string
	Replicas []int32 // the first is the preferred leader
	ISR      []int32
	Bytes    int64
}

// Plan is a placement that its methods change step by step. Partitions are named by their index.
type Plan struct {
	partitions []Partition
	open       []int32
	racks      map[int32]string
	load       map[int32]int // replicas by broker
	topicLoad  map[string]map[int32]int
}

// New starts from the current placement, which it does not modify.
func New(brokers []Broker, partitions []Partition) *Plan {
	p := &Plan{
		partitions: slices.Clone(partitions),
		racks:      map[int32]string{},
		load:       map[int32]int{},
		topicLoad:  map[string]map[int32]int{},
	}
	for _, b := range brokers {
		p.racks[b.ID] = b.Rack
		if b.Open {
			p.open = append(p.open, b.ID)
		}
	}
	for i, part := range partitions {
		if p.topicLoad[part.Topic] == nil {
			p.topicLoad[part.Topic] = map[int32]int{}
		}
		p.count(i, 1)
	}
	return p
}

// Replicas returns the planned replicas of a partition.
func (p *Plan) Replicas(i int) []int32 { return p.partitions[i].Replicas }

// Resize sets the number of replicas of partition i to factor, at least 1, and reports whether there were enough open brokers.
// It removes out-of-sync replicas first and the preferred leader last.
func (p *Plan) Resize(i, factor int) bool {
	for len(p.Replicas(i)) < factor {
		to, ok := p.destination(i, p.Replicas(i))
		if !ok {
			return false
		}
		p.set(i, append(slices.Clone(p.Replicas(i)), to))
	}
	for part := &p.partitions[i]; len(part.Replicas) > factor; {
		worth := func(id int32) []int {
			inSync, preferred := min(0, slices.Index(part.ISR, id)), min(0, slices.Index(part.Replicas[:1], id)) // 0 or -1
			return []int{inSync, preferred, -p.rackMates(part.Replicas, id), -p.load[id]}
		}
		p.set(i, without(part.Replicas, slices.MinFunc(part.Replicas, func(a, b int32) int { return slices.Compare(worth(a), worth(b)) })))
	}
	return true
}

// Evacuate moves every replica off a broker. A partition for which no other broker is left loses that replica.
func (p *Plan) Evacuate(id int32) {
	for i, part := range p.partitions {
		if !slices.Contains(part.Replicas, id) {
			continue
		}
		staying := without(part.Replicas, id)
		if to, ok := p.destination(i, staying); ok {
			p.move(i, id, to)
		} else {
			p.set(i, staying)
		}
	}
}

// destination returns the best broker for a new replica of partition i, given the replicas that stay.
func (p *Plan) destination(i int, staying []int32) (best int32, ok bool) {
	topic := p.topicLoad[p.partitions[i].Topic]
	for _, id := range p.open {
		if !slices.Contains(p.Replicas(i), id) &&
			(!ok || cmp.Or(p.rackMates(staying, id)-p.rackMates(staying, best), p.load[id]-p.load[best], topic[id]-topic[best]) < 0) {
			best, ok = id, true
		}
	}
	return best, ok
}

// rackMates counts the other replicas in a broker's rack.
func (p *Plan) rackMates(replicas []int32, id int32) (n int) {
	rack := p.racks[id]
	for _, other := range replicas {
		if rack != "" && other != id && p.racks[other] == rack {
			n++
		}
	}
	return n
}

func (p *Plan) move(i int, from, to int32) {
	replicas := slices.Clone(p.Replicas(i))
	replicas[slices.Index(replicas, from)] = to
	p.set(i, replicas)
}

func (p *Plan) set(i int, replicas []int32) {
	p.count(i, -1)
	p.partitions[i].Replicas = replicas
	p.count(i, 1)
}

func (p *Plan) count(i, delta int) {
	for _, id := range p.Replicas(i) {
		p.load[id] += delta
		p.topicLoad[p.partitions[i].Topic][id] += delta
	}
}

func without(list []int32, id int32) []int32 {
	return slices.DeleteFunc(slices.Clone(list), func(other int32) bool { return other == id })
}
