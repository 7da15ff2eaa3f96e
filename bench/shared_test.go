package bench

import (
	"reflect"
	"testing"
)

func TestEachProducerReachesAllPartitions(t *testing.T) {
	spread := &topic{partitions: 3, leaders: []string{"a", "b", "a"}}
	one := []lane{{partitions: []int32{0, 2}}, {partitions: []int32{1}}}
	if got := spread.sharedLanes(2); !reflect.DeepEqual(got, append(one, one...)) {
		t.Errorf("%+v", got)
	}
}
