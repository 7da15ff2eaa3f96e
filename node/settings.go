package node

import (
	"millrace/meta/cluster"
	"millrace/meta/config"
)

// Settings returns the effective settings: the cluster's dynamic configs layered over this broker's static ones. The result is
// immutable; a change creates a new one.
func (n *Node) Settings() *config.Resolver { return n.settings.Load() }

// OnSettings calls f with the effective settings, now and after each change. Changes to the cluster state wait for f to return.
func (n *Node) OnSettings(f func(*config.Resolver)) {
	n.Cluster.Between(func(*cluster.Image) {
		n.onSettings = append(n.onSettings, f)
		f(n.Settings())
	})
}

// Reread applies this broker's static settings after they have been reloaded.
func (n *Node) Reread(static *config.Broker) {
	n.Cluster.Between(func(image *cluster.Image) {
		n.static = static
		n.onChange(cluster.Delta{Image: image, BrokerConfigs: true})
	})
}

func (n *Node) resolveSettings(image *cluster.Image) {
	r := config.NewResolver(n.static, image.BrokerConfigs(cluster.AllBrokers).Configs, image.BrokerConfigs(n.ID).Configs)
	n.settings.Store(r)
	n.Dirs.Configure(r)
	for _, f := range n.onSettings {
		f(r)
	}
}

// ShareConfig returns the effective settings of a share group. It takes some microseconds and allocates; the result is valid
// until the settings or the group configs change.
func (n *Node) ShareConfig(group string) config.Share {
	return n.Settings().Share(n.Image().GroupConfigs(group).Configs)
}
