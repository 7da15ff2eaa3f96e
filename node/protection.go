package node

import (
	"context"

	"millrace/meta/cluster"
	"millrace/meta/config"
)

// DeclareProtection records in the cluster state what this member enforces, unless that is current or the level is too low.
func (n *Node) DeclareProtection(ctx context.Context, waived config.Protection) error {
	image, own := n.Image(), n.Config.Protection()
	if image.Level < cluster.LevelEnforced || !image.Current(n.session) {
		return nil
	}
	if b := image.Broker(n.ID); b.Declared && b.Enforces == own && image.Missing(n.ID, own)&waived == 0 {
		return nil
	}
	outcomes, err := n.Controller.Operate(ctx, cluster.DeclareProtection{Broker: n.session, Enforces: own, Waived: waived})
	if err != nil {
		return err
	}
	return outcomes[0].Err()
}

// SetSurveyedProtection notes what the members say that they enforce, while the cluster state cannot hold it. It keeps the map.
func (n *Node) SetSurveyedProtection(nodes map[int32]config.Protection) { n.surveyed.Store(&nodes) }

// Unprotected names, by node id, what a broker does not enforce although another does. It is empty unless the cluster is half secured.
func (n *Node) Unprotected() map[int32]string {
	image, surveyed := n.Image(), n.surveyed.Load()
	nodes, names := map[int32]config.Protection{}, map[int32]string{}
	for _, b := range image.Brokers() {
		if b.Declared {
			nodes[b.NodeID] = b.Enforces
		} else if surveyed != nil {
			if p, ok := (*surveyed)[b.NodeID]; ok {
				nodes[b.NodeID] = p
			}
		}
	}
	for id, gap := range cluster.Gaps(nodes) {
		names[id] = gap.String()
	}
	return names
}
