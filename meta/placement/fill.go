package placement

import "slices"

// Fill spreads each partition over the racks, and gives some brokers their share of the replicas, as far as those fit. Unlike
// Balance, it leaves the other brokers as uneven as they are, and changes the preferred leaders only of partitions that move.
func (p *Plan) Fill(ids []int32) {
	if len(p.open) == 0 {
		return
	}

	isNew := func(b *broker) bool { return slices.Contains(ids, b.id) }
	receivers := slices.DeleteFunc(slices.Clone(p.open), func(b *broker) bool { return !isNew(b) })
	p.balanceReplicas(p.smallFirst(), receivers)

	// A replica that arrives on a new broker becomes the preferred leader where that evens out the leaders.
	leads := make([]int, len(p.brokers))
	for _, part := range p.partitions {
		leads[part.leader.brokerIndex()]++
	}
	for _, r := range p.all() {
		from, to := r.partition.leader.brokerIndex(), r.brokerIndex()
		arrives := r.disk.broker != r.home.broker
		if arrives && isNew(r.disk.broker) && leads[from]-leads[to] >= 2 {
			leads[from]--
			leads[to]++
			r.lead()
		}
	}
}

// ShareFits reports whether the open disks of a broker have room for all that Fill would give it.
func (p *Plan) ShareFits(id int32) bool {
	at := slices.IndexFunc(p.open, func(b *broker) bool { return b.id == id })
	if at < 0 {
		return false
	}

	short := p.shortageOf(func() { p.balanceReplicas(p.smallFirst(), p.open[at:at+1]) })
	own := func(disk int) bool { return p.disks[disk].Broker == id }
	return !slices.ContainsFunc(short.Space, func(s SpaceShortage) bool { return slices.ContainsFunc(s.Disks, own) })
}
