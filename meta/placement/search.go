package placement

import (
	"container/heap"
	"slices"
)

// gainMin is the least gain for which anything moves. It is far above the rounding errors, so the search ends.
const gainMin = 1e-6

// exactOffersMax is the number of offers above which greedily orders them only roughly. Each step is then a small part of the whole,
// and renewing the offers would take most of the time.
const exactOffersMax = 5000

// BalanceLoad evens out the load of the brokers, and then that of each broker's disks. No partition ends up in fewer racks. It
// reports whether all loads are within the tolerance, which large partitions, racks and a lack of room can prevent.
//
// The fewest bytes that achieve a balance cannot be found in reasonable time. BalanceLoad changes leaders first, which copies
// nothing, then takes the moves that gain most for each byte, stops at the tolerance, and takes back what has become needless.
func (p *Plan) BalanceLoad(goal Goal) (even bool) {
	all := p.all()
	brokers := search{Plan: p, bins: make([]*bin, len(p.disks)), candidates: all, amongBrokers: true}
	for _, b := range p.open {
		peer := newBin(b.open...)
		for _, d := range p.disks {
			if d.broker != b {
				continue
			}
			brokers.bins[d.index] = peer
			// A closed disk adds no bytes or capacity to its broker's bin, but the broker bears its traffic.
			if !d.Open {
				peer.traffic.load += d.load.Traffic
			}
		}
		brokers.peers = append(brokers.peers, peer)
	}
	even = brokers.run(goal)

	held := make([][]*replica, len(p.brokers))
	for _, r := range all {
		held[r.brokerIndex()] = append(held[r.brokerIndex()], r)
	}
	for _, b := range p.open {
		s := search{Plan: p, bins: make([]*bin, len(p.disks)), candidates: held[b.index]}
		for _, d := range b.open {
			s.bins[d.index] = newBin(d)
			s.peers = append(s.peers, s.bins[d.index])
		}
		disksEven := s.run(goal)
		even = even && disksEven
	}

	// Traffic has not chosen the leaders, so their numbers are evened out.
	if !goal.Traffic {
		p.balanceLeaders()
	}
	return even
}

func newBin(disks ...*disk) *bin {
	b := &bin{disks: disks}
	for _, d := range disks {
		b.capacity += max(d.Capacity, 1)
		b.bytes.load += d.load.Bytes
		b.traffic.load += d.load.Traffic
	}
	return b
}

// search evens out one set of peers: the brokers, or the disks of one broker.
type search struct {
	*Plan
	peers        []*bin
	bins         []*bin // by disk
	candidates   []*replica
	amongBrokers bool
	overhead     float64 // What a move costs besides its bytes. Without it, a thousand small moves would be preferred to one.
}

// run changes leaders and moves replicas in the plan until no step helps. It reports whether all peers end up within the tolerance.
func (s *search) run(goal Goal) (even bool) {
	setShares(s.peers, goal)
	s.overhead = 1
	for _, r := range s.candidates {
		s.overhead += float64(r.bytes()) / float64(len(s.candidates))
	}

	// After any progress, the search begins again with changes of leader, which copy nothing.
	for progress := true; progress; {
		progress = s.changeLeaders()
		if !progress {
			progress = s.moveReplicas()
		}
		if !progress {
			progress = s.takeBack()
		}
	}

	return !slices.ContainsFunc(s.peers, func(b *bin) bool { return b.penalty(Load{}) > gainMin })
}

// changeLeaders passes leaderships to less busy brokers, and reports whether it passed any.
func (s *search) changeLeaders() bool {
	if !s.amongBrokers {
		return false
	}
	return greedily(s.candidates, func(r *replica) (float64, func()) {
		from, to, load := s.handover(r)
		if from == nil || !from.traffic.above(&to.traffic) || from.gain(to, load) < gainMin {
			return 0, nil
		}
		return from.gain(to, load), func() {
			from.pass(to, load)
			r.lead()
		}
	})
}

