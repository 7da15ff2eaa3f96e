package cluster

import "testing"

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
