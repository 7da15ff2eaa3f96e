package cluster

import (
	"fmt"
	"slices"
	"testing"

	"millrace/engine/model"
)

// withDefaults returns three brokers that support LevelSafeAcks in a cluster below it, and testShard without configs.
func withDefaults(t *testing.T, replicas ...int32) *members {
	m := newMembers(t, "", "", "")
	for id := range int32(3) {
		c := m.registration(id + 1)
		c.LevelMax = LevelSafeAcks
		m.register(c, OK)
	}
	mustCreate(t, m.Client, NewTopic{Name: "t", ID: testShard.Topic, Partitions: -1, ReplicationFactor: -1, Assignments: [][]int32{replicas}})
	return m
}

func (m *members) minISR() int {
	topic, p := m.Image().Partition(testShard)
	return m.Image().MinISR(topic).Of(p)
}

func TestDefaultMinISRFollowsTheLevelAndTheReplicas(t *testing.T) {
	f := func(set int32, before, after int, replicas ...int32) {
		t.Helper()
		m := withDefaults(t, replicas...)
		m.do(UpdateBroker{Broker: m.Image().Broker(3).Session(), Traits: Traits{MinISR: set}}, OK)
		gotBefore := m.minISR()
		m.do(RaiseLevel{LevelSafeAcks}, OK)
		if gotBefore != before || m.minISR() != after {
			t.Errorf("replicas %v, and a broker sets %d: %d and then %d, want %d and %d", replicas, set, gotBefore, m.minISR(), before, after)
		}
	}
	f(0, 1, 1, 1)
	f(0, 1, 1, 1, 2)
	f(0, 1, 2, 1, 2, 3)
	f(1, 1, 1, 1, 2, 3)
	f(3, 3, 3, 1, 2, 3)
}

func TestDefaultMinISRKeepsAnEligibleLeaderOnlyOfThreeReplicas(t *testing.T) {
	m := withDefaults(t, 1, 2, 3)
	m.do(RaiseLevel{LevelSafeAcks}, OK)
	m.fence(3)
	m.fence(2)
	m.expect("leader 1 epoch 0 of [1 2 3] ISR [1] ELR [2]")

	// With two replicas the high watermark advances again, so the one that is down falls behind.
	m.do(reassignment(1, 2), OK)
	m.expect("leader 1 epoch 1 of [1 2] ISR [1] ELR []")
}

// withFactors returns a cluster at LevelSafeAcks with a topic for each replication factor.
func withFactors(t *testing.T, brokers int, factors ...int) *members {
	m := newMembers(t, make([]string, brokers)...)
	for id := range int32(brokers) {
		c := m.registration(id + 1)
		c.LevelMax = LevelSafeAcks
		m.register(c, OK)
	}
	m.do(RaiseLevel{LevelSafeAcks}, OK)
	for i, factor := range factors {
		m.addTopic(t, byte(i+1), factor, nil)
	}
	return m
}

func (m *members) addTopic(t *testing.T, id byte, factor int, configs map[string]string) {
	mustCreate(t, m.Client,
		NewTopic{Name: fmt.Sprint("t", id), ID: model.TopicID{id}, Partitions: 1, ReplicationFactor: int16(factor), Configs: configs})
}

// copiesNeeded returns how many replicas of a new partition must be in sync for acks=all.
func (m *members) copiesNeeded(factor int) int {
	return min(m.Image().MinISR(&Topic{}).For(factor), factor)
}

func TestSettingTheDescribedMinISRWeakensNoTopic(t *testing.T) {
	f := func(brokers, newFactor int, factors []int) {
		t.Helper()
		m := withFactors(t, brokers, factors...)
		inUse := append(factors, newFactor)
		want := map[int]int{}
		for _, factor := range inUse {
			want[factor] = m.copiesNeeded(factor)
		}
		// This is the only change. No one number suits two replicas and three, and the one that keeps the records is described.
		if slices.Contains(inUse, 2) && slices.Max(inUse) >= 3 {
			want[2] = 2
		}

		described := m.Image().DefaultMinISR(newFactor)
		m.do(UpdateBroker{Broker: m.Image().Broker(1).Session(), Traits: Traits{MinISR: int32(described)}}, OK)
		for factor, copies := range want {
			if got := m.copiesNeeded(factor); got != copies {
				t.Errorf("%d brokers, factors %v, %d for new topics: with %d set, %d replicas need %d in sync, want %d",
					brokers, factors, newFactor, described, factor, got, copies)
			}
		}
		if again := m.Image().DefaultMinISR(newFactor); again != described {
			t.Errorf("%d brokers, factors %v, %d for new topics: %d is set and %d described", brokers, factors, newFactor, described, again)
		}
	}

	for brokers := 1; brokers <= 4; brokers++ {
		for subset := range 1 << brokers {
			var factors []int
			for bit := range brokers {
				if subset&(1<<bit) != 0 {
					factors = append(factors, bit+1)
				}
			}
			for newFactor := 1; newFactor <= brokers; newFactor++ {
				f(brokers, newFactor, factors)
			}
		}
	}
}

func TestDescribedMinISRProtectsLaterTopicsWhereThatCostsNothing(t *testing.T) {
	f := func(m *members, newFactor, want int) {
		t.Helper()
		if got := m.Image().DefaultMinISR(newFactor); got != want {
			t.Errorf("described as %d, want %d", got, want)
		}
	}
	f(withFactors(t, 3, 1), 1, 2)
	f(withFactors(t, 3, 2), 1, 1)
	f(withFactors(t, 1, 1), 1, 1) // Health checks compare it with the number of live brokers.

	m := withFactors(t, 3, 2)
	m.addTopic(t, 9, 3, map[string]string{"min.insync.replicas": "2"})
	f(m, 2, 1)
}

func TestTopicWithUnequalPartitionsHasTheHighestMinISR(t *testing.T) {
	topic := &Topic{Partitions: []Partition{{Replicas: []int32{1, 2}}, {Replicas: []int32{1, 2, 3}}}}
	if got := minISRUnset.Highest(topic); got != 2 {
		t.Errorf("got %d, want 2", got)
	}
}
