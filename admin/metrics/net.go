package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"millrace/internal/escape"
	"millrace/netio"
)

// Net exports connections, frames and back-pressure.
func Net(m *netio.Metrics) prometheus.Collector {
	c := &collector{}
	c.gauge("net_connections", "Open connections.", &m.ConnectionsOpen)
	c.gauge("net_connections_limit", "Effective limit of open connections.", &m.ConnectionsMax)
	c.counter("net_connections_total", "Connections accepted.", &m.ConnectionsTotal)
	c.counter("net_connections_refused_total", "Connections refused because the broker was at its connection limit.", &m.RefusedTotal)
	c.counter("net_connections_refused_address_total",
		"Connections refused because their address was at its connection limit.", &m.RefusedPerAddress)
	c.counter("net_connections_refused_rate_total",
		"Connections refused because their address far exceeded its connection_creation_rate.", &m.RefusedRate)
	c.counter("net_connections_held_total",
		"Connections delayed because their address exceeded its connection_creation_rate.", &m.ConnectionsHeld)
	c.counter("net_connections_moved_total", "Moves of connections between event loops, as the load changes.", &m.ConnectionsMoved)
	c.gauge("net_connections_muted", "Connections that are muted because they exceeded a quota or outran followers.", &m.ConnectionsMuted)
	c.counter("net_accept_pauses_total", "Times accepting paused for lack of file descriptors or memory.", &m.AcceptPauses)
	c.counter("net_accept_holds_total", "Times accepting waited for max.connection.creation.rate.", &m.AcceptHolds)
	c.gauge("net_connection_rate_limit", "Limit of new connections per second; 0 if there is none.", &m.ConnectionRateMax)
	c.counter("net_received_bytes_total", "Bytes received.", &m.BytesIn)
	c.counter("net_sent_bytes_total", "Bytes sent.", &m.BytesOut)
	c.counter("net_frames_total", "Request frames received.", &m.FramesIn)
	c.gauge("net_inflight_bytes", "Bytes of requests being received or answered.", function(m.BudgetBytes))
	c.gauge("net_outbound_bytes", "Bytes of responses waiting to be sent.", &m.OutboundBytes)
	c.gauge("net_connections_waiting", "Connections paused because queued.max.request.bytes is used up.", &m.ConnectionsWaiting)
	c.counter("net_pauses_inflight_total", "Times a connection was paused because queued.max.request.bytes was used up.", &m.PausesInflight)
	c.counter("net_pauses_outbound_total",
		"Times a connection was paused because it had too many unsent response bytes.", &m.PausesOutbound)
	c.counter("net_pauses_exchanges_total",
		"Times a connection was paused because it had too many requests in progress.", &m.PausesExchanges)
	closed := c.describe("net_connections_closed_total", "Connections closed, by cause.", "cause")
	open := c.describe("net_listener_connections", "Open connections, by listener.", "listener")
	c.reads = append(c.reads, func(out chan<- prometheus.Metric) {
		for name, n := range m.ByListener {
			sendGauge(out, open, n.Load(), escape.Label(name))
		}
		for _, cause := range netio.Causes() {
			out <- prometheus.MustNewConstMetric(closed, prometheus.CounterValue, float64(m.Closed(cause)), cause.String())
		}
	})
	return c
}
