package reconcile

import (
	"maps"
	"slices"
)

// Owned is a set of partitions, each with the epoch at which it was assigned to its member.
type Owned[K comparable] map[K]map[int32]int32

// Has reports whether the set contains the partition, and returns its epoch.
func (o Owned[K]) Has(key K, partition int32) (epoch int32, ok bool) {
	epoch, ok = o[key][partition]
	return epoch, ok
}

// Put adds a partition.
func (o Owned[K]) Put(key K, partition, epoch int32) {
	if o[key] == nil {
		o[key] = map[int32]int32{}
	}
	o[key][partition] = epoch
}

// All calls f for every partition, in no order.
func (o Owned[K]) All(f func(key K, partition, epoch int32)) {
	for key, partitions := range o {
		for p, epoch := range partitions {
			f(key, p, epoch)
		}
	}
}

// Equal reports whether both sets hold the same partitions with the same epochs.
func (o Owned[K]) Equal(other Owned[K]) bool {
	return maps.EqualFunc(o, other, func(a, b map[int32]int32) bool { return maps.Equal(a, b) })
}

// Same reports whether both hold the same partitions, whatever their epochs.
func (o Owned[K]) Same(other Owned[K]) bool {
	return maps.EqualFunc(o, other, func(a, b map[int32]int32) bool {
		return maps.EqualFunc(a, b, func(int32, int32) bool { return true })
	})
}

// Lists returns the partitions in ascending order, without their epochs.
func (o Owned[K]) Lists() map[K][]int32 {
	lists := make(map[K][]int32, len(o))
	for key, partitions := range o {
		lists[key] = slices.Sorted(maps.Keys(partitions))
	}
	return lists
}

// Reported holds the partitions that a member reports as owned in a request. It is nil if the request does not report them.
type Reported[K comparable] map[K][]int32

// MayHold reports whether the member may still hold any of the partitions.
func (r Reported[K]) MayHold(o Owned[K]) bool {
	for key, partitions := range r {
		for _, p := range partitions {
			if _, ok := o.Has(key, p); ok {
				return true
			}
		}
	}
	return r == nil
}

// within reports whether the member is known to hold only partitions in o.
func (r Reported[K]) within(o Owned[K]) bool {
	for key, partitions := range r {
		if _, ok := o[key]; !ok {
			return false
		}
		for _, p := range partitions {
			if _, ok := o.Has(key, p); !ok {
				return false
			}
		}
	}
	return r != nil
}

// Bytes estimates the memory of the set, given that of one of its keys.
func (o Owned[K]) Bytes(keyBytes int) int {
	n := MapBytes(len(o), keyBytes+8)
	for _, partitions := range o {
		n += MapBytes(len(partitions), 8)
	}
	return n
}

// Count returns the number of partitions.
func (o Owned[K]) Count() (n int) {
	for _, partitions := range o {
		n += len(partitions)
	}
	return n
}
