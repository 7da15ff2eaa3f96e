package admin

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"millrace/access/certs"
	"millrace/netio"
)

// TLS exports handshakes, and the certificate of each listener.
func TLS(m *netio.Metrics, servers map[string]*certs.Server) prometheus.Collector {
	c := &collector{}
	c.counter("tls_handshakes_total", "TLS handshakes completed.", &m.Handshakes)
	c.gauge("tls_handshakes_open", "Connections whose TLS handshake is not finished.", &m.HandshakesOpen)
	expires := c.describe("tls_certificate_expires_seconds", "Time until the listener's certificate chain expires; negative afterwards.", "listener")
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
