package placement

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"millrace/meta/cluster"
)

// rackSite has a broker with one disk in each of the racks, which commas separate.
func rackSite(racks string, capacity int64) site {
	names := strings.Split(racks, ",")
	s := newSite(slices.Repeat([][]int64{{capacity}}, len(names))...)
	for i, name := range names {
		s.brokers[i].Rack = name
	}
	return s
}

func want(t *testing.T, what string, got any, want string) {
	t.Helper()
	if fmt.Sprint(got) != want {
		t.Errorf("%s: got %v, want %s", what, got, want)
	}
}

func TestEvacuateSaysWhatIsMissing(t *testing.T) {
	s := rackSite(",,,", 90)
	for i := range 4 {
		s.add(27, 0, 0, i, (i+1)%4, (i+2)%4)
	}
	want(t, "shortage", s.plan().Evacuate(3), "{[{[0] 27 18} {[1] 27 18} {[2] 27 18}] [] false}")

	for i := range s.disks {
		s.disks[i].Room += 18
	}
	want(t, "with what was missing", s.plan().Evacuate(3).Empty(), "true")
	s.disks[1].Pending = 1
	want(t, "beside a copy in progress", s.plan().Evacuate(3).Space, "[{[1] 28 1}]")
}

func TestRacksComeBeforeRoom(t *testing.T) {
	s := rackSite("a,a,b,b,c", 200)
	s.disks[1].Room = 90
	s.add(55, 0, 0, 0, 2, 4)
	s.add(55, 0, 0, 1, 3, 4)
	want(t, "shortage", s.plan().Evacuate(0), "{[{[1] 55 20}] [] true}")

	p := s.plan()
	p.FewerRacks = true
	want(t, "with fewer racks", p.Evacuate(0).Empty(), "true")
	want(t, "replicas", p.Replicas(0), "[3 2 4]")

	s = rackSite("a,a,b,b,c", 100)
	s.disks[4].Room = 0
	s.add(10, 0, 0, 0, 1, 2)
	want(t, "a full rack that the partition was not in", s.plan().Evacuate(0).Empty(), "true")
}

func TestBrokersOnOneFileSystemShareItsRoom(t *testing.T) {
	s := rackSite(",,", 100)
	s.add(60, 0, 0, 0)
	three := func(int) int { return 3 }
	want(t, "apart", s.plan().Resize(three).Empty(), "true")
	s.disks[1].FileSystem, s.disks[2].FileSystem = "x", "x"
	want(t, "together", s.plan().Resize(three).Space, "[{[1 2] 120 20}]")
}

func TestFullDisksRefuseOnlyBytes(t *testing.T) {
	s := rackSite(",,", -5)
	s.add(0, 0, 0, 0)
	s.add(50, 0, 0, 0, 1, 2)
	want(t, "an empty partition grows and a large one shrinks", s.plan().Resize(func(int) int { return 2 }).Empty(), "true")
}

func TestTightPlanIsPackedBySize(t *testing.T) {
	s := rackSite(",,", 100)
	for _, bytes := range []int64{50, 50, 100} {
		s.add(bytes, 0, 0, 0)
	}
	want(t, "fits", s.plan().Evacuate(0).Empty(), "true")
}

func TestPlansAvoidAFullBudget(t *testing.T) {
	s := rackSite(",,", gib)
	for range 6 {
		s.add(1, 0, 0, 0)
	}
	s.budgets = Budgets{1: {Limit: cluster.ReplicaBytes}}
	p := s.plan()
	want(t, "fits", p.Evacuate(0).Empty(), "true")
	want(t, "loads", p.Loads(), "[{0 0} {1 0} {5 0}]")
	want(t, "budgets that hinder a balance", len(s.plan().Balance().Budgets), "1")

	s.budgets[2] = cluster.Room{Limit: 2 * cluster.ReplicaBytes}
	want(t, "fits into memory for three", s.plan().Evacuate(0).Empty(), "false")
	for i := range s.partitions {
		s.partitions[i].ISR = nil
	}
	want(t, "lost replicas fit into the headroom", s.plan().Evacuate(0).Empty(), "true")
}

func TestBalanceMovesWhatFitsAndNamesTheRest(t *testing.T) {
	s := newSite([]int64{100}, []int64{15})
	for range 6 {
		s.add(10, 0, 0, 0)
	}
	p := s.plan()
	want(t, "the rest", p.Balance().Space, "[{[1] 30 15}]")
	want(t, "loads", p.Loads(), "[{50 0} {10 0}]")
}

func TestNoAcceptedPlanOverfillsADisk(t *testing.T) {
	accepted := map[bool]int{}
	for _, step := range []func(*Plan) bool{
		func(p *Plan) bool { return p.Evacuate(0).Empty() },
		func(p *Plan) bool { return p.Evacuate(0, 1).Empty() },
		func(p *Plan) bool { return p.Resize(func(int) int { return 3 }).Empty() },
		func(p *Plan) bool {
			p.Balance()
			return true
		},
	} {
		sites(t, func(r *rand.Rand, must func(bool, string, ...any)) {
			s := randomSite(r)
			p, twin := s.plan(), s.plan()
			ok := step(p)
			accepted[ok]++
			must(step(twin) == ok && reflect.DeepEqual(s.after(p), s.after(twin)), "the same plan each time")

			arrived, _ := s.arrivals(s.after(p))
			for i, d := range s.disks {
				must(arrived[i] == 0 || d.Open, "arrivals only on open disks", i)
				must(arrived[i] == 0 || arrived[i] <= d.Room || !ok, "arrivals within the room", i)
			}
		})
	}
	if min(accepted[true], accepted[false]) < 100 {
		t.Errorf("too few plans of one outcome: %v", accepted)
	}
}
