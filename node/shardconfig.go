package node

import (
	"millrace/meta/cluster"
	"millrace/meta/config"
)

// shardConfig returns the settings of a topic's shards.
func shardConfig(resolver *config.Resolver, t *cluster.Topic) *config.Topic {
	settings := resolver.Topic(t.Configs)
	if t.Mirroring() { // Its log start follows the source's.
		settings = new(*settings)
		settings.CleanupDelete = false
	}

	// A wildcard subscription reads such a table in the order of its keys, and would decode a chunk for each message.
	servesMQTT := settings.ClaimsMQTT || t.Name == config.MQTTDefaultTopic || isMQTTState(t.Name)
	if servesMQTT && settings.CleanupCompact && t.Configs[config.CompressAfter] == "" {
		settings = new(*settings)
		settings.CompressAfter = -1
	}
	return settings
}
