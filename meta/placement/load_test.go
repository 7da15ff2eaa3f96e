package placement

import (
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
)

const gib = 1 << 30

// site is a cluster with disks.
type site struct {
	brokers    []Broker
	partitions []Partition
	disks      []Disk
	budgets    Budgets
}

func (s site) plan() *Plan { return New(Cluster{s.brokers, s.disks, s.partitions, s.budgets}) }

// add puts a partition on disks.
func (s *site) add(bytes, written, fetched int64, disks ...int) {
	part := Partition{Topic: "a", Bytes: bytes, Disks: disks, Traffic: Traffic{written, fetched}}
	for _, disk := range disks {
		part.Replicas = append(part.Replicas, s.disks[disk].Broker)
		s.disks[disk].Room -= bytes
	}
	part.ISR = part.Replicas
	s.partitions = append(s.partitions, part)
}

// newSite has a broker for each list of capacities.
func newSite(capacities ...[]int64) (s site) {
	for id, list := range capacities {
		s.brokers = append(s.brokers, Broker{ID: int32(id)})
		for _, capacity := range list {
			s.disks = append(s.disks, Disk{Broker: int32(id), Open: true, Capacity: capacity, Room: capacity})
		}
	}
	return s
}

// after returns the site once the plan has been carried out.
func (s site) after(l *Plan) site {
	next := site{brokers: s.brokers, disks: slices.Clone(s.disks)}
	for i := range next.disks {
		next.disks[i].Room = next.disks[i].Capacity
	}
	for i, part := range s.partitions {
		var disks []int
		for _, id := range l.Replicas(i) {
			disks = append(disks, l.Disk(i, id))
		}
		next.add(part.Bytes, part.Traffic.Written, part.Traffic.Fetched, disks...)
	}
	return next
}

// arrivals returns the bytes that each disk is sent on the way to next, and their sum.
func (s site) arrivals(next site) (byDisk []int64, total int64) {
	byDisk = make([]int64, len(s.disks))
	for i, u := range next.partitions {
		for _, disk := range u.Disks {
			if !slices.Contains(s.partitions[i].Disks, disk) {
				byDisk[disk] += s.partitions[i].Bytes
				total += s.partitions[i].Bytes
			}
		}
	}
	return byDisk, total
}

func (s site) racks(i int) int {
	set := map[string]bool{}
	for _, id := range s.partitions[i].Replicas {
		set[s.brokers[id].Rack] = true
	}
	return len(set)
}

// randomSite has racks, unequal and cordoned disks, some of them overfull, and partitions of very different size and traffic.
func randomSite(r *rand.Rand) site {
	capacities := make([][]int64, 1+r.IntN(6))
	for id := range capacities {
		for range 1 + r.IntN(3) {
			capacities[id] = append(capacities[id], r.Int64N(40*gib))
		}
	}
	s := newSite(capacities...)
	own := make([][]int, len(s.brokers))
	for i, d := range s.disks {
		s.disks[i].Open, own[d.Broker] = r.IntN(8) > 0, append(own[d.Broker], i)
		s.brokers[d.Broker].Rack = fmt.Sprint(r.IntN(3))
	}
	used := 1 + r.IntN(len(s.brokers))
	for range r.IntN(60) {
		var disks []int
		for _, id := range r.Perm(used)[:1+r.IntN(min(used, 3))] {
			disks = append(disks, own[id][r.IntN(len(own[id]))])
		}
		s.add(r.Int64N(4*gib)>>r.IntN(8), r.Int64N(1<<24)>>r.IntN(12), r.Int64N(1<<24)>>r.IntN(12), disks...)
	}
	return s
}

// sites runs check for many seeds. must fails the test with the seed.
func sites(t *testing.T, check func(r *rand.Rand, must func(ok bool, what string, details ...any))) {
	for seed := range uint64(500) {
		check(rand.New(rand.NewPCG(seed, 1)), func(ok bool, what string, details ...any) {
			t.Helper()
			if !ok {
				t.Fatalf("seed %d: want %s %v", seed, what, details)
			}
		})
	}
}

func (s site) checkLimits(next site, must func(bool, string, ...any)) {
	arrived, _ := s.arrivals(next)
	for i, d := range s.disks {
		must(arrived[i] == 0 || d.Open && arrived[i] <= d.Room, "arrivals only on open disks, within their room", i)
	}
	for i, part := range next.partitions {
		distinct := slices.Compact(slices.Sorted(slices.Values(part.Replicas)))
		must(len(distinct) == len(s.partitions[i].Replicas), "as many distinct replicas as before", i)
	}
}

func TestV21BalanceByLoadKeepsItsLimitsAndSettles(t *testing.T) {
	sites(t, func(r *rand.Rand, must func(bool, string, ...any)) {
		s, kind := randomSite(r), r.IntN(3)
		goal := Goal{Bytes: kind != 0, Traffic: kind != 1, Tolerance: 0.1}
		l, twin := s.plan(), s.plan()
		even := l.BalanceLoad(goal)
		twin.BalanceLoad(goal)
		next := s.after(l)
		must(reflect.DeepEqual(next, s.after(twin)), "the same plan each time")
		s.checkLimits(next, must)
		for i, u := range s.partitions {
			must(next.racks(i) >= s.racks(i), "no fewer racks", i)
			for _, disk := range u.Disks {
				must(s.disks[disk].Open || slices.Contains(next.partitions[i].Disks, disk), "replicas to stay on closed disks", i)
			}
		}
		if again := next.plan(); even {
			must(again.BalanceLoad(goal), "a balance to be seen as one")
			_, copied := next.arrivals(next.after(again))
			must(copied == 0, "an empty second plan")
		}
	})
}

