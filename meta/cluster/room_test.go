package cluster

import (
	"slices"
	"strings"
	"testing"

	"millrace/engine/model"
)

func TestRefusalNamesTheBudgetThatSuffices(t *testing.T) {
	f := func(used int64, d Demand, want string) {
		t.Helper()
		_, got, _ := strings.Cut(Room{Limit: 100, Used: used}.Refusal(1, d), "=")
		if got = strings.TrimSuffix(got, "`"); got != want {
			t.Errorf("%+v at %d needs %q, want %q", d, used, got, want)
		}
	}
	f(80, Demand{Bytes: 20}, "")
	f(80, Demand{Bytes: 21}, "101")
	f(80, Demand{Bytes: 20, HeadroomBytes: 100}, "")
	f(150, Demand{HeadroomBytes: 50}, "")
	f(150, Demand{HeadroomBytes: 51}, "101")
	f(150, Demand{Bytes: 1, HeadroomBytes: 1}, "151")
	f(500, Demand{}, "")
}

func TestOnlyReplacementsGetHeadroom(t *testing.T) {
	f := func(isr, to []int32, want Demand) {
		t.Helper()
		var growth Footprint
		growth.AddMove([]int32{1, 2, 3}, isr, to)
		if got := growth.Demand(4); got != want {
			t.Errorf("to %v with the ISR %v: %+v, want %+v", to, isr, got, want)
		}
	}
	f([]int32{1, 2}, []int32{1, 2, 4}, Demand{HeadroomBytes: ReplicaBytes})
	f([]int32{1, 2, 3}, []int32{1, 2, 4}, Demand{Bytes: ReplicaBytes})
	f([]int32{1, 2}, []int32{1, 4, 3}, Demand{Bytes: ReplicaBytes})
	f([]int32{1, 2}, []int32{1, 2, 5, 4}, Demand{Bytes: ReplicaBytes})
	f([]int32{1, 2}, []int32{1, 2}, Demand{})
}

func TestAvoidingAFullNodeCostsNoRack(t *testing.T) {
	image := evenMembers(t, []string{"a", "a", "b", "c"}).Image()
	command := CreateTopics{Topics: []NewTopic{{Name: "t", ID: model.TopicID{1}, Partitions: 8, ReplicationFactor: 3}}}

	placed := command.Avoiding(image, []int32{1}).Topics[0].Assignments
	if len(placed) != 8 || slices.Contains(slices.Concat(placed...), 1) {
		t.Errorf("around node 1: %v", placed)
	}
	if placed := command.Avoiding(image, []int32{4}).Topics[0].Assignments; placed != nil {
		t.Errorf("around the only node of a rack: %v", placed)
	}
}
