package broker

import (
	"errors"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"millrace/cmd/admin"
)

// showAdmin fills the admin page.
func (b *Broker) showAdmin() {
	b.admin.Show(admin.Source{
		Node: b.node, Kafka: b.kafka, Net: b.net.Metrics(), Pool: b.pool,
		Healthy: func() error { return errors.Join(b.Impaired(), b.meta.Failed()) }, Version: b.program.Version, Started: time.Now(),
	})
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
