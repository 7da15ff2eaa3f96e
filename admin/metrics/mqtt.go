package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"millrace/mqtt"
)

// MQTT exports this node's MQTT clients and, on the coordinator, the cluster's sessions.
func MQTT(s *mqtt.Server, sessionsMax int) prometheus.Collector {
	c := &collector{}
	gauge := func(name, help string, read function) { c.gauge("mqtt_"+name, help, read) }
	counter := func(name, help string, read function) { c.counter("mqtt_"+name+"_total", help, read) }
	const coordinator = " Only the coordinator counts them."
	gauge("clients", "Connected MQTT clients.", func() int64 { return s.Metrics().Clients })
	gauge("subscriptions", "Subscriptions of connected clients, and one for each shared group.",
		func() int64 { return s.Metrics().Subscriptions })
	gauge("queued_messages", "Messages for connected clients and shared groups that are unsent or unacknowledged.",
		func() int64 { return s.Metrics().Queued })
	gauge("lag_records", "Records that connected clients and shared groups have yet to match against their filters.",
		func() int64 { return s.Metrics().Lag })
	gauge("connections_waiting", "MQTT connections whose large packet waits for memory.", func() int64 {
		if net := s.Metrics().Net; net != nil {
			return net.ConnectionsWaiting.Load()
		}
		return 0
	})
	gauge("sessions", "Sessions of the cluster, connected or offline."+coordinator, func() int64 { return s.Metrics().Sessions })
	gauge("sessions_limit", "Limit of MQTT sessions.", func() int64 { return int64(sessionsMax) })
	gauge("sessions_offline", "Sessions without a connection."+coordinator, func() int64 { return s.Metrics().OfflineSessions })
	gauge("offline_subscriptions", "Subscriptions of offline sessions."+coordinator,
		func() int64 { return s.Metrics().Offline.Subscriptions })
	gauge("offline_queued_messages", "Messages that offline sessions left unsent or unacknowledged."+coordinator,
		func() int64 { return s.Metrics().Offline.Queued })
	gauge("offline_lag_records",
		"Messages queued for offline sessions, plus records that they have yet to match, summed over the sessions."+coordinator,
		func() int64 { return s.Metrics().Offline.Lag })
	gauge("offline_lag_max_records", "The largest lag of one offline session."+coordinator,
		func() int64 { return s.Metrics().Offline.LagMax })
	gauge("offline_overtaken_sessions", "Offline sessions whose next record has been deleted."+coordinator,
		func() int64 { return s.Metrics().Offline.Overtaken })
	gauge("offline_queued_bytes",
		"Bytes of messages kept beyond retention for offline sessions, as millrace.mqtt.queue.bytes.max counts them."+coordinator,
		func() int64 { return s.Metrics().QueuedBytes })
	gauge("shared_groups", "Shared subscriptions."+coordinator, func() int64 { return s.Metrics().SharedGroups })
	gauge("retained_messages", "Retained messages."+coordinator, func() int64 { return s.Metrics().Retained })
	counter("published_messages", "Messages from MQTT clients that were committed.", func() int64 { return s.Metrics().Published })
	counter("refused_messages", "Messages from MQTT clients that were not stored.", func() int64 { return s.Metrics().Refused })
	counter("delivered_messages", "PUBLISH packets sent.", func() int64 { return s.Metrics().Delivered })
	counter("scanned_records", "Records read again from the log, for subscribers that were behind or to find retained messages.",
		func() int64 { return s.Metrics().Scanned })
	counter("overtaken_records", "Records deleted before a session had examined them, whether or not they matched.",
		func() int64 { return s.Metrics().Overtaken })
	counter("abandoned_sessions", "Sessions ended because retention deleted records that they may not have received.",
		func() int64 { return s.Metrics().Abandoned })
	counter("unnamed_records", "Records whose key is not a valid MQTT topic name."+coordinator,
		func() int64 { return s.Metrics().Unnamed })
	counter("retained_overflows", "Retained messages beyond millrace.mqtt.retained.index.bytes.max.",
		func() int64 { return s.Metrics().RetainedOverflow })
	c.addMQTTTraffic(s)
	return c
}

// addMQTTTraffic adds the counters that are read together, from one snapshot of the server's metrics.
func (c *collector) addMQTTTraffic(s *mqtt.Server) {
	skipped := c.describe("mqtt_skipped_messages_total",
		"Messages not delivered: QoS 0 to a subscriber far behind (stale), expired, or too large for the client.", "reason")
	disconnects := c.describe("mqtt_disconnects_total", "Connections that the broker refused or closed.", "reason")
	throttled := c.describe("mqtt_throttled_total", "Times an MQTT client was throttled, by the quota exceeded.", "quota")
	received := c.describe("mqtt_received_bytes_total", "Bytes received from MQTT clients.")
	sent := c.describe("mqtt_sent_bytes_total", "Bytes sent to MQTT clients.")
	c.reads = append(c.reads, func(out chan<- prometheus.Metric) {
		emit := func(d *prometheus.Desc, n int64, labels ...string) {
			out <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(n), labels...)
		}
		m := s.Metrics()
		emit(skipped, m.SkippedStale, "stale")
		emit(skipped, m.SkippedExpired, "expired")
		emit(skipped, m.SkippedTooLarge, "too_large")
		emit(throttled, m.ThrottledPublishers, "producer_byte_rate")
		emit(throttled, m.ThrottledSubscribers, "consumer_byte_rate")
		for reason, n := range m.Disconnects {
			emit(disconnects, n, reason)
		}
		if m.Net != nil {
			emit(received, m.Net.BytesIn.Load())
			emit(sent, m.Net.BytesOut.Load())
		}
	})
}
