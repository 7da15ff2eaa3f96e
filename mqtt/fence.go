package mqtt

import "millrace/meta/cluster"

// A node that was frozen or cut off must not append messages that their clients have since sent again to another node. That
// would duplicate a QoS 2 message, or replace a retained message with an older one. So a node that learns that it was fenced
// drops its clients and their unacknowledged messages. Appends that it has already sent are refused by node/partition.

// followCluster makes the loops sync after every change of the cluster state. A loop may skip versions, so followCluster also
// records the last version in which the node was fenced, or may have been.
func (s *Server) followCluster() {
	n := s.host.Node
	last := n.Image().Version
	n.Cluster.OnChange(func(d cluster.Delta) {
		if snapshot := d.Image.Version > last+1; snapshot || !d.Image.Live(n.ID) {
			s.fencedAt.Store(d.Image.Version)
		}
		last = d.Image.Version
		s.onLoops(func(l *loop) { l.catalog.Sync() })
	})
}

// CoordinatorChanged reports whether the coordinator's term changed between two cluster states. It is meant for
// partition.Options.Fences, because the wills and retained copies of a former coordinator must be refused as well.
func CoordinatorChanged(old, new *cluster.Image) bool {
	return coordinatorEpoch(old) != coordinatorEpoch(new)
}

func coordinatorEpoch(image *cluster.Image) int32 {
	if t := image.TopicByName([]byte(SessionsTopic)); t != nil {
		return t.Partitions[0].LeaderEpoch
	}
	return -1
}
