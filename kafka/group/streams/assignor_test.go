package streams

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestAssignorProperties(t *testing.T) {
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 1))
		var sets []taskSet
		for i := range 1 + rng.IntN(4) {
			sets = append(sets, taskSet{fmt.Sprint(i), 1 + rng.Int32N(12), rng.IntN(3) > 0})
		}
		var members []applicant
		standbys, racks := rng.IntN(3), make([]rack, 5)
		for i := range racks {
			for range seed % 3 {
				racks[i] = append(racks[i], fmt.Sprint(rng.IntN(3)))
			}
		}
		for range 12 {
			if len(members) > 1 && rng.IntN(3) == 0 {
				i := rng.IntN(len(members))
				members = slices.Delete(members, i, i+1)
			} else {
				process := rng.IntN(len(racks))
				members = slices.Insert(members, rng.IntN(len(members)+1), applicant{process: fmt.Sprint(process), rack: racks[process]})
			}
			result := assign(members, sets, standbys)
			if fault := faultOfAssignment(members, sets, standbys, result); fault != "" {
				t.Fatalf("seed %d: %s\nmembers %v\nresult %v", seed, fault, members, result)
			}
			for i := range members {
				members[i].previous = result[i]
			}
			if again := assign(members, sets, standbys); !slices.EqualFunc(again, result, equalAssignments) {
				t.Fatalf("seed %d: %v became %v", seed, result, again)
			}
		}
	}
}

func faultOfAssignment(members []applicant, sets []taskSet, standbys int, result []Assignment) string {
	processes, racks := map[string]bool{}, map[string]bool{}
	for _, m := range members {
		processes[m.process], racks[fmt.Sprint(m.rack)] = true, true
	}
	active, stateful, had, kept := make([]int, len(members)), make([]int, len(members)), make([]int, len(members)),
		make([]int, len(members))
	for _, set := range sets {
		for p := range set.count {
			var roles [2]int
			in, inRacks := map[string]bool{}, map[string]bool{}
			for i, m := range members {
				for _, role := range []Role{Active, Standby} {
					if slices.Contains(result[i][Key{set.subtopology, role}], p) {
						roles[role], in[m.process], inRacks[fmt.Sprint(m.rack)] = roles[role]+1, true, true
					}
				}
				has, was := slices.Contains(result[i][Key{set.subtopology, Active}], p),
					slices.Contains(m.previous[Key{set.subtopology, Active}], p)
				active[i] += count(has)
				stateful[i] += count(has && set.stateful)
				had[i] += count(was && set.stateful)
				kept[i] += count(was && has && set.stateful)
			}
			if want := count(set.stateful) * min(standbys, len(processes)-1); roles != [2]int{1, want} || len(in) != 1+want {
				return fmt.Sprintf("task %s_%d has roles %v in %d processes", set.subtopology, p, roles, len(in))
			}
			if len(members[0].rack) == 1 && len(inRacks) != min(len(in), len(racks)) {
				return fmt.Sprintf("task %s_%d has %d copies in %d of %d racks", set.subtopology, p, len(in), len(inRacks), len(racks))
			}
		}
	}
	if slices.Max(active)-slices.Min(active) > 1 || slices.Max(stateful)-slices.Min(stateful) > 1 {
		return fmt.Sprintf("unbalanced: %v active, %v stateful", active, stateful)
	}
	for i := range members {
		if kept[i] != min(had[i], stateful[i]) {
			return fmt.Sprintf("member %d exchanged a stateful task for another", i)
		}
	}
	return ""
}

func count(b bool) int {
	if b {
		return 1
	}
	return 0
}

func TestTasksOfALostProcessGoToTheirStandbys(t *testing.T) {
	members := []applicant{
		{process: "a", previous: Assignment{{"0", Active}: {0, 1}, {"0", Standby}: {2, 5}}},
		{process: "b", previous: Assignment{{"0", Active}: {2, 3}, {"0", Standby}: {0, 4}}},
	}
	result := assign(members, []taskSet{{"0", 6, true}}, 1)
	if got := fmt.Sprint(result[0][Key{"0", Active}], result[1][Key{"0", Active}]); got != "[0 1 5] [2 3 4]" {
		t.Error(got)
	}
}

func BenchmarkAssign(b *testing.B) {
	members := make([]applicant, 1000)
	for i := range members {
		members[i].process = fmt.Sprint(i / 4)
	}
	for b.Loop() {
		assign(members, []taskSet{{"0", 5000, true}, {"1", 5000, false}}, 2)
	}
}
