package mqtt

import (
	"fmt"
	"sync/atomic"

	"millrace/meta/cluster"
	"millrace/mqtt/packet"
	"millrace/mqtt/sys"
	"millrace/netio"
	"millrace/perf"
)

// Metrics is a snapshot of one node's figures.
type Metrics struct {
	Clients       int64 // connected
	Subscriptions int64 // of connected clients, and one for each shared group
	Queued        int64 // messages that wait for connected clients and shared groups or for their acknowledgement
	Lag           int64 // records that those have yet to examine; both are up to half a second old

	// These are 0 except on the coordinator, where they cover the cluster.
	Sessions        int64
	OfflineSessions int64
	SharedGroups    int64
	Retained        int64
	QueuedBytes     int64          // of the messages kept for offline sessions, as millrace.mqtt.queue.bytes.max counts them
	Offline         OfflineBacklog // as of the last pass over the sessions

	// Totals since the start.
	Published        int64            // messages committed
	Refused          int64            // messages not stored
	Delivered        int64            // PUBLISH packets sent
	SkippedStale     int64            // QoS 0 deliveries dropped for subscribers far behind
	SkippedExpired   int64            // deliveries past their message expiry
	SkippedTooLarge  int64            // deliveries above the client's Maximum Packet Size
	Scanned          int64            // records read by subscribers that were behind, and to find retained messages
	Overtaken        int64            // records deleted before a session had examined them
	Abandoned        int64            // sessions ended for that
	Unnamed          int64            // records whose key is no topic name; counted by the coordinator
	RetainedOverflow int64            // retained messages that the index had no room for
	Disconnects      map[string]int64 // connections that the server refused or closed, by reason

	ThrottledPublishers, ThrottledSubscribers int64 // times that a client had to wait for its quota

	Net *netio.Metrics // live counters; nil on a node that has not started its loops
}

type counters struct {
	clients, clientsMax, subscriptions               atomic.Int64
	queued, lag                                      [loopsMax]atomic.Int64
	sessions, offline, groups, retained, queuedBytes atomic.Int64
	published, refused, delivered, scanned           perf.Counter
	skippedStale, skippedExpired, skippedTooLarge    atomic.Int64
	overtaken, abandoned, unnamed, retainedOverflow  atomic.Int64
	throttled                                        [cluster.ConnectionCreationRate]atomic.Int64 // by quota
	disconnects                                      [256]atomic.Int64
	totals                                           [len(sys.Totals{})]atomic.Int64 // the sums of statistics.counted
	offlineBacklog                                   atomic.Pointer[OfflineBacklog]
}

// Metrics returns the current figures. It does not block.
func (s *Server) Metrics() Metrics {
	c := &s.metrics
	m := Metrics{
		Clients: c.clients.Load(), Subscriptions: c.subscriptions.Load(),
		Sessions: c.sessions.Load(), OfflineSessions: c.offline.Load(), SharedGroups: c.groups.Load(), Retained: c.retained.Load(),
		QueuedBytes: c.queuedBytes.Load(), Abandoned: c.abandoned.Load(),
		Published: c.published.Load(), Refused: c.refused.Load(), Delivered: c.delivered.Load(), Scanned: c.scanned.Load(),
		SkippedStale: c.skippedStale.Load(), SkippedExpired: c.skippedExpired.Load(), SkippedTooLarge: c.skippedTooLarge.Load(),
		Overtaken: c.overtaken.Load(), Unnamed: c.unnamed.Load(), RetainedOverflow: c.retainedOverflow.Load(), Disconnects: map[string]int64{},
	}
	if b := c.offlineBacklog.Load(); b != nil {
		m.Offline = *b
	}
	m.ThrottledPublishers, m.ThrottledSubscribers = c.throttled[cluster.ProducerByteRate].Load(), c.throttled[cluster.ConsumerByteRate].Load()
	for i := range loopsMax {
		m.Queued += c.queued[i].Load()
		m.Lag += c.lag[i].Load()
	}
	for reason := range c.disconnects {
		if n := c.disconnects[reason].Load(); n > 0 {
			m.Disconnects[reasonName(packet.Reason(reason))] = n
		}
	}
	if s.isStarted() {
		m.Net = s.net.Metrics()
	}
	return m
}

func (l *loop) reportBacklog() {
	var queued, lag int64
	for r := range l.readers {
		if len(r.subscriptions) > 0 {
			queued += int64(r.queue.Len() + r.unacknowledged())
			lag += r.lag()
		}
	}
	l.server.metrics.queued[l.self.Loop].Store(queued)
	l.server.metrics.lag[l.self.Loop].Store(lag)
}

func (r *reader) unacknowledged() int {
	if c, ok := r.sink.(*conn); ok {
		return len(c.session.Inflight())
	}
	return 0
}

func (r *reader) lag() (records int64) {
	for i := 0; r.behind > 0 && i < len(r.cursors); i++ {
		if c := r.cursors[i]; !c.live && c.next >= 0 {
			e := c.feed.extent()
			records += max(e.end-max(c.next, e.start), 0)
		}
	}
	return records
}

// reportOvertaken reports records that were deleted before a subscriber got to them.
func (f *feed) reportOvertaken(records int64) {
	f.loop.server.metrics.overtaken.Add(records)
	f.loop.server.warn("records were deleted before an MQTT session read them; raise the topic's retention to keep them",
		"topic", f.topic.Name, "partition", f.id.Partition, "records", records)
}

// reportAbandoned advises raising a bound of the copies only if count or bytes has reached it.
func (l *loop) reportAbandoned(id string, count int, bytes int64) {
	clientID, _ := splitSessionKey(id)
	message := "MQTT session ended, because retention deleted records that it may have been owed: raise the topic's retention"
	if count >= l.server.config.QueueMessagesMax {
		message += " or millrace.mqtt.queue.messages.max"
	} else if bytes >= l.server.config.QueueBytesMax {
		message += " or millrace.mqtt.queue.bytes.max"
	}
	l.server.metrics.abandoned.Add(1)
	l.server.warn(message, "client_id", clientID)
}

var reasonNames = map[packet.Reason]string{
	packet.Malformed: "malformed_packet", packet.ProtocolError: "protocol_error", packet.UnsupportedVersion: "unsupported_version",
	packet.InvalidClientID: "invalid_client_id", packet.BadCredentials: "bad_credentials", packet.NotAuthorized: "not_authorized",
	packet.Unavailable: "unavailable", packet.ShuttingDown: "shutting_down", packet.BadAuthMethod: "bad_authentication_method",
	packet.KeepAliveTimeout: "keep_alive_timeout", packet.TakenOver: "session_taken_over", packet.InvalidName: "invalid_topic_name",
	packet.ReceiveMaxExceeded: "receive_maximum_exceeded", packet.InvalidAlias: "invalid_topic_alias",
	packet.TooLarge: "packet_too_large", packet.QuotaExceeded: "quota_exceeded",
}

func reasonName(r packet.Reason) string {
	if name, ok := reasonNames[r]; ok {
		return name
	}
	return fmt.Sprintf("%#x", byte(r))
}