// With partitions that are small against the tolerance, the balance is reached, and the least that must be copied is known:
// what lies above the tolerance, or what is missing below it.
func TestV21BalanceByBytesCopiesLittleMoreThanItMust(t *testing.T) {
	sites(t, func(r *rand.Rand, must func(bool, string, ...any)) {
		n, amongDisks := 2+r.IntN(5), r.IntN(2) == 0
		var capacities []int64
		var capacity, bytes float64
		for range n {
			capacities = append(capacities, (1000+r.Int64N(1000))*gib)
			capacity += float64(capacities[len(capacities)-1])
		}
		s := newSite(slices.Collect(slices.Chunk(capacities, 1))...)
		if amongDisks {
			s = newSite(capacities)
		}
		for used := 1 + r.IntN(n); len(s.partitions) < 60*n; bytes += float64(s.partitions[len(s.partitions)-1].Bytes) {
			s.add(r.Int64N(gib), 0, 0, min(r.IntN(used), r.IntN(used)))
		}
		l, goal := s.plan(), Goal{Bytes: true, Tolerance: 0.1}
		before := l.Loads()
		must(l.BalanceLoad(goal), "a balance")
		var surplus, deficit float64
		for i, load := range l.Loads() {
			share := bytes * float64(capacities[i]) / capacity
			must(math.Abs(float64(load.Bytes)-share) <= 0.101*share, "loads within the tolerance", i)
			surplus += max(0, float64(before[i].Bytes)-1.1*share)
			deficit += max(0, 0.9*share-float64(before[i].Bytes))
		}
		next := s.after(l)
		_, copied := s.arrivals(next)
		must(float64(copied) <= max(surplus, deficit)+float64(n)*gib/2, "few bytes copied", copied, surplus, deficit)
		again := next.plan()
		again.BalanceLoad(goal)
		_, copied = next.arrivals(next.after(again))
		must(copied == 0, "an empty second plan")
	})
}

func TestV22BalanceByTraffic(t *testing.T) {
	const hot = 10 << 20
	f := func(what string, s site, goal Goal, wantEven bool, wantCopied int64) {
		t.Helper()
		l := s.plan()
		goal.Tolerance = 0.1
		even := l.BalanceLoad(goal)
		if _, copied := s.arrivals(s.after(l)); even != wantEven || copied != wantCopied {
			t.Errorf("%s: even %v with %d bytes copied, want %v with %d; loads %v", what, even, copied, wantEven, wantCopied, l.Loads())
		}
	}
	disk := []int64{1000 * gib}
	s := newSite(disk, disk)
	for range 4 {
		s.add(gib, hot, 5*hot, 0, 1)
	}
	f("other leaders are enough", s, Goal{Traffic: true}, true, 0)

	for what, s := range map[string]site{"brokers": newSite(disk, disk), "disks": newSite(slices.Repeat(disk, 2))} {
		s.add(100*gib, hot, 0, 0)
		s.add(gib, hot, 0, 0)
		s.add(gib, 0, 0, 0)
		f("the smaller of two busy partitions moves between "+what, s, Goal{Traffic: true}, true, gib)
	}

	s = newSite(disk, disk)
	s.add(gib, hot, 0, 0)
	f("one partition cannot be divided", s, Goal{Traffic: true}, false, 0)

	s = newSite(disk, disk)
	s.add(gib, 1000, 0, 0)
	s.add(gib, 1000, 0, 0)
	f("a trickle moves nothing", s, Goal{Traffic: true}, true, 0)

	s = newSite(disk, disk)
	for _, written := range []int64{hot, hot, 0, 0} {
		s.add(gib, written, 0, 0)
	}
	f("bytes and traffic together", s, Goal{Bytes: true, Traffic: true}, true, 2*gib)
}

func TestV23DrainStaysOnTheBrokerWhereItCan(t *testing.T) {
	sites(t, func(r *rand.Rand, must func(bool, string, ...any)) {
		s := randomSite(r)
		disk := r.IntN(len(s.disks))
		s.disks[disk].Open, s.disks[disk].Failed = false, r.IntN(5) == 0
		l, broker := s.plan(), s.disks[disk].Broker
		stuck, _ := l.Drain(disk)
		next := s.after(l)
		s.checkLimits(next, must)
		for i, u := range s.partitions {
			for index, was := range u.Disks {
				now := next.partitions[i].Disks[index]
				must((now != was) == (was == disk && !slices.Contains(stuck, i)), "that disk's replicas to move, and no others", i)
				if was != disk {
					continue
				}
				local := now != was && s.disks[now].Broker == broker
				must(!local || !s.disks[disk].Failed, "no copy from a failed disk", i)
				for _, d := range l.disks {
					if !d.Open || d.room() < max(s.partitions[i].Bytes, 1) {
						continue
					}
					must(d.Broker != broker || local || s.disks[disk].Failed, "room on the broker to be used first", i)
					if staying := without(s.partitions[i].Replicas, broker); d.Broker != broker && !slices.Contains(staying, d.Broker) {
						must(now != was, "room on other brokers to be used", i)
						moved := l.partitions[i].replicas[index]
						must(local || moved.rackMates(moved.disk.broker) <= moved.rackMates(d.broker), "the best rack", i)
					}
				}
			}
		}
	})
}
