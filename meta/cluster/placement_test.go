package cluster

import (
	"maps"
	"slices"
	"strings"
	"testing"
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
