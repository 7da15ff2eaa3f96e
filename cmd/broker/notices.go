package broker

import (
	"strings"

	"millrace/meta/config"
)

// logNotices reports the settings that are not used as they were written, or that are exposed.
func (b *Broker) logNotices(settings *config.Broker) {
	for _, n := range settings.Notices {
		message := "setting is not used as written"
		if n.Literal {
			message = "setting is taken literally"
		}
		b.log.Warn(message, "setting", n.Name, "origin", n.Origin, "reason", n.Text)
	}
	for _, name := range settings.Exposed() {
		b.log.Warn("other users can read a secret on the command line", "remedy", "put it in a file and set "+name+".file")
	}
	if settings.Cluster.PreviousSecretFile != "" {
		b.log.Warn("the previous cluster secret is still accepted",
			"remedy", "once all nodes have the new one, restart each without millrace.cluster.previous.secret.file")
	}
	if settings.Cluster.Enabled && settings.Cluster.PlainReplication {
		b.log.Info("replication is not encrypted to nodes that allow that too", "setting", config.ReplicationEncryption)
	}
	if names := settings.Inactive(); len(names) > 0 {
		b.log.Info("settings have no meaning here; `millrace docs inactive-settings` says why", "settings", strings.Join(names, ","))
	}
}

// warnOfReplicaShortage counts members rather than brokers, because the founders of a cluster register one by one.
func (b *Broker) warnOfReplicaShortage() {
	if reason := b.config.ReplicaShortage(max(1, len(b.meta.Members()), len(b.config.Cluster.Addresses))); reason != "" {
		b.log.Warn("topics cannot be created with the default replication factor", "reason", reason)
	}
}
