package placement

import (
	"cmp"
	"slices"
)

// vacancy is a replica that must get a place.
type vacancy struct {
	*replica
	racksWanted int // A lack of room must not leave the partition in fewer racks.
	choices     int // the number of brokers that it may go to
}

// Evacuate closes brokers and moves every replica off them. A partition for which no other broker is left loses that replica. Fixed
// partitions stay. Replicas are placed even where they do not fit, so the plan is usable only if the Shortage is empty.
func (p *Plan) Evacuate(ids ...int32) Shortage {
	for _, b := range p.open {
		if slices.Contains(ids, b.id) {
			for _, d := range b.open {
				d.Open = false
			}
			b.open = nil
		}
	}
	p.open = slices.DeleteFunc(p.open, (*broker).closed)

	var vacancies []vacancy
	for i := range p.partitions {
		part := &p.partitions[i]
		if part.Fixed {
			continue
		}

		racks := p.rackCount(part)
		spare := p.spareBrokers(part)
		for _, r := range slices.Clone(part.replicas) {
			switch {
			case !slices.Contains(ids, r.disk.broker.id):
			case spare == 0:
				part.drop(r)
			default:
				spare--
				r.put(p.nowhere)
				vacancies = append(vacancies, vacancy{replica: r, racksWanted: racks})
			}
		}
	}
	return p.fill(vacancies)
}

// Replace moves single replicas, which failed selects by partition and broker, to other brokers. One stays if no other broker is left
// for it, or none that keeps its partition in as many known racks. Fixed partitions stay. The plan is usable only if the Shortage is
// empty.
func (p *Plan) Replace(failed func(i int, broker int32) bool) Shortage {
	var vacancies []vacancy
	for i := range p.partitions {
		part := &p.partitions[i]
		if part.Fixed {
			continue
		}

		spare := p.spareBrokers(part)
		for _, b := range p.open {
			if slices.Contains(part.Barred, b.id) && !part.on(b) {
				part.barred = append(part.barred, b)
				spare--
			}
		}

		var leaving []*replica
		var claimed []int // the racks that those need
		for _, r := range part.replicas {
			if !failed(i, r.disk.broker.id) || len(leaving) == spare {
				continue
			}
			if r.disk.broker.listed && r.rackMates(r.disk.broker) == 0 {
				rack, found := p.freeRack(r, claimed)
				if !found {
					continue
				}
				claimed = append(claimed, rack)
			}
			leaving = append(leaving, r)
		}

		racks := p.rackCount(part)
		for _, r := range leaving {
			part.barred = append(part.barred, r.disk.broker)
			r.put(p.nowhere)
			vacancies = append(vacancies, vacancy{replica: r, racksWanted: racks})
		}
	}
	return p.fill(vacancies)
}

// freeRack returns a rack that is not claimed, has none of the partition's other replicas, and has an open broker for r. It prefers r's
// own, which is of no use to the others.
func (p *Plan) freeRack(r *replica, claimed []int) (rack int, found bool) {
	for _, b := range p.open {
		free := b != r.disk.broker && r.rackMates(b) == 0 && !slices.Contains(claimed, b.rack) && !slices.Contains(r.partition.barred, b)
		if free && (!found || b.rack == r.disk.broker.rack) {
			rack, found = b.rack, true
		}
	}
	return rack, found
}

// Resize gives each partition i the number of replicas that factor returns, which must be at least 1, or as many as there are
// brokers for. It removes out-of-sync replicas first and the preferred leader last.
func (p *Plan) Resize(factor func(i int) int) Shortage {
	var vacancies []vacancy
	for i := range p.partitions {
		part := &p.partitions[i]
		wanted := factor(i)
		for len(part.replicas) > wanted {
			part.drop(slices.MinFunc(part.replicas, func(a, b *replica) int { return a.worth().compare(b.worth()) }))
		}

		added := min(wanted-len(part.replicas), p.spareBrokers(part))
		for range added {
			r := &replica{partition: part, home: p.nowhere, disk: p.nowhere}
			part.add(r)
			vacancies = append(vacancies, vacancy{replica: r, racksWanted: wanted})
		}
	}
	return p.fill(vacancies)
}

// rank orders choices by criteria of falling importance.
type rank [5]int64

func (r rank) compare(other rank) int { return slices.Compare(r[:], other[:]) }

// worth is lowest for the replica that a partition can spare best.
func (r *replica) worth() rank {
	b := r.disk.broker
	inSync := slices.Contains(r.partition.ISR, b.id)
	eligible := slices.Contains(r.partition.ELR, b.id)
	return rank{oneIf(inSync), oneIf(eligible), oneIf(r.leads()), -int64(r.rackMates(b)), -int64(b.replicas)}
}

// spareBrokers counts the open brokers that lack a partition.
func (p *Plan) spareBrokers(part *partition) int {
	spare := len(p.open)
	for _, r := range part.replicas {
		if !r.disk.broker.closed() {
			spare--
		}
	}
	return spare
}

