package cluster

import "testing"

func TestCheckStop(t *testing.T) {
	f := func(minISR int, replicas, fenced, staying []int32, want bool) {
		t.Helper()
		m := withPartition(t, minISR, replicas...)
		if fenced != nil {
			m.fence(fenced...)
		}
		if err := m.Image().CheckStop(1, staying, nil); (err == nil) != want {
			t.Errorf("minimum %d of %v, fenced %v, staying %v: %v", minISR, replicas, fenced, staying, err)
		}
	}
	three, others := []int32{1, 2, 3}, []int32{2, 3, 4}
	f(2, three, nil, others, true)
	f(2, three, nil, []int32{2, 4}, false)
	f(2, three, []int32{3}, others, false)
	f(2, three, []int32{1}, nil, true)
	f(1, three, []int32{3}, others, true)
	f(1, three, []int32{2, 3}, others, false)
	f(2, others, []int32{3}, nil, true)

	// No wait would help these.
	f(2, []int32{1}, nil, nil, true)
	f(3, three, nil, others, true)
	f(3, three, []int32{3}, others, false)
}

func TestFollowerThatIsOutrunSparesNoLeader(t *testing.T) {
	image := withPartition(t, 2, 1, 2).Image()
	outrun := map[*Partition]bool{}
	for topic := range image.Topics {
		outrun[topic.Partition(0)] = true
	}
	if image.CheckStop(1, []int32{2}, outrun) == nil {
		t.Error("the leader may stop")
	}
	if err := image.CheckStop(2, []int32{1}, outrun); err != nil {
		t.Errorf("the follower may not stop: %v", err)
	}
}

func TestCheckCaughtUp(t *testing.T) {
	m := withPartition(t, 1, 1, 2)
	f := func(id int32, want bool) {
		t.Helper()
		if err := m.Image().CheckCaughtUp(id); (err == nil) != want {
			t.Errorf("broker %d with %+v: %v", id, m.partition(), err)
		}
	}
	m.fence(2)
	m.restart(2, true)
	f(1, true)
	f(2, false)
	f(3, true)
	m.do(m.alterISR(1, 2), OK)
	f(2, true)
	m.fence(2)
	m.fence(1)
	f(2, true)
}
