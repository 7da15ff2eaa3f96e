package cluster

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"millrace/engine/model"
)

func (m *members) place(n NewTopic, want Code) *Topic {
	m.Helper()
	n.Name, n.ID = "placed", testID(7)
	got := m.Image().CheckCreateTopics(CreateTopics{Topics: []NewTopic{n}})[0]
	if got.Code != want {
		m.Fatalf("%+v: %+v, want code %d", n, got.Outcome, want)
	}
	return got.Topic
}

func TestN41CreateWithAFencedBroker(t *testing.T) {
	m := newMembers(t, "", "", "")
	m.fence(2)
	for _, factor := range []int16{2, 3} {
		for _, p := range m.place(NewTopic{Partitions: 6, ReplicationFactor: factor}, OK).Partitions {
			if slices.Contains(p.Replicas, 2) != (factor == 3) || p.Eligible(2) || len(p.ISR) != 2 || p.Leader != p.Replicas[0] {
				t.Errorf("factor %d: %+v", factor, p)
			}
		}
	}
}

func TestN42ImpossiblePlacement(t *testing.T) {
	m := newMembers(t, "", "", "")
	m.place(NewTopic{Partitions: 1, ReplicationFactor: 4}, ErrInvalidReplicationFactor)
	m.fence(2)
	m.do(UpdateBroker{m.sessions(3)[0], Traits{Cordoned: true}}, OK)
	m.place(NewTopic{Partitions: 1, ReplicationFactor: 3}, ErrInvalidReplicationFactor)
	for _, replicas := range [][]int32{{1, 9}, {2}, {1, 3}} {
		m.place(NewTopic{Partitions: -1, ReplicationFactor: -1, Assignments: [][]int32{replicas}}, ErrInvalidAssignment)
	}
}

func TestPlacementIsEvenAndSpansRacks(t *testing.T) {
	f := func(layout string, factor, wantRacks int) {
		t.Helper()
		racks := strings.Split(layout, ",")
		m, n := newMembers(t, racks...), len(racks)
		leaders, replicas, heirs := map[int32]int{}, map[int32]int{}, map[int32]bool{}
		for _, p := range m.place(NewTopic{Partitions: int32(n * (n - 1)), ReplicationFactor: int16(factor)}, OK).Partitions {
			used := map[string]bool{}
			for _, id := range p.Replicas {
				used[racks[id-1]] = true
				replicas[id]++
			}
			if len(used) != wantRacks || m.Image().checkReplicas(p.Replicas, nil).Failed() {
				t.Errorf("%s: replicas %v", layout, p.Replicas)
			}
			leaders[p.Leader]++
			if p.Leader == 1 {
				heirs[p.Replicas[1]] = true
			}
		}
		most := func(counts map[int32]int) int { return slices.Max(slices.Collect(maps.Values(counts))) }
		if most(leaders) != n-1 || most(replicas) != (n-1)*factor || len(heirs) < n/2 {
			t.Errorf("%s: leaders %v, replicas %v, broker 1 fails over to %v", layout, leaders, replicas, heirs)
		}
	}
	f(",,,,", 3, 1)
	f("a,b,c,a,b,c", 3, 3)
	f("a,a,a,b,b,b,c,c,c", 3, 3)
	f("a,a,a,b,b,b,c,c,c", 2, 2)
	f("a,a,b,b", 3, 2)
}

// evenMembers returns brokers in the given racks, at the level of even placement.
func evenMembers(t *testing.T, racks []string) *members {
	m := newMembers(t)
	for i, rack := range racks {
		c := m.registration(int32(i + 1))
		c.Rack, c.LevelMax = rack, LevelMax
		m.register(c, OK)
		m.unfence(c.NodeID)
	}
	if o, err := m.RaiseLevel(m.Context(), RaiseLevel{LevelMax}); err != nil || o[0].Failed() {
		t.Fatal(o, err)
	}
	return m
}

// grown places a topic whose partition count passes through counts.
func (m *members) grown(seed byte, factor int, counts ...int) (all []Partition) {
	for _, count := range counts {
		more, o := newTransaction(m.Image()).placed(&Topic{ID: model.TopicID{3: seed}, Partitions: all}, count-len(all), factor)
		if o.Failed() {
			m.Fatal(o)
		}
		all = append(all, more...)
	}
	return all
}