// fill places the vacancies so that the brokers' counts are even. If they do not fit that way, it packs them by size instead. If
// that fails too, they stay where they do not fit, and it returns what is missing.
func (p *Plan) fill(vacancies []vacancy) Shortage {
	for i := range vacancies {
		v := &vacancies[i]
		for _, b := range p.open {
			if v.rackMates(b) == 0 {
				v.choices++
			}
		}
		v.choices = cmp.Or(v.choices, p.spareBrokers(v.partition))
	}

	// Replicas that have a choice must not take the room of those that have none.
	slices.SortStableFunc(vacancies, func(a, b vacancy) int { return a.choices - b.choices })
	if short := p.placeEach(vacancies, false /* byRoom */); short.Empty() {
		return short
	}

	for _, v := range vacancies {
		v.put(p.nowhere)
	}
	slices.SortStableFunc(vacancies, func(a, b vacancy) int { return cmp.Or(a.choices-b.choices, cmp.Compare(b.bytes(), a.bytes())) })
	return p.placeEach(vacancies, true /* byRoom */)
}

// placeEach puts each vacancy on its best disk, even if it does not fit there, and returns what is then missing.
func (p *Plan) placeEach(vacancies []vacancy, byRoom bool) Shortage {
	racksInTheWay := false
	for _, v := range vacancies {
		needsRack := !p.FewerRacks && p.rackCount(v.partition) < v.racksWanted
		to := p.destination(v.replica, p.open, needsRack, byRoom)
		if needsRack && !racksInTheWay && !p.fits(v.replica, to) {
			inAnyRack := p.destination(v.replica, p.open, false, byRoom)
			racksInTheWay = p.fits(v.replica, inAnyRack)
		}
		v.put(to)
	}

	short := p.shortage()
	short.Racks = racksInTheWay && !short.Empty()
	return short
}

// destination returns the best disk for a replica on those of the brokers that lack its partition, or nil if none does. The
// replica fits there if it fits anywhere, except that with needsRack an unused rack counts for more.
// With byRoom it prefers the disk with the most room, and otherwise the broker with the fewest replicas.
func (p *Plan) destination(r *replica, brokers []*broker, needsRack, byRoom bool) (best *disk) {
	var bestRank rank
	for _, b := range brokers {
		mates := r.rackMates(b)
		if b == r.disk.broker || (mates > 0 && r.partition.on(b)) || slices.Contains(r.partition.barred, b) {
			continue
		}

		d := r.diskAmong(b.open)
		fullness := int64(b.replicas)
		if byRoom && r.bytes() > 0 {
			fullness = -d.room()
		}
		ofTopic := int64(r.partition.topic.replicas[b.index])
		candidate := rank{oneIf(needsRack && mates > 0), oneIf(!p.fits(r, d)), int64(mates), fullness, ofTopic}
		if best == nil || candidate.compare(bestRank) < 0 {
			best, bestRank = d, candidate
		}
	}
	return best
}

// Drain moves every replica off a disk that is not open: to the broker's other disks, or to other brokers where those have no
// room. It returns the partitions for which no disk has room; they stay.
func (p *Plan) Drain(index int) (stuck []int, _ Shortage) {
	from := p.disks[index]
	onDisk := func(r *replica) bool { return r.disk == from }
	leaving := slices.DeleteFunc(p.all(), func(r *replica) bool { return !onDisk(r) })
	slices.SortStableFunc(leaving, func(a, b *replica) int { return cmp.Compare(b.bytes(), a.bytes()) }) // The large ones fit worst.
	for _, r := range leaving {
		r.put(p.refuge(r))
	}

	for i := range p.partitions {
		if slices.ContainsFunc(p.partitions[i].replicas, onDisk) {
			stuck = append(stuck, i)
		}
	}
	return stuck, p.shortage()
}

// refuge returns the best disk for a replica whose disk is being drained. If no other has room, it returns the replica's own.
func (p *Plan) refuge(r *replica) *disk {
	best := r.disk
	var bestRank rank
	for _, d := range p.disks {
		if !d.Open || !r.hasRoom(d) {
			continue
		}
		local := d.broker == r.disk.broker
		if local && r.disk.Failed { // A move within the broker would have to read the failed disk.
			continue
		}
		if !local && r.partition.on(d.broker) {
			continue
		}

		// Dividing by the arrivals spreads small and empty partitions too, which may yet grow.
		room := (d.room() - r.bytes()) / (d.arrivals + 1)
		candidate := rank{oneIf(!local), int64(r.rackMates(d.broker)), oneIf(!r.hasMemory(d.broker)), -room}
		if best == r.disk || candidate.compare(bestRank) < 0 {
			best, bestRank = d, candidate
		}
	}
	return best
}
