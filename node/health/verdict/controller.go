package verdict

import "millrace/meta/cluster"

// lostRoundsMin is how often in a row the peers must name the same controller. After an election they may just be quicker.
const lostRoundsMin = 3

// ControllerLink tells a lost link to the controller from a lost quorum. The zero value has seen neither.
type ControllerLink struct {
	controller int32
	rounds     int // how often in a row the peers have named it
}

// Observe takes one round of answers: the controllers that renew the peers' leases, or cluster.NoLeader for a peer without one.
// A node that has a lease itself passes none. Heartbeats also wait for the Raft log, so the link is not blamed unless logHealthy.
func (l *ControllerLink) Observe(self int32, named []int32, logHealthy bool) {
	for _, id := range named {
		if id == cluster.NoLeader ||
			id == self { //rule: no lost link to oneself; off: false
			continue
		}
		if id != l.controller || //rule: an election restarts the rounds; off: l.rounds == 0
			!logHealthy { //rule: no lost link while the Raft log waits; off: false
			l.controller = id
			l.rounds = 0
		}
		l.rounds++
		return
	}
	l.rounds = 0
}

// Lost returns the controller that the peers reach and this node does not, or cluster.NoLeader.
func (l *ControllerLink) Lost() int32 {
	if l.rounds < lostRoundsMin { //rule: a lost link takes several rounds; off: l.rounds == 0
		return cluster.NoLeader
	}
	return l.controller
}
