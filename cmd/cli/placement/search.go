package placement

import (
	"container/heap"
	"maps"
	"slices"
)

// gainMin is the least gain for which anything moves. It is far above the rounding errors, so the search ends.
const gainMin = 1e-6

// Balance evens out the load of the brokers, and then that of each broker's disks. No partition ends up in fewer racks. It
// reports whether all loads are within the tolerance, which large partitions, racks and a lack of room can prevent.
//
// The fewest bytes that achieve a balance cannot be found in reasonable time. Balance changes leaders first, which copies
// nothing, then takes the moves that gain most for each byte, stops at the tolerance, and takes back what has become needless.
func (l *Layout) Balance(goal Goal) (even bool) {
	all := l.all()
	var brokers []*bin
	byBroker := make([]*bin, len(l.disks))
	ids := slices.Sorted(maps.Keys(l.open))
	for _, id := range ids {
		b := l.newBin(l.open[id]...)
		for disk, d := range l.disks {
			if d.Broker != id {
				continue
			}
			byBroker[disk] = b
			if !d.Open {
				b.traffic.load += l.loads[disk].Traffic
			}
		}
		brokers = append(brokers, b)
	}
	even = (&search{Layout: l, peers: brokers, binOf: byBroker, candidates: all, amongBrokers: true}).run(goal)

	held := map[int32][]*replica{}
	for _, r := range all {
		held[l.disks[r.disk].Broker] = append(held[l.disks[r.disk].Broker], r)
	}
	for _, id := range ids {
		s := search{Layout: l, binOf: make([]*bin, len(l.disks)), candidates: held[id]}
		for _, disk := range l.open[id] {
			s.binOf[disk] = l.newBin(disk)
			s.peers = append(s.peers, s.binOf[disk])
		}
		even = s.run(goal) && even
	}
	l.updatePlan()
	if !goal.Traffic {
		l.plan.balanceLeaders()
	}
	return even
}

func (l *Layout) newBin(disks ...int) *bin {
	b := &bin{disks: disks}
	for _, disk := range disks {
		b.capacity += max(l.disks[disk].Capacity, 1)
		b.bytes.load += l.loads[disk].Bytes
		b.traffic.load += l.loads[disk].Traffic
	}
	return b
}

// search evens out one set of peers: the brokers, or the disks of one broker.
type search struct {
	*Layout
	peers        []*bin
	binOf        []*bin // by disk; nil for those that take no part
	candidates   []*replica
	amongBrokers bool
	overhead     float64 // What a move costs besides its bytes. Without it, a thousand small moves would be preferred to one.
}

// run reports whether all peers end up within the tolerance.
func (s *search) run(goal Goal) (even bool) {
	setShares(s.peers, goal)
	s.overhead = 1
	for _, r := range s.candidates {
		s.overhead += float64(s.bytes(r)) / float64(len(s.candidates))
	}
	for s.changeLeaders() || s.moveReplicas() || s.takeBack() {
	}
	return !slices.ContainsFunc(s.peers, func(b *bin) bool { return b.penalty(Load{}) > gainMin })
}

// changeLeaders passes leaderships to less busy brokers, and reports whether it passed any.
func (s *search) changeLeaders() bool {
	return s.amongBrokers && greedily(s.candidates, func(r *replica) (float64, func()) {
		from, to, load := s.handover(r)
		if from == nil || !from.traffic.above(&to.traffic) || from.gain(to, load) < gainMin {
			return 0, nil
		}
		return from.gain(to, load), func() {
			from.pass(to, load)
			s.lead(r)
		}
	})
}

// handover returns the load that would pass between two bins if r became the leader. from is nil if it cannot.
func (s *search) handover(r *replica) (from, to *bin, load Load) {
	from, to = s.binOf[s.replicas[r.partition][s.leaders[r.partition]].disk], s.binOf[r.disk]
	if to == nil || to == from {
		return nil, nil, Load{}
	}
	return from, to, Load{Traffic: s.leaderTraffic(r.partition)}
}

// moveReplicas makes the moves that gain most for their cost, and reports whether there were any.
func (s *search) moveReplicas() bool {
	return greedily(s.candidates, func(r *replica) (float64, func()) {
		if !s.disks[r.disk].Open {
			return 0, nil
		}
		from, load := s.binOf[r.disk], s.load(r)
		best, most := -1, gainMin
		for _, to := range s.peers {
			if !from.above(to) {
				continue
			}
			if gain := from.gain(to, load); gain > most {
				if disk := s.diskIn(to, r); disk >= 0 && s.allowed(r, disk) {
					best, most = disk, gain
				}
			}
		}
		if best < 0 {
			return 0, nil
		}
		return most / s.cost(r), func() { s.move(r, best) }
	})
}

