package bench

import (
	"reflect"
	"testing"
)

func TestEachProducerReachesAllPartitions(t *testing.T) {
	spread := &topic{partitions: 3, leaders: []string{"a", "b", "a"}}
	one := []assignment{{partitions: []int32{0, 2}}, {partitions: []int32{1}}}
	if got := spread.sharedAssignments(2); !reflect.DeepEqual(got, append(one, one...)) {
		t.Errorf("two producers got %+v, want %+v for each", got, one)
	}
}

func TestSequenceNamesItsRequest(t *testing.T) {
	const batch = 16
	p := newProducer(&topic{partitions: 9}, assignment{partitions: []int32{1, 4, 7}}, nil, Settings{PerRequest: 2, Batch: batch})
	sequences := map[int32]int32{}
	for n := range int64(10) {
		for _, partition := range p.request(n).partitions {
			if got := p.requestOf(partition, sequences[partition]); got != n {
				t.Errorf("sequence %d of partition %d is of request %d, want %d", sequences[partition], partition, got, n)
			}
			sequences[partition] += batch
		}
	}
}
