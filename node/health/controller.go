package health

import (
	"context"
	"slices"

	"millrace/internal/sleep"
	"millrace/meta/cluster"
	"millrace/node/rpc"
)

// To the controller, a node that has lost its link to it looks dead. Only that node can tell the difference, by asking the others.

// controllerQuery returns the controller that renews the callee's lease, or cluster.NoLeader.
const controllerQuery rpc.Query[struct{}, int32] = "health.controller"

// lostRoundsMin is how often in a row the peers must name the same controller. After an election they may just be quicker.
const lostRoundsMin = 3

// watchController keeps lostController up to date.
func (m *Monitor) watchController(session cluster.Session) {
	for last, rounds := int32(cluster.NoLeader), 0; sleep.For(m.ctx, sampleEvery); {
		lost := int32(cluster.NoLeader)
		if !m.leased() && m.o.Image().Current(session) {
			lost = m.peersController()
		}
		m.mu.Lock()
		// Heartbeats also wait for the disk of the Raft log, which has a finding of its own.
		if lost != last || !m.disks[0].Healthy(m.now()) || m.o.Raft.Failed() != nil || m.o.Raft.Waiting() != nil {
			last, rounds, m.lostController = lost, 0, cluster.NoLeader
		}
		if rounds++; rounds >= lostRoundsMin {
			m.lostController = lost
		}
		m.mu.Unlock()
	}
}

// peersController returns the controller of the first peer that has one other than this node, or cluster.NoLeader.
func (m *Monitor) peersController() int32 {
	ids := askEach(m.ctx, findingsWait, m.livePeers(), func(ctx context.Context, id int32) (int32, error) {
		return controllerQuery.Ask(ctx, m.o.RPC, id, struct{}{})
	})
	if i := slices.IndexFunc(ids, func(id int32) bool { return id != cluster.NoLeader && id != m.o.NodeID }); i >= 0 {
		return ids[i]
	}
	return cluster.NoLeader
}

func (m *Monitor) answerController(context.Context, struct{}) (int32, error) {
	if id, known := m.o.Raft.Leader(); known && m.leased() {
		return id, nil
	}
	return cluster.NoLeader, nil
}
