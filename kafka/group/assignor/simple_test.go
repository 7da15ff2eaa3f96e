package assignor

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"millrace/engine/model"
)

// Members join, leave and change their topics, and topics grow. Each result is the previous assignment of the next round.
func TestW04SimpleIsBalancedAndSticky(t *testing.T) {
	for seed := range uint64(300) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		topics := []Topic{{model.TopicID{1}, 1 + rnd.Int32N(3)}, {model.TopicID{2}, 1 + rnd.Int32N(12)}}
		var members []Member
		for turn := range 40 {
			subscription := [][]model.TopicID{{{1}}, {{2}}, {{1}, {2}}, {{2}, {1}, {3}}}[rnd.IntN(4)]
			switch i := rnd.IntN(max(len(members), 1)); rnd.IntN(6) * min(len(members), 1) {
			case 0, 1, 2:
				members = append(members, Member{ID: fmt.Sprint(rnd.Uint32(), turn), Topics: subscription})
			case 3:
				members = slices.Delete(members, i, i+1)
			case 4:
				members[i].Topics = subscription
			default:
				topics[rnd.IntN(2)].Partitions++
			}
			result := Simple(members, topics)
			for _, topic := range topics {
				if err := checkShared(members, result, topic); err != nil {
					t.Fatalf("seed %d, turn %d: %v\n%v\n%v", seed, turn, err, members, result)
				}
			}
			for i := range members {
				members[i].Previous = result[i]
			}
			if again := Simple(members, topics); !reflect.DeepEqual(again, result) {
				t.Fatalf("seed %d, turn %d: nothing changed, but %v became %v", seed, turn, result, again)
			}
		}
	}
}

func checkShared(members []Member, result []Assignment, topic Topic) error {
	readers, counts := make([]int, topic.Partitions), []int{}
	for i, m := range members {
		list := result[i][topic.ID]
		if slices.Contains(m.Topics, topic.ID) != (len(list) > 0) || !slices.IsSorted(list) ||
			len(slices.Compact(slices.Clone(list))) != len(list) {
			return fmt.Errorf("member %d has %v", i, list)
		}
		for _, p := range list {
			readers[p]++
		}
		if len(list) > 0 {
			counts = append(counts, len(list))
		}
	}
	if want := (len(counts) + len(readers) - 1) / len(readers); slices.Min(readers) != want || slices.Max(readers) != want {
		return fmt.Errorf("readers %v, want %d each", readers, want)
	}
	if len(counts) > 0 && slices.Max(counts)-slices.Min(counts) > 1 {
		return fmt.Errorf("counts %v", counts)
	}
	return nil
}

func TestSimpleMovesOnlyWhatANewMemberNeeds(t *testing.T) {
	id := model.TopicID{1}
	members := []Member{{ID: "a", Previous: Assignment{id: {0, 2, 4}}}, {ID: "b", Previous: Assignment{id: {1, 3, 5}}}, {ID: "0"}}
	for i := range members {
		members[i].Topics = []model.TopicID{id}
	}
	want := []Assignment{{id: {0, 2}}, {id: {1, 3}}, {id: {4, 5}}}
	if got := Simple(members, []Topic{{id, 6}}); !reflect.DeepEqual(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}