// cost estimates the bytes that moving r adds to the plan.
func (s *search) cost(r *replica) float64 {
	if r.disk != r.home { // It is copied anyway.
		return s.overhead
	}
	cost, b := s.overhead+float64(s.bytes(r)), s.binOf[r.disk]
	if len(b.disks) > 1 && float64(s.loads[r.disk].Bytes)*float64(b.capacity) < float64(b.bytes.load)*float64(s.disks[r.disk].Capacity) {
		return 2 * cost // It leaves one of its broker's emptier disks, which another move may have to make up for.
	}
	return cost
}

// diskIn returns the disk of a bin that r would go to, or -1 if none has room.
func (s *search) diskIn(b *bin, r *replica) int {
	best := -1
	for _, disk := range b.disks {
		switch {
		case disk == r.home:
			return disk
		case s.fits(r, disk) && (best < 0 || s.disks[disk].Room > s.disks[best].Room):
			best = disk
		}
	}
	return best
}

// allowed reports whether the other replicas of its partition let r go to a disk. A broker that gives up one replica does not
// get another of the same partition, since that would be no move at all.
func (s *search) allowed(r *replica, disk int) bool {
	from, to := s.disks[r.disk].Broker, s.disks[disk].Broker
	if from == to {
		return true
	}
	var buffer [8]int32
	staying := buffer[:0]
	for _, other := range s.replicas[r.partition] {
		if other.index == r.index {
			continue
		}
		if s.disks[other.disk].Broker == to || s.disks[other.home].Broker == to {
			return false
		}
		staying = append(staying, s.disks[other.disk].Broker)
	}
	return s.plan.rackMates(staying, to) <= s.plan.rackMates(staying, from)
}

func (s *search) move(r *replica, disk int) {
	s.binOf[r.disk].pass(s.binOf[disk], s.load(r))
	s.put(r, disk)
}

// takeBack undoes the moves and changes of leader without which the balance is no worse, and reports whether there were any.
func (s *search) takeBack() bool {
	moves := greedily(s.candidates, func(r *replica) (float64, func()) {
		from, home := s.binOf[r.disk], s.binOf[r.home]
		if home == nil || home == from || from.gain(home, s.load(r)) < 0 || !s.allowed(r, r.home) {
			return 0, nil
		}
		return float64(s.bytes(r)), func() { s.move(r, r.home) }
	})
	return moves || s.amongBrokers && greedily(s.candidates, func(r *replica) (float64, func()) {
		from, to, load := s.handover(r)
		if r.index != 0 || from == nil || from.gain(to, load) < 0 {
			return 0, nil
		}
		return 0, func() {
			from.pass(to, load)
			s.lead(r)
		}
	})
}

// greedily takes at most one step for each replica, the worthiest first, and reports whether it took any. offer returns the
// best step for a replica and its worth, or no step. Each step changes the worth of the others, mostly for the worse, so an
// offer is renewed when its turn comes. It keeps that turn unless it has lost much, which bounds the work for large clusters.
func greedily(replicas []*replica, offer func(*replica) (worth float64, step func())) (took bool) {
	var queue offers
	for _, r := range replicas {
		if worth, step := offer(r); step != nil {
			queue = append(queue, offered{r, worth})
		}
	}
	heap.Init(&queue)
	for len(queue) > 0 {
		worth, step := offer(queue[0].replica)
		if step != nil && worth < 0.8*queue[0].worth {
			queue[0].worth = worth
			heap.Fix(&queue, 0)
			continue
		}
		heap.Pop(&queue)
		if step != nil {
			step()
			took = true
		}
	}
	return took
}

type offered struct {
	replica *replica
	worth   float64
}

// offers is a heap with the worthiest on top.
type offers []offered

func (o offers) Len() int           { return len(o) }
func (o offers) Less(i, j int) bool { return o[i].worth > o[j].worth }
func (o offers) Swap(i, j int)      { o[i], o[j] = o[j], o[i] }
func (o *offers) Push(x any)        { *o = append(*o, x.(offered)) }

func (o *offers) Pop() any {
	last := (*o)[len(*o)-1]
	*o = (*o)[:len(*o)-1]
	return last
}
