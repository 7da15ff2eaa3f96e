package node

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"millrace/meta"
	"millrace/meta/cluster"
)

// Maintenance describes a node in maintenance.
type Maintenance struct {
	Obstacle   string `json:"obstacle,omitempty"` // Why it is not safe to stop the node yet.
	Dependents int    `json:"dependents"`         // The partitions that refuse acks=all while it is down.
}

// SetMaintenance begins or ends a node's maintenance. It does not wait for the handover.
func (n *Node) SetMaintenance(ctx context.Context, command cluster.SetMaintenance) ([]cluster.Outcome, error) {
	if refusal := command.Check(n.Image()); refusal.Failed() {
		return []cluster.Outcome{refusal}, nil
	}
	return n.Controller.Operate(ctx, command)
}

// AllMaintenance describes the nodes in maintenance. Any of them may stop at any moment, so none counts on another.
func (n *Node) AllMaintenance(ctx context.Context) map[int32]Maintenance {
	all := map[int32]Maintenance{}
	if !slices.ContainsFunc(n.Image().Brokers(), func(b *cluster.Broker) bool { return b.Maintenance }) {
		return all
	}

	stale := n.confirmState(ctx)
	image := n.Image()
	var staying []int32
	for _, b := range image.Brokers() {
		if !b.Fenced && !b.Maintenance {
			staying = append(staying, b.NodeID)
		}
	}

	for _, b := range image.Brokers() {
		if !b.Maintenance {
			continue
		}
		m := Maintenance{Dependents: image.Dependents(b.NodeID)}
		if !b.Fenced {
			m.Obstacle = errorText(cmp.Or(stale, n.checkSpared(ctx, b.NodeID, staying), n.checkHandedOver(b.NodeID)))
		}
		all[b.NodeID] = m
	}
	return all
}

func (n *Node) checkHandedOver(id int32) error {
	if !slices.ContainsFunc(n.Raft.Members(), func(m meta.Member) bool { return m.Voter && m.NodeID != id }) {
		return errors.New("it is the only voter, so the cluster stops with it")
	}
	if n.ControllerID() == id {
		return errors.New("it is still the controller")
	}
	return n.Image().CheckHandedOver(id)
}
