package health

import (
	"context"

	"millrace/diskio"
	"millrace/internal/sleep"
	"millrace/meta/cluster"
	"millrace/node/health/verdict"
	"millrace/node/rpc"
)

// To the controller, a node that has lost its link to it looks dead. Only that node can tell the difference, by asking the others.

// controllerQuery returns the controller that renews the callee's lease, or cluster.NoLeader.
const controllerQuery rpc.Query[struct{}, int32] = "health.controller"

// watchController keeps controllerLink up to date.
func (m *Monitor) watchController(session cluster.Session) {
	for sleep.For(m.ctx, verdict.SampleEvery) {
		var named []int32
		if !m.leased() && m.o.Image().Current(session) && !m.Report().onlyStateLeft() {
			named = askEach(m.ctx, findingsWait, m.neighbours(), func(ctx context.Context, id int32) (int32, error) {
				return controllerQuery.Ask(ctx, m.o.RPC, id, struct{}{})
			})
		}
		waiting := m.o.Raft.Waiting()
		if diskio.Short(waiting) { // The Raft log may be the only writer, and without its cause the wait looks like a stall.
			m.o.Stores[0].NoteRefusal(waiting)
		}
		m.mu.Lock()
		logHealthy := m.disks[0].Healthy(m.now()) && m.o.Raft.Failed() == nil && waiting == nil
		m.controllerLink.Observe(m.o.NodeID, named, logHealthy)
		m.mu.Unlock()
	}
}

func (m *Monitor) answerController(context.Context, struct{}) (int32, error) {
	if id, known := m.o.Raft.Leader(); known && m.leased() {
		return id, nil
	}
	return cluster.NoLeader, nil
}
