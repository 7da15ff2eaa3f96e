package control

import (
	"context"

	"millrace/internal/sleep"
	"millrace/node/replica"
	"millrace/node/rpc"
)

// A broker whose disk hangs cannot apply the cluster state, so it does not learn who has taken its partitions. A client that
// asks it and gets no leader may wait for seconds before it asks again. A broker without a lease therefore asks its neighbours.

const successorsQuery rpc.Query[successorsRequest, replica.Succession] = "control.successors"

type successorsRequest struct {
	NodeID  int32
	Version uint64 // of the newest cluster state that the broker has heard of
}

// Hearsay returns what the peers have said since this broker lost its lease. It does not block.
func (a *Agent) Hearsay() *replica.Hearsay { return a.hearsay.Load() }

// followSuccessors keeps Hearsay up to date while the broker has no lease, and empty while it has one.
func (a *Agent) followSuccessors() {
	nothing := a.Hearsay()
	for sleep.For(a.ctx, a.o.Config.HeartbeatInterval/2) {
		if a.Leased() {
			a.hearsay.Store(nothing)
			continue
		}

		image := a.o.Client.Image()
		self := a.o.Session.NodeID
		for _, id := range image.Neighbours(self) {
			known := a.Hearsay()
			request := successorsRequest{NodeID: self, Version: known.Heard(image)}
			if answer, err := successorsQuery.Ask(a.ctx, a.o.RPC, id, request); err == nil {
				a.hearsay.Store(known.With(image, answer))
			}
		}
	}
}

func (a *Agent) listSuccessors(_ context.Context, request successorsRequest) (replica.Succession, error) {
	return replica.SuccessionOf(a.o.Client.Image(), a.Leased(), request.NodeID, request.Version), nil
}
