package replication

import (
	"cmp"
	"maps"
	"slices"
	"sync/atomic"

	"millrace/engine/model"
	"millrace/meta/cluster"
)

// moveThrottles limits the reassignments that have a rate of their own. Those of equal rate share it, at each leader and at each
// new replica's broker. Leaders enforce both limits, since the cluster state tells them how many others send to a broker.
type moveThrottles struct {
	byTopic map[model.TopicID]map[copying]bool       // Only apply uses it.
	led     atomic.Pointer[map[copying][2]*throttle] // the leader's and the follower's throttle of this broker's copies
}

// copying stands for all throttled copies between two brokers that have one rate.
type copying struct {
	leader, follower int32
	rate             int64
}

// of returns the throttles for a follower of a partition that this broker leads, and whether a reassignment sets any.
func (m *moveThrottles) of(p *cluster.Partition, follower int32) (throttles [2]*throttle, ok bool) {
	if led := m.led.Load(); led != nil && p.Incoming(follower) {
		throttles, ok = (*led)[copying{leader: p.Leader, follower: follower, rate: p.MoveRate()}]
	}
	return throttles, ok
}

// apply follows a change of the cluster state, and rebuilds the throttles if the throttled copies have changed. Calls must not overlap.
func (m *moveThrottles) apply(d cluster.Delta, self int32) {
	if m.byTopic == nil {
		m.byTopic = map[model.TopicID]map[copying]bool{}
	}

	changed := false
	for _, change := range d.Topics {
		id := cmp.Or(change.New, change.Old).ID
		copies := throttledCopies(d.Image.TopicByID(id))
		changed = changed || !maps.Equal(copies, m.byTopic[id])
		if copies == nil {
			delete(m.byTopic, id)
		} else {
			m.byTopic[id] = copies
		}
	}

	if changed {
		m.divide(self)
	}
}

// throttledCopies returns the unfinished copies of a topic's reassignments that have a rate. topic may be nil.
func throttledCopies(topic *cluster.Topic) (copies map[copying]bool) {
	if topic == nil {
		return nil
	}

	for i := range topic.Partitions {
		p := &topic.Partitions[i]
		if p.MoveRate() == 0 || p.Leader == cluster.NoLeader {
			continue
		}
		if copies == nil {
			copies = map[copying]bool{}
		}
		for _, id := range p.Replicas {
			if p.Incoming(id) && !slices.Contains(p.ISR, id) {
				copies[copying{leader: p.Leader, follower: id, rate: p.MoveRate()}] = true
			}
		}
	}
	return copies
}

// divide shares each follower's rate equally among its leaders. Throttles that stay in use keep their debt. It publishes in m.led
// the throttles of the copies that self leads.
func (m *moveThrottles) divide(self int32) {
	all := map[copying]bool{}
	for _, copies := range m.byTopic {
		maps.Copy(all, copies)
	}
	leaders := map[copying]int64{} // how many leaders send to a follower at a rate, under the key of this broker's copy
	for c := range all {
		leaders[copying{leader: self, follower: c.follower, rate: c.rate}]++
	}

	sending := map[int64]*throttle{} // by rate
	receiving := map[copying]*throttle{}
	if before := m.led.Load(); before != nil {
		for c, throttles := range *before {
			sending[c.rate] = throttles[0]
			receiving[c] = throttles[1]
		}
	}

	led := map[copying][2]*throttle{}
	for c := range all {
		if c.leader != self {
			continue
		}
		sending[c.rate] = cmp.Or(sending[c.rate], new(throttle))
		sending[c.rate].rate.Store(c.rate)
		receiving[c] = cmp.Or(receiving[c], new(throttle))
		receiving[c].rate.Store(max(c.rate/leaders[c], 1))
		led[c] = [2]*throttle{sending[c.rate], receiving[c]}
	}
	m.led.Store(&led)
}
