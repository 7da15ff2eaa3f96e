package mqtt

import (
	"millrace/meta/cluster"
	"millrace/mqtt/packet"
	"millrace/mqtt/session"
)

// A node that was frozen or cut off must not append messages that their clients have since repeated elsewhere: that would
// duplicate a QoS 2 message, or replace a retained message by an older one. So a node that learns of its fencing drops its
// clients and their unacknowledged messages. What it has sent by then is refused by the fence of node/partition.

// followCluster passes changes to the loops. These may skip versions, so it notes the last in which the node was fenced.
func (s *Server) followCluster() {
	last := s.node.Image().Version
	s.node.Cluster.OnChange(func(d cluster.Delta) {
		if snapshot := d.Image.Version > last+1; snapshot || !d.Image.Live(s.node.ID) {
			s.fencedAt.Store(d.Image.Version)
		}
		last = d.Image.Version
		s.onLoops((*loop).sync)
	})
}

// fence handles the step from an older cluster state to the loop's current one.
func (l *loop) fence(old *cluster.Image) {
	if old == nil || old.Live(l.node.ID) && l.alive(l.self) && l.server.fencedAt.Load() <= old.Version {
		return
	}
	l.fencings++
	for _, c := range l.conns {
		if c.session.Phase() >= session.Serving {
			c.session.Fence()
			c.end(packet.Unavailable)
		}
	}
}

// CoordinatorChanged is for partition.Options.Fences: a former coordinator's wills and retained copies are stale too.
func CoordinatorChanged(old, new *cluster.Image) bool {
	return coordinatorEpoch(old) != coordinatorEpoch(new)
}

func coordinatorEpoch(image *cluster.Image) int32 {
	if t := image.TopicByName([]byte(SessionsTopic)); t != nil {
		return t.Partitions[0].LeaderEpoch
	}
	return -1
}
