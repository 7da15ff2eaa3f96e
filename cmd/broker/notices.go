package broker

import (
	"strings"

	"millrace/meta/cluster"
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

// logFlushConfigs names config.AcksFsync to those who have set a flush config and may expect fewer fsyncs from it. It tells of
// the broker's default once, and otherwise of the topics that are new or have new configs.
func (b *Broker) logFlushConfigs(d cluster.Delta) {
	const (
		message = "flush.ms and flush.messages only add fsyncs: acks=all still waits for one where only one replica is in sync"
		remedy  = "to accept that a power failure loses acknowledged records, set " + config.AcksFsync + "=false"
	)
	settings := b.node.Settings()
	if settings.ExpectsFewerFsyncs(nil) {
		if !b.flushDefaultLogged {
			b.log.Info(message, "set_on", "the broker", "remedy", remedy)
		}
		b.flushDefaultLogged = true
		return
	}

	var topics []string
	for _, t := range d.Topics {
		if t.New != nil && (t.Old == nil || changesConfigs(t)) && settings.ExpectsFewerFsyncs(t.New.Configs) {
			topics = append(topics, t.New.Name)
		}
	}
	if len(topics) > 0 {
		b.log.Info(message, "set_on", "topic "+topics[0], "other_topics", len(topics)-1, "remedy", remedy)
	}
}

// warnOfReplicaShortage counts members rather than brokers, because the founders of a cluster register one by one.
func (b *Broker) warnOfReplicaShortage() {
	if reason := b.config.ReplicaShortage(max(1, len(b.meta.Members()), len(b.config.Cluster.Addresses))); reason != "" {
		b.log.Warn("topics cannot be created with the default replication factor", "reason", reason)
	}
}

func (b *Broker) warnOfWithheldCodecs() {
	if b.node.Settings().WithholdsCodecs() {
		b.log.Warn("topics are uncompressed by default, as "+config.KeepCompressed+" has decided, here or before the upgrade",
			"remedy", "once every consumer has the producers' codecs, run `millrace config set brokers compression.type=producer`")
	}
}
