package control

import (
	"context"
	"slices"

	"millrace/engine/model"
	"millrace/internal/sleep"
	"millrace/node/rpc"
)

// A broker whose disk hangs cannot apply the cluster state, so it does not learn who has taken its partitions. A client that
// asks it and gets no leader may wait for seconds before it asks again. A broker without a lease therefore asks its peers.

const successorsQuery rpc.Query[successorsRequest, successorsAnswer] = "control.successors"

type successorsRequest struct {
	NodeID  int32
	Version uint64 // of the newest cluster state that the broker has heard of
}

// successorsAnswer lists the leaders of the broker's replicas. It is empty unless the peer has a lease, and a newer state in
// which the broker is fenced.
type successorsAnswer struct {
	Version    uint64
	Successors []Successor
}

// Successor is another broker that leads a partition of which this one has a replica.
type Successor struct {
	ID            model.ShardID
	Leader, Epoch int32
}

// Successor returns what a peer has said of a partition since this broker lost its lease. It does not block.
func (a *Agent) Successor(id model.ShardID) (s Successor, ok bool) {
	if known := a.successors.Load(); known != nil {
		s, ok = (*known)[id]
	}
	return s, ok
}

func (a *Agent) followSuccessors() {
	var version uint64
	for sleep.For(a.ctx, a.o.Config.HeartbeatInterval/2) {
		if a.Leased() {
			a.successors.Store(nil)
			continue
		}
		image := a.o.Client.Image()
		version = max(version, image.Version)
		for _, b := range image.Brokers() {
			if b.NodeID != a.o.Session.NodeID && !b.Fenced {
				version = a.askForSuccessors(b.NodeID, version)
			}
		}
	}
}

// askForSuccessors returns the version of the cluster state that is known afterwards.
func (a *Agent) askForSuccessors(nodeID int32, version uint64) uint64 {
	answer, err := successorsQuery.Ask(a.ctx, a.o.RPC, nodeID, successorsRequest{a.o.Session.NodeID, version})
	if err != nil || answer.Version <= version {
		return version
	}
	known := make(map[model.ShardID]Successor, len(answer.Successors))
	for _, s := range answer.Successors {
		known[s.ID] = s
	}
	a.successors.Store(&known)
	return answer.Version
}

func (a *Agent) listSuccessors(_ context.Context, request successorsRequest) (answer successorsAnswer, _ error) {
	image := a.o.Client.Image()
	if !a.Leased() || image.Version <= request.Version || image.Live(request.NodeID) {
		return answer, nil
	}
	answer.Version = image.Version
	for topic := range image.Topics {
		for i := range topic.Partitions {
			if p := &topic.Partitions[i]; p.Leader >= 0 && p.LeaderEpoch > 0 && slices.Contains(p.Replicas, request.NodeID) {
				id := model.ShardID{Topic: topic.ID, Partition: int32(i)}
				answer.Successors = append(answer.Successors, Successor{id, p.Leader, p.LeaderEpoch})
			}
		}
	}
	return answer, nil
}
