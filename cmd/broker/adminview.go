package broker

import (
	"errors"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"millrace/cmd/admin"
	"millrace/cmd/doctor"
)

// showAdmin fills the admin page and the metrics, and answers the admin pages of other nodes.
func (b *Broker) showAdmin() error {
	source := admin.Source{
		Node: b.node, Kafka: b.kafka, Net: b.net.Metrics(), Pool: b.pool, Version: b.program.Version, Started: time.Now(),
		Healthy: func() error { return errors.Join(b.Impaired(), b.meta.Failed(), b.node.Disconnected()) },
	}
	if b.node.Clustered() {
		admin.AnswerPeers(source)
		doctor.AnswerPeers(b.node)
	}
	if b.admin == nil {
		return nil
	}
	b.admin.Show(source)
	return b.admin.Export(admin.Kafka(b.kafka, b.node), admin.Groups(b.kafka.Groups()), admin.Net(b.net.Metrics()),
		admin.Limits(b.config, b.dirs.Disks), admin.Cluster(b.node), admin.Access(&b.node.Access.Metrics, b.access.auditDropped), admin.TLS(b.net.Metrics(), b.certificates.servers))
}

// storeCollectors export the metrics of each directory. Where there are several, each series names its directory.
func (b *Broker) storeCollectors() (list []prometheus.Collector) {
	stores := b.dirs.Stores()
	for _, s := range stores {
		name := ""
		if len(stores) > 1 {
			name = s.Dir()
		}
		list = append(list, admin.Engine(s.Metrics(), s.Limits, s.Failed, name))
	}
	return list
}
