package node

import (
	"millrace/meta/cluster"
	"millrace/meta/config"
)

// Settings returns the settings in force: the cluster's dynamic configs over this broker's own. The result is
// immutable; a change makes a new one.
func (n *Node) Settings() *config.Resolver { return n.settings.Load() }

// OnSettings calls f with the settings in force, now and after each change. Changes of the cluster state wait for f.
func (n *Node) OnSettings(f func(*config.Resolver)) {
	n.Cluster.Between(func(*cluster.Image) {
		n.onSettings = append(n.onSettings, f)
		f(n.Settings())
	})
}

// Reread puts this broker's own settings in force after they were read again.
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

// ShareConfig returns the values in force for a share group. It takes some microseconds and allocates; the result holds until the
// settings or the group configs change.
func (n *Node) ShareConfig(group string) config.Share {
	return n.Settings().Share(n.Image().GroupConfigs(group).Configs)
}
