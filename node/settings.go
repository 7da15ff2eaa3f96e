package node

import (
	"strconv"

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
	r := image.Settings(n.static, n.ID)
	n.settings.Store(r)
	n.Dirs.Configure(r)
	for _, f := range n.onSettings {
		f(r)
	}
}

// DescribeTopic returns every config of a topic, with the min.insync.replicas that applies to it. The settings alone cannot tell that,
// since it depends on the feature level, the replication factor and the other brokers.
func (n *Node) DescribeTopic(t *cluster.Topic) []config.Entry {
	entries := describeShardConfig(n.Settings(), t)
	if n.Clustered() {
		config.Find(entries, config.MinInsyncReplicas).Apply(strconv.Itoa(n.MinISR(t)))
	}
	return entries
}

// DescribeBroker returns every setting of a broker. Where it sets no min.insync.replicas or default.replication.factor, they
// are those of the cluster as it is now.
func (n *Node) DescribeBroker(settings *config.Resolver) []config.Entry {
	entries := settings.DescribeBroker(true /* own */)
	if !n.Clustered() {
		return entries
	}

	factor := int(n.NewTopic("").ReplicationFactor)
	if e := config.Find(entries, config.MinInsyncReplicas); e.Source == config.SourceDefault {
		e.Apply(strconv.Itoa(n.Image().DefaultMinISR(factor)))
	}
	if e := config.Find(entries, "default.replication.factor"); e.Source == config.SourceDefault {
		e.Apply(strconv.Itoa(factor))
	}
	return entries
}

// MinISR returns the min.insync.replicas of a topic in a cluster. If its partitions differ, it is the highest, so that a tool which
// sets it weakens none. A topic without partitions stands for a new one with the default replication factor.
func (n *Node) MinISR(t *cluster.Topic) int {
	minISR := n.Image().MinISR(t)
	if len(t.Partitions) == 0 {
		return minISR.For(int(n.NewTopic(t.Name).ReplicationFactor))
	}
	return minISR.Highest(t)
}

// ShareConfig returns the effective settings of a share group. It takes some microseconds and allocates; the result is valid
// until the settings or the group configs change.
func (n *Node) ShareConfig(group string) config.Share {
	return n.Settings().Share(n.Image().GroupConfigs(group).Configs)
}
