package mqtt

import (
	"slices"

	"millrace/meta/cluster"
	"millrace/mqtt/packet"
	"millrace/mqtt/session"
)

// fencing keeps a node that was frozen or cut off from appending messages that their clients have since repeated
// elsewhere. Such an append would duplicate a QoS 2 message, or replace a retained message by an older one.
//
// A session is taken from a node only after a change of the cluster state: the node is fenced or registers again. So:
//   - a node that learns of its fencing drops its clients and their unacknowledged messages;
//   - a leader refuses appends that were sent without knowledge of the last such change;
//   - a leader serves reads only once it knows as much as the reader, so no such append follows a search for a repeat.
type fencing struct {
	fencings int    // how often the loop has dropped its clients
	barrier  uint64 // the oldest version of the cluster state under which an append may have been sent

	linksOpened uint64
	newestLink  map[address]uint64 // by sender
}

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
	if old == nil || !slices.Equal(old.Brokers(), l.image.Brokers()) || coordinatorEpoch(old) != coordinatorEpoch(l.image) {
		l.barrier = l.image.Version
	}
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

// coordinatorEpoch is part of the barrier because a former coordinator's wills and retained copies are stale too.
func coordinatorEpoch(image *cluster.Image) int32 {
	if t := image.TopicByName([]byte(SessionsTopic)); t != nil {
		return t.Partitions[0].LeaderEpoch
	}
	return -1
}

// inStep reports whether a partition's leader may serve a request now.
func (l *loop) inStep(q *request) bool {
	if q.Op == opAppend {
		return q.Version >= l.barrier
	}
	return q.Version <= l.image.Version
}

// superseded reports whether a later link of the same sender has been heard. A delayed request on the earlier one could
// replace a session by an older save.
func (f *fencing) superseded(id linkID) bool {
	if id.Serial < f.newestLink[id.From] {
		return true
	}
	if f.newestLink == nil {
		f.newestLink = map[address]uint64{}
	}
	f.newestLink[id.From] = id.Serial
	return false
}

// dropFenced removes the messages of fenced connections. No batch may be in flight.
func (a *appender) dropFenced() {
	l := a.feed.loop
	if l.sync(); a.fencings == l.fencings {
		return
	}
	if a.fencings = l.fencings; a.inDoubt { // the next batch must not pass for a repeat of this one
		a.producer.Epoch, a.producer.Sequence, a.inDoubt = a.producer.Epoch+1, 0, false
	}
	a.shed(func(c *conn, _ uint32) bool { return c.session.Fenced() })
}
