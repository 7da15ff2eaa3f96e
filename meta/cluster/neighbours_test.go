package cluster

import (
	"slices"
	"testing"
)

func TestEveryBrokerIsANeighbourEquallyOften(t *testing.T) {
	for _, size := range []int32{1, 3, 6, 60} {
		image := &Image{brokers: []*Broker{{NodeID: 0, Fenced: true}}}
		for id := range size {
			image.brokers = append(image.brokers, &Broker{NodeID: id + 1})
		}
		want, asked := min(int(size)-1, neighboursMax), map[int32]int{}
		for _, b := range image.brokers[1:] {
			ids := image.Neighbours(b.NodeID)
			if len(ids) != want || slices.Contains(ids, b.NodeID) || slices.Contains(ids, 0) {
				t.Errorf("of %d brokers, %d has the neighbours %v", size, b.NodeID, ids)
			}
			for _, id := range ids {
				asked[id]++
			}
		}
		for id, times := range asked {
			if times != want {
				t.Errorf("of %d brokers, %d is asked by %d", size, id, times)
			}
		}
	}
}
