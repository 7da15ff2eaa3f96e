package cluster

import (
	"cmp"
	"slices"
)

// neighboursMax is enough for a majority to outvote two odd ones, and covers all peers in a cluster of six.
const neighboursMax = 5

// Neighbours returns a sample of the other unfenced brokers, sorted by id, for questions that any few can answer. If every broker
// asked all others, the traffic would grow with the square of their number.
//
// They follow the broker on a ring. So each is asked by as many as it asks, and a broker that comes or goes changes few samples.
func (i *Image) Neighbours(nodeID int32) (ids []int32) {
	for _, b := range i.brokers {
		if !b.Fenced && b.NodeID != nodeID {
			ids = append(ids, b.NodeID)
		}
	}

	// Fibonacci hashing scatters consecutive ids, which often share a rack.
	distance := func(id int32) uint32 { return uint32(id-nodeID) * 0x9e3779b9 }
	slices.SortFunc(ids, func(a, b int32) int { return cmp.Compare(distance(a), distance(b)) })

	ids = ids[:min(len(ids), neighboursMax)]
	slices.Sort(ids)
	return ids
}
