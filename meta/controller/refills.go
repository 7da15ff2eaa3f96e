package controller

import (
	"maps"
	"slices"

	"millrace/meta/cluster"
	"millrace/meta/placement"
)

// A refill gives a running broker its share back, after a full or failed disk has cost it replicas. It waits until the whole share
// fits. A disk that is too small for its share would otherwise be filled and emptied in turn, and one that another program has filled
// would get a few replicas and then no more. A copy that fails ends the refill, since a disk may seem sound for as long as it is idle.

// noteRefills makes a refill due for the brokers that lose a replica to a fault of their disks in a move.
func (r *review) noteRefills(m Move) {
	for _, broker := range except(m.From, m.Replicas) {
		s := r.standstills[replicaID{ShardID: m.ID, broker: broker}]
		if s != nil && s.diskFault && r.image.Live(broker) {
			r.refills[broker] = true
		}
	}
}

// dropRefills forgets the brokers that are gone, and those whose replicas an operator has begun to choose.
func (r *review) dropRefills() {
	maps.DeleteFunc(r.refills, func(id int32, _ bool) bool { return r.image.Broker(id) == nil || r.census.assigned[id] })
}

// refillWaits reports whether a refill is due for a broker whose disks cannot take it yet. A failed disk holds it up even beside a
// sound one, since the broker can begin no copy of a partition whose old log it cannot delete.
func (r *review) refillWaits(l *layout, broker int32) bool {
	if !r.refills[broker] {
		return false
	}
	failed := slices.ContainsFunc(l.survey[broker].Dirs, func(d Directory) bool { return d.Failed })
	return failed || !placement.New(l.Cluster).ShareFits(broker)
}

// refillRecords returns the refills in the form in which the cluster state keeps them for the next controller.
func (r *review) refillRecords() []cluster.Standstill {
	list := []cluster.Standstill{}
	for _, id := range slices.Sorted(maps.Keys(r.refills)) {
		list = append(list, cluster.Standstill{Broker: cluster.Session{NodeID: id}})
	}
	return list
}
