package node

import (
	"millrace/meta/cluster"
	"millrace/meta/config"
)

// shardConfig returns the settings of a topic's shards.
func shardConfig(resolver *config.Resolver, t *cluster.Topic) *config.Topic {
	settings := resolver.For(t.Name).Topic(t.Configs)
	if t.Mirroring() { // Its log start follows the source's.
		settings = new(*settings)
		settings.CleanupDelete = false
	}

	if staysPlain(settings, t) {
		settings = new(*settings)
		settings.CompressAfter = -1
	}
	return settings
}

// staysPlain reports whether a topic ignores the brokers' default of config.CompressAfter. A wildcard subscription reads a compacted
// table of MQTT in the order of its keys, and would decode a chunk for each message.
func staysPlain(settings *config.Topic, t *cluster.Topic) bool {
	servesMQTT := settings.ClaimsMQTT || t.Name == config.MQTTDefaultTopic || isMQTTState(t.Name)
	return servesMQTT && settings.CleanupCompact && t.Configs[config.CompressAfter] == ""
}

// describeShardConfig returns the configs of a topic, with the values that shardConfig puts in force.
func describeShardConfig(resolver *config.Resolver, t *cluster.Topic) []config.Entry {
	entries := resolver.For(t.Name).DescribeTopic(t.Configs)
	if staysPlain(resolver.Topic(t.Configs), t) {
		config.Find(entries, config.CompressAfter).Apply("-1")
	}
	return entries
}