// handover returns the load that would pass between two bins if r became the leader. from is nil if it cannot.
func (s *search) handover(r *replica) (from, to *bin, load Load) {
	from, to = s.binOf(r.partition.leader.disk), s.binOf(r.disk)
	if to == nil || to == from {
		return nil, nil, Load{}
	}
	return from, to, Load{Traffic: r.partition.leaderTraffic()}
}

// moveReplicas makes the moves that gain most for their cost, and reports whether there were any. The gain is the fall in the
// penalties that both bins have for being off their shares.
func (s *search) moveReplicas() bool {
	return greedily(s.candidates, func(r *replica) (float64, func()) {
		if !r.disk.Open {
			return 0, nil
		}

		from := s.binOf(r.disk)
		load := r.load()
		relief := from.relief(load.negated())

		var best *disk
		bestGain := gainMin
		for _, to := range s.peers {
			if !from.above(to) {
				continue
			}
			if gain := relief + to.relief(load); gain > bestGain {
				d := r.diskAmong(to.disks)
				if s.fits(r, d) && s.allowed(r, d) {
					best, bestGain = d, gain
				}
			}
		}

		if best == nil {
			return 0, nil
		}
		return bestGain / s.cost(r), func() { s.move(r, best) }
	})
}

// cost estimates the bytes that moving r adds to the plan.
func (s *search) cost(r *replica) float64 {
	if r.disk != r.home { // It is copied anyway.
		return s.overhead
	}

	cost := s.overhead + float64(r.bytes())
	b := s.binOf(r.disk)
	emptierThanBin := float64(r.disk.load.Bytes)*float64(b.capacity) < float64(b.bytes.load)*float64(r.disk.Capacity)
	if len(b.disks) > 1 && emptierThanBin {
		return 2 * cost // It leaves one of its broker's emptier disks, which another move may have to make up for.
	}
	return cost
}

// allowed reports whether the other replicas of its partition let r go to a disk. A broker that gives up one replica does not
// get another of the same partition, since that would be no move at all.
func (s *search) allowed(r *replica, d *disk) bool {
	from, to := r.disk.broker, d.broker
	if from == to {
		return true
	}
	for _, other := range r.partition.replicas {
		if other != r && (other.disk.broker == to || other.home.broker == to) {
			return false
		}
	}
	return r.rackMates(to) <= r.rackMates(from)
}

func (s *search) move(r *replica, d *disk) {
	s.binOf(r.disk).pass(s.binOf(d), r.load())
	r.put(d)
}

// binOf returns nil for a disk that takes no part.
func (s *search) binOf(d *disk) *bin {
	if d.index == UnknownDisk {
		return nil
	}
	return s.bins[d.index]
}

// takeBack undoes the moves and changes of leader without which the balance is no worse, and reports whether there were any.
func (s *search) takeBack() bool {
	undidMoves := greedily(s.candidates, func(r *replica) (float64, func()) {
		from, home := s.binOf(r.disk), s.binOf(r.home)
		if home == nil || home == from || from.gain(home, r.load()) < 0 || !s.allowed(r, r.home) {
			return 0, nil
		}
		return float64(r.bytes()), func() { s.move(r, r.home) }
	})
	if undidMoves || !s.amongBrokers {
		return undidMoves
	}

	return greedily(s.candidates, func(r *replica) (float64, func()) {
		from, to, load := s.handover(r)
		originalLeader := r.partition.replicas[0]
		if r != originalLeader || from == nil || from.gain(to, load) < 0 {
			return 0, nil
		}
		return 0, func() {
			from.pass(to, load)
			r.lead()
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
			queue = append(queue, offered{replica: r, worth: worth})
		}
	}
	heap.Init(&queue)

	kept := 0.8 // An offer keeps its turn while it has this fraction of its former worth.
	if len(queue) > exactOffersMax {
		kept = 0.01
	}

	for len(queue) > 0 {
		worth, step := offer(queue[0].replica)
		if step != nil && worth < kept*queue[0].worth {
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
