package broker

import (
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"millrace/access/certs"
	"millrace/admin"
	"millrace/admin/metrics"
	"millrace/admin/schemas"
	"millrace/cmd/doctor"
	"millrace/internal/logs"
	"millrace/meta/config"
)

// openAdmin starts the admin endpoint before everything else, so that /readyz reports the progress of a long start.
func (b *Broker) openAdmin() error {
	if b.config.AdminListen == "" {
		return nil
	}
	o := admin.Options{
		Listen: b.config.AdminListen, Token: b.config.AdminToken, Write: b.config.AdminWrite, Login: b.config.AdminLogin,
		Healthy: b.Healthy, Ready: b.Ready, CaughtUp: b.caughtUp, Impaired: b.Impaired,
		Version: b.program.Version, Logger: logs.For(b.log, "admin"),
	}
	for _, l := range b.config.AdminListeners() {
		o.TLS = new(certs.Server) // dynamic configs are not known yet
		if _, err := o.TLS.Load(config.NewResolver(b.config, nil, nil).TLS(l)); !o.TLS.Loaded() {
			return fmt.Errorf("millrace.admin.listen with https://: %w", err)
		}
	}
	if host, _, _ := net.SplitHostPort(o.Listen); o.TLS == nil && !config.IsLoopback(host) {
		b.log.Warn("the admin endpoint carries credentials and records unencrypted: use https:// in millrace.admin.listen, or a TLS proxy",
			"address", o.Listen)
	}
	var err error
	b.admin, err = admin.Start(o)
	if errors.Is(err, syscall.EADDRINUSE) && b.config.KRaft && !b.config.AdminListenSet {
		// Kafka's config files for several nodes on one host do not set this port, so all of them would use the default.
		b.log.Warn("the default admin port is in use, so a free one is taken; millrace.admin.listen sets it", "address", o.Listen)
		o.Listen = "127.0.0.1:0"
		b.admin, err = admin.Start(o)
	}
	return err
}

// adminURL returns where the admin endpoint listens, or "" if it is off.
func (b *Broker) adminURL() string {
	if b.admin == nil {
		return ""
	}
	host, _, _ := net.SplitHostPort(b.config.AdminListen) // A certificate may be valid only for the configured name.
	_, port, _ := net.SplitHostPort(b.admin.Address())
	if b.config.AdminTLS {
		return "https://" + net.JoinHostPort(host, port)
	}
	return "http://" + net.JoinHostPort(host, port)
}

// showAdmin connects the admin page and the metrics to the running broker, and starts serving the admin queries of other nodes.
func (b *Broker) showAdmin() error {
	source := admin.Source{
		Node: b.node, Kafka: b.kafka, MQTT: b.mqtt, Mirror: b.mirror, Net: b.net.Metrics(), Pool: b.pool,
		Version: b.program.Version, Started: time.Now(),
		Schemas: schemas.New(b.config.SchemaRegistryURL, b.config.SchemaRegistryUserInfo),
		TLS:     b.certificates.servers[config.AdminListener],
		Healthy: func() error {
			if b.unusable() != nil { // The stall is the cause of a lost lease.
				return errors.Join(b.Impaired(), b.meta.Failed())
			}
			return errors.Join(b.Impaired(), b.meta.Failed(), b.node.Disconnected())
		},
	}
	if b.node.Clustered() {
		admin.AnswerPeers(source)
		doctor.AnswerPeers(b.node)
	}
	if b.admin == nil {
		return nil
	}
	b.admin.Show(source)
	return b.admin.Export(
		metrics.Kafka(b.kafka, b.node),
		metrics.Groups(b.kafka),
		metrics.Shares(b.kafka.Delivery()),
		metrics.Transactions(b.kafka.Groups(), b.node),
		metrics.Tier(b.node.Tier),
		metrics.Mirror(b.mirror),
		metrics.Net(b.net.Metrics()),
		metrics.Load(source.Kafka, source.Net, source.MQTT),
		metrics.MQTT(b.mqtt, b.config.MQTT.SessionsMax),
		metrics.Limits(b.config, b.dirs.Disks),
		metrics.Budgets(b.budgets()),
		metrics.Producers(&b.dirs.Producers.Metrics),
		metrics.Cluster(b.node),
		metrics.Topics(b.node),
		metrics.Health(b.node),
		metrics.Host(b.dirs.Disks),
		metrics.Forecast(b.node.Capacity.Disks),
		metrics.Damage(b.node),
		metrics.Store(b.node),
		metrics.Access(&b.node.Access.Metrics, b.access.auditDropped),
		metrics.TLS(b.net.Metrics(), b.mqtt, b.certificates.servers),
	)
}

// WriteMetricsTable writes a Markdown table of the metrics that the broker can export. It fails without an admin endpoint.
func (b *Broker) WriteMetricsTable(w io.Writer) error {
	if b.admin == nil {
		return errors.New("this broker has no metrics: start it with millrace.admin.listen")
	}
	return b.admin.WriteMetricsTable(w)
}

// storeCollectors export the metrics of each directory. Where there are several, each series names its directory.
func (b *Broker) storeCollectors() (list []prometheus.Collector) {
	stores := b.dirs.Stores()
	for _, s := range stores {
		name := ""
		if len(stores) > 1 {
			name = s.Dir()
		}
		list = append(list, metrics.Engine(s.Metrics(), s.Limits, s.Failed, name))
	}
	return append(list, metrics.Chunks(stores[0].ChunkCache()))
}
