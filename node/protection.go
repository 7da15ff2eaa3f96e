package node

import (
	"context"

	"millrace/meta/cluster"
	"millrace/meta/config"
)

// DeclareProtection records in the cluster state which security measures this broker enforces. It does nothing if the record is
// up to date.
func (n *Node) DeclareProtection(ctx context.Context, waived config.Protection) error {
	image, own := n.Image(), n.Config.Protection()
	if !image.Current(n.session) {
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

// Unprotected returns, by node id, the security measures that a broker does not enforce although another broker does. The map
// is empty unless the cluster is only partly secured.
func (n *Node) Unprotected() map[int32]string {
	nodes, names := map[int32]config.Protection{}, map[int32]string{}
	for _, b := range n.Image().Brokers() {
		if b.Declared {
			nodes[b.NodeID] = b.Enforces
		}
	}
	for id, gap := range cluster.Gaps(nodes) {
		names[id] = gap.String()
	}
	return names
}
