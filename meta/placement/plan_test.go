package placement

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
)

// world is a random cluster whose last brokers may be empty.
type world struct {
	*rand.Rand
	brokers    []Broker
	partitions []Partition
	factor     int
	must       func(ok bool, what string)
}

func worlds(t *testing.T, racks bool, check func(world, *Plan)) {
	for seed := range uint64(400) {
		w := world{Rand: rand.New(rand.NewPCG(seed, 0))}
		for id := range 1 + w.Int32N(7) {
			w.brokers = append(w.brokers, Broker{ID: id})
			if racks {
				w.brokers[id].Rack = fmt.Sprint(w.IntN(3))
			}
		}
		used := 1 + w.IntN(len(w.brokers))
		w.factor = 1 + w.IntN(min(used, 4))
		for range w.IntN(40) {
			part := Partition{Topic: fmt.Sprint(w.IntN(3)), Bytes: w.Int64N(1 << 30)}
			for _, id := range w.Perm(used)[:w.factor] {
				part.Replicas = append(part.Replicas, int32(id))
			}
			part.ISR = part.Replicas[w.IntN(w.factor):]
			w.partitions = append(w.partitions, part)
		}
		p := w.plan(w.partitions)
		w.must = func(ok bool, what string) {
			t.Helper()
			if !ok {
				t.Fatalf("seed %d: want %s\nbrokers %v\nbefore %v\nafter %v", seed, what, w.brokers, w.partitions, planned(p))
			}
		}
		check(w, p)
		for _, part := range planned(p) {
			w.must(len(slices.Compact(slices.Sorted(slices.Values(part.Replicas)))) == len(part.Replicas), "distinct replicas")
		}
	}
}

// plan gives each broker a disk with ample room.
func (w world) plan(partitions []Partition, closed ...int32) *Plan {
	c := Cluster{Brokers: w.brokers, Partitions: partitions}
	for _, b := range w.brokers {
		c.Disks = append(c.Disks, Disk{Broker: b.ID, Open: !slices.Contains(closed, b.ID), Room: 1 << 50})
	}
	return New(c)
}

func planned(p *Plan) (partitions []Partition) {
	for i, part := range p.partitions {
		partitions = append(partitions, Partition{Topic: part.Topic, Replicas: p.Replicas(i), Bytes: part.Bytes})
	}
	return partitions
}

func without(list []int32, id int32) []int32 {
	return slices.DeleteFunc(slices.Clone(list), func(other int32) bool { return other == id })
}

func added(before, after []int32) int {
	return len(slices.DeleteFunc(slices.Clone(after), func(id int32) bool { return slices.Contains(before, id) }))
}

func (w world) counts(partitions []Partition, first int) []int {
	counts := make([]int, len(w.brokers))
	for _, part := range partitions {
		for _, id := range part.Replicas[:first] {
			counts[id]++
		}
	}
	return counts
}

func TestBalanceIsEvenWithTheFewestCopies(t *testing.T) {
	worlds(t, false, func(w world, p *Plan) {
		p.Balance()
		for _, counts := range [][]int{w.counts(planned(p), w.factor), w.counts(planned(p), 1)} {
			w.must(slices.Max(counts)-slices.Min(counts) <= 1, "even replicas and leaders")
		}
		total, n := w.factor*len(w.partitions), len(w.brokers)
		var surplus, deficit, copies int
		for _, load := range w.counts(w.partitions, w.factor) {
			surplus, deficit = surplus+max(0, load-(total+n-1)/n), deficit+max(0, total/n-load)
		}
		for i, part := range w.partitions {
			copies += added(part.Replicas, p.Replicas(i))
		}
		w.must(copies == max(surplus, deficit), "the fewest copies")
	})
}

func TestBalanceUsesAllRacksAndSettles(t *testing.T) {
	worlds(t, true, func(w world, p *Plan) {
		p.Balance()
		racks := func(ids []int32) int {
			set := map[string]bool{}
			for _, id := range ids {
				set[w.brokers[id].Rack] = true
			}
			return len(set)
		}
		for _, part := range planned(p) {
			w.must(len(part.Replicas) == w.factor && racks(part.Replicas) == min(w.factor, len(NewRacks(w.brokers, nil).open)), "as many racks as possible")
		}
		again := w.plan(planned(p))
		again.Balance()
		w.must(reflect.DeepEqual(planned(again), planned(p)), "an empty second plan")
	})
}

func TestClosedBrokersGetNothing(t *testing.T) {
	worlds(t, true, func(w world, _ *Plan) {
		closed := w.Int32N(int32(len(w.brokers)))
		p := w.plan(w.partitions, closed)
		p.Balance()
		p.Resize(func(int) int { return w.factor + 1 })
		for i, part := range w.partitions {
			w.must(slices.Contains(part.Replicas, closed) == slices.Contains(p.Replicas(i), closed), "no change on a closed broker")
		}
	})
}

func TestEvacuateMovesOnlyThatBroker(t *testing.T) {
	worlds(t, true, func(w world, p *Plan) {
		p.Evacuate(0)
		for i, part := range w.partitions {
			after := p.Replicas(i)
			w.must(!slices.Contains(after, 0) && added(after, without(part.Replicas, 0)) == 0, "only broker 0 gone")
			w.must(len(after) == min(w.factor, len(w.brokers)-1), "the same factor where possible")
		}
	})
}

func TestResizeKeepsReplicasInSync(t *testing.T) {
	worlds(t, true, func(w world, p *Plan) {
		factor := 1 + w.IntN(len(w.brokers))
		p.Resize(func(int) int { return factor })
		for i, part := range w.partitions {
			w.must(len(p.Replicas(i)) == factor, "the factor")
			w.must(added(part.Replicas, p.Replicas(i)) == max(0, factor-w.factor), "no needless copy")
			w.must(factor-added(part.ISR, p.Replicas(i)) == min(factor, len(part.ISR)), "in-sync replicas kept")
			w.must(p.Replicas(i)[0] == part.Replicas[0] || part.ISR[0] != part.Replicas[0], "the leader kept")
		}

		p.Resize(func(int) int { return len(w.brokers) + 1 })
		for i := range w.partitions {
			w.must(len(p.Replicas(i)) == len(w.brokers), "no more replicas than brokers")
		}
	})
}

func TestTooFewRacksIsWhatBalanceRepairs(t *testing.T) {
	worlds(t, true, func(w world, _ *Plan) {
		closed := w.Int32N(int32(len(w.brokers)) + 1)
		racks, p := NewRacks(w.brokers, []int32{closed}), w.plan(w.partitions, closed)
		before := w.plan(w.partitions)
		p.Balance()
		for i, part := range w.partitions {
			gained := p.rackCount(&p.partitions[i]) > before.rackCount(&before.partitions[i])
			w.must(racks.TooFew(part.Replicas) == gained, "a report of exactly the partitions that gain a rack")
			w.must(!racks.TooFew(p.Replicas(i)), "no report afterwards")
		}
	})
}
