package mqtt

import (
	"time"

	"millrace/meta/cluster"
	"millrace/mqtt/metrics"
	"millrace/mqtt/packet"
	"millrace/mqtt/sys"
	"millrace/netio"
)

// Metrics is a snapshot of one node's MQTT counters.
type Metrics struct {
	Clients       int64 // Connected clients.
	Subscriptions int64 // Subscriptions of connected clients, plus one for each shared group.
	// Queued counts the messages for connected clients and shared groups that are unsent or unacknowledged, and Lag the
	// records that they have yet to examine. Both are up to half a second old.
	Queued int64
	Lag    int64

	// These are 0 except on the coordinator, where they cover the whole cluster.
	Sessions        int64
	OfflineSessions int64
	SharedGroups    int64
	Retained        int64
	QueuedBytes     int64          // The size of the copied messages, as counted against millrace.mqtt.queue.bytes.max.
	Offline         OfflineBacklog // The result of the last pass over the sessions.

	// These are totals since the server started.
	Published        int64            // Messages that were committed.
	Refused          int64            // Messages that were not stored.
	Delivered        int64            // PUBLISH packets sent.
	SkippedStale     int64            // QoS 0 deliveries dropped for subscribers that were far behind.
	SkippedExpired   int64            // Deliveries dropped because the message had expired.
	SkippedTooLarge  int64            // Deliveries dropped because they exceeded the client's Maximum Packet Size.
	Scanned          int64            // Records read by subscribers that were behind, and by the retained index.
	Overtaken        int64            // Records that were deleted before a session had examined them.
	Abandoned        int64            // Sessions that were ended because of such records.
	Unnamed          int64            // Records without a legal topic name; only the coordinator counts them.
	RetainedOverflow int64            // Retained messages that the index had no room for.
	Disconnects      map[string]int64 // Connections that the server refused or closed, by reason.

	ThrottledPublishers, ThrottledSubscribers int64 // How often a client had to wait for its quota.

	Net *netio.Metrics // The live network counters, or nil on a node that has not started its loops.
}

// OfflineBacklog sums up the backlog of the offline sessions.
type OfflineBacklog = metrics.OfflineBacklog

// Budgets returns the live figures of the memory budgets.
func (s *Server) Budgets() *metrics.Budgets { return &s.host.Metrics.Budgets }

// Metrics returns the current values. It does not block.
func (s *Server) Metrics() Metrics {
	c := &s.host.Metrics
	m := Metrics{
		Clients:              c.Clients.Load(),
		Subscriptions:        c.Subscriptions.Load(),
		Sessions:             c.Sessions.Load(),
		OfflineSessions:      c.Offline.Load(),
		SharedGroups:         c.Groups.Load(),
		Retained:             c.Retained.Load(),
		QueuedBytes:          c.QueuedBytes.Load(),
		Published:            c.Published.Load(),
		Refused:              c.Refused.Load(),
		Delivered:            c.Delivered.Load(),
		SkippedStale:         c.SkippedStale.Load(),
		SkippedExpired:       c.SkippedExpired.Load(),
		SkippedTooLarge:      c.SkippedTooLarge.Load(),
		Scanned:              c.Scanned.Load(),
		Overtaken:            c.Overtaken.Load(),
		Abandoned:            c.Abandoned.Load(),
		Unnamed:              c.Unnamed.Load(),
		RetainedOverflow:     c.RetainedOverflow.Load(),
		Disconnects:          map[string]int64{},
		ThrottledPublishers:  c.Throttled[cluster.ProducerByteRate].Load(),
		ThrottledSubscribers: c.Throttled[cluster.ConsumerByteRate].Load(),
	}
	if b := c.OfflineBacklog.Load(); b != nil {
		m.Offline = *b
	}
	for i := range metrics.LoopsMax {
		m.Queued += c.Queued[i].Load()
		m.Lag += c.Lag[i].Load()
	}
	for reason := range c.Disconnects {
		if n := c.Disconnects[reason].Load(); n > 0 {
			m.Disconnects[metrics.ReasonName(packet.Reason(reason))] = n
		}
	}
	if s.isStarted() {
		m.Net = s.net.Metrics()
	}
	return m
}

// sample returns the counters from which the $SYS figures are computed.
func (s *Server) sample(now time.Time) sys.Sample {
	m, sockets := s.Metrics(), s.net.Metrics()
	sample := sys.Sample{
		Version: s.options.Version, Uptime: now.Sub(s.began),
		Connected: m.Clients, ConnectedMax: s.host.Metrics.ClientsMax.Load(),
		Sockets: sockets.ConnectionsOpen.Load(), Subscriptions: m.Subscriptions,
		Sessions: m.Sessions, OfflineSessions: m.OfflineSessions, Retained: m.Retained, SharedGroups: m.SharedGroups,
	}
	sample.Totals = sys.Totals{
		sys.BytesReceived:   sockets.BytesIn.Load(),
		sys.BytesSent:       sockets.BytesOut.Load(),
		sys.SocketsOpened:   sockets.ConnectionsTotal.Load(),
		sys.PacketsReceived: sockets.FramesIn.Load(),
		sys.PacketsSent:     m.Delivered,
		sys.PublishReceived: m.Published + m.Refused,
		sys.PublishSent:     m.Delivered,
		sys.PublishDropped:  m.SkippedStale + m.SkippedExpired + m.SkippedTooLarge,
	}
	for i := range sample.Totals {
		sample.Totals[i] += s.host.Metrics.Totals[i].Load()
	}
	return sample
}
