package bench

import (
	"cmp"
	"context"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// These are the ways in which the brokers of a cluster send each other records.
const (
	ReplicationTLS     = "TLS"
	ReplicationPlain   = "plain text"
	ReplicationUnknown = "unknown"
)

// Replication asks a broker of the options' cluster for its settings, and returns how they make it replicate. It returns "" for a
// single broker or one that does not answer.
func Replication(ctx context.Context, o Options) string {
	r := &runner{options: o}
	a, err := connect(ctx, o.Broker, namePrefix, r.clientOptions()...)
	if err != nil {
		return "" // The first run reports it.
	}
	defer a.close()
	if !a.clustered() {
		return ""
	}

	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	brokers, err := a.adm.ListBrokers(ctx)
	if err != nil || len(brokers) == 0 {
		return ReplicationUnknown
	}
	described, err := a.adm.DescribeBrokerConfigs(ctx, brokers[0].NodeID)
	if err != nil || len(described) == 0 {
		return ReplicationUnknown
	}
	return replicationOf(described[0].Configs)
}

// replicationOf reads the settings of millrace or Kafka. A user who may not describe them gets none. millrace replicates over TLS if the
// cluster has a secret, unless that is turned off. Kafka uses the security protocol of its inter-broker listener.
func replicationOf(configs []kadm.Config) string {
	byName := map[string]kadm.Config{}
	for _, c := range configs {
		byName[c.Key] = c
	}
	value := func(name string) string {
		c := byName[name]
		return c.MaybeValue()
	}

	if _, isMillrace := byName["millrace.cluster.secret.file"]; isMillrace {
		// A password's value is hidden, so only its source shows that it is set.
		hasSecret := value("millrace.cluster.secret.file") != "" || byName["millrace.cluster.secret"].Source == kmsg.ConfigSourceStaticBrokerConfig
		if hasSecret && value("millrace.replication.encryption") != "false" {
			return ReplicationTLS
		}
		return ReplicationPlain
	}

	protocol := cmp.Or(value("inter.broker.listener.name"), value("security.inter.broker.protocol"))
	for pair := range strings.SplitSeq(value("listener.security.protocol.map"), ",") {
		if listener, mapped, _ := strings.Cut(strings.TrimSpace(pair), ":"); strings.EqualFold(listener, protocol) {
			protocol = mapped
			break
		}
	}
	switch strings.ToUpper(protocol) {
	case "SSL", "SASL_SSL":
		return ReplicationTLS
	case "PLAINTEXT", "SASL_PLAINTEXT":
		return ReplicationPlain
	}
	return ReplicationUnknown
}