func TestN122ATopicIsEvenOverBrokersAndRacks(t *testing.T) {
	span := func(counts []int) int { return slices.Max(counts) - slices.Min(counts) }
	rough := 0
	for _, layout := range []string{",,,,", "a,a,b,b", "a,b,b,a,c,c", "a,a,a,b,b,b,c,c,c", "a,b,c,d", "a,a,b,b,c", "a,a,a,b,b"} {
		racks := strings.Split(layout, ",")
		m, n, names := evenMembers(t, racks), len(racks), slices.Compact(slices.Sorted(slices.Values(racks)))
		f := func(seed byte, factor int, counts ...int) {
			leaders, replicas, partitions := make([]int, n), make([]int, n), m.grown(seed, factor, counts...)
			for _, p := range partitions {
				used := map[string]bool{}
				for _, id := range p.Replicas {
					used[racks[id-1]] = true
					replicas[id-1]++
				}
				leaders[p.Leader-1]++
				if len(used) != min(factor, len(names)) || m.Image().checkReplicas(p.Replicas, nil).Failed() {
					t.Fatalf("%s: replicas %v", layout, p.Replicas)
				}
			}
			worst := span(replicas)
			if n%len(names) != 0 { // A small rack's brokers get more.
				worst = span(replicas[:2])
			}
			if worst == 2 && len(partitions) < n { // It can take a chain of moves to fix that, and evenOut tries none.
				rough++
			} else if span(leaders) > 1 || worst > 1 {
				t.Errorf("%s, seed %d, factor %d, partitions %v: leaders %v, replicas %v", layout, seed, factor, counts, leaders, replicas)
			}
		}
		for seed := range byte(n * (n - 1)) {
			for factor := 2; factor <= 3; factor++ {
				for count := 1; count <= 2*n; count++ {
					f(seed, factor, count)
				}
				f(seed, factor, n, 3*n)
				f(seed, factor, n-1, 2*n)
				f(seed, factor, n*n+1)
			}
		}
	}
	if rough > 2 {
		t.Errorf("%d small topics have two more replicas on one broker than on another", rough)
	}
}

func TestN122NewPartitionsFavourNewBrokers(t *testing.T) {
	old := evenMembers(t, []string{"a", "b"}).grown(0, 2, 8)
	more, _ := newTransaction(evenMembers(t, []string{"a", "b", "a", "b"}).Image()).placed(&Topic{Partitions: old}, 4, 2)
	for _, p := range more {
		if p.Replicas[1] < 3 {
			t.Errorf("replicas %v: the follower is on a broker that has 8 already", p.Replicas)
		}
	}
}

// Every node computes a placement for itself, so below the level it must be that of the released programs.
func TestPlacementBelowItsLevel(t *testing.T) {
	var got [][]int32
	for _, p := range newMembers(t, "a", "a", "b", "b").grown(5, 2, 3, 8) {
		got = append(got, p.Replicas)
	}
	if want := "[[3 1] [2 3] [4 2] [1 4] [3 1] [2 3] [4 2] [1 3]]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}

func TestN140NewPartitionsUseARackThatIsDown(t *testing.T) {
	f := func(layout string, down []int32, factor int16, minISR string, wantRacks, wantLive int) {
		t.Helper()
		racks := strings.Split(layout, ",")
		for _, m := range []*members{evenMembers(t, racks), newMembers(t, racks...)} {
			m.fence(down...)
			c := CreateTopics{Topics: []NewTopic{{Name: "t", ID: testID(7), Partitions: 12, ReplicationFactor: factor,
				Configs: map[string]string{"min.insync.replicas": minISR}}}}
			image := m.Image()
			if image.NeedsAssignments() {
				c = c.Avoiding(image, nil)
			}
			for _, p := range image.CheckCreateTopics(c)[0].Topic.Partitions {
				if image.RackCount(p.Replicas) != wantRacks || len(p.ISR) != wantLive || p.Leader != p.Replicas[0] {
					t.Fatalf("%s without %v at level %d: %+v", layout, down, image.Level, p)
				}
			}
		}
	}
	f("a,a,b,b,c", []int32{5}, 3, "2", 3, 2)
	f("a,a,b,b,c", []int32{1, 5}, 3, "2", 3, 2)
	f("a,a,b,b,c", []int32{1}, 3, "2", 3, 3)
	f("a,a,b,b,c", []int32{5}, 2, "1", 2, 2)
	f("a,a,b,b,c", []int32{5}, 3, "3", 2, 3)
	f("a,a,a,b,c", []int32{4, 5}, 3, "2", 2, 2)
	f("a,a,a,b,c", []int32{4, 5}, 3, "1", 3, 1)
}

func TestStateMachineSkipsARackThatIsDownBelowItsLevel(t *testing.T) {
	m := newMembers(t, "a", "a", "b", "b", "c")
	m.fence(5)
	for _, p := range m.grown(0, 3, 12) {
		if slices.Contains(p.Replicas, 5) {
			t.Fatalf("replicas %v, which a released program would not compute", p.Replicas)
		}
	}
}
