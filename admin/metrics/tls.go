package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"millrace/access/certs"
	"millrace/mqtt"
	"millrace/netio"
)

// TLS exports the handshakes of Kafka and MQTT clients, and the certificate of each listener.
func TLS(kafka *netio.Metrics, devices *mqtt.Server, servers map[string]*certs.Server) prometheus.Collector {
	c := &collector{}
	both := func(read func(*netio.Metrics) int64) function {
		return func() int64 {
			if m := devices.Metrics().Net; m != nil {
				return read(kafka) + read(m)
			}
			return read(kafka)
		}
	}
	c.counter("tls_handshakes_failed_total", "TLS handshakes that failed or timed out, and connections with TLS on one side only.",
		both(func(m *netio.Metrics) int64 { return m.Closed(netio.CauseTLS) }))
	c.counter("tls_handshakes_total", "TLS handshakes completed.", both(func(m *netio.Metrics) int64 { return m.Handshakes.Load() }))
	c.gauge("tls_handshakes_open", "Connections whose TLS handshake is not finished.",
		both(func(m *netio.Metrics) int64 { return m.HandshakesOpen.Load() }))
	expires := c.describe("tls_certificate_expires_seconds",
		"Time until the listener's certificate chain expires; negative afterwards.", "listener")
	failing := c.describe("tls_reload_failing", "1 while the listener's keystore or truststore is unusable.", "listener")
	c.reads = append(c.reads, func(out chan<- prometheus.Metric) {
		for name, s := range servers {
			var failed float64
			if s.Failing() {
				failed = 1
			}
			out <- prometheus.MustNewConstMetric(expires, prometheus.GaugeValue, time.Until(s.Expires()).Seconds(), name)
			out <- prometheus.MustNewConstMetric(failing, prometheus.GaugeValue, failed, name)
		}
	})
	return c
}
