package bench

import (
	"context"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/bench/peer"
)

// Identify returns "millrace" or "kafka" if the cluster of the options answers as one of them does, and "" otherwise. `bench compare`
// names running clusters by it. It only validates the creation of a topic, whose answer lists the topic configs that the broker has.
func Identify(ctx context.Context, o Options) string {
	r := &runner{options: o}
	a, err := connect(ctx, o.Broker, namePrefix, r.clientOptions()...)
	if err != nil {
		return "" // The first run reports it.
	}
	defer a.close()

	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	probe := a.prefix + "probe"
	created, _ := a.adm.ValidateCreateTopics(ctx, 1, -1, nil, probe)
	configs := created[probe].Configs
	for name := range configs {
		if strings.HasPrefix(name, "millrace.") {
			return "millrace"
		}
	}

	// Other brokers of this protocol have no KRaft quorum to describe.
	versions, _ := a.adm.ApiVersions(ctx)
	for _, v := range versions {
		if _, kraft := v.KeyMaxVersion(kmsg.DescribeQuorum.Int16()); kraft && len(configs) > 0 {
			return "kafka"
		}
	}
	return ""
}

// pageCacheConfigs returns the topic configs that spare acks=all the fsync of millrace's lone replicas. There are none for other
// brokers, or if the brokers' settings decide it.
func (a *admin) pageCacheConfigs(ctx context.Context) map[string]string {
	probe := a.prefix + "probe"
	created, _ := a.adm.ValidateCreateTopics(ctx, 1, -1, nil, probe)
	configs := created[probe].Configs
	_, isMillrace := configs[keepConfig]
	if _, decided := configs[peer.AcksFsync]; decided || !isMillrace {
		return nil
	}

	created, err := a.adm.ValidateCreateTopics(ctx, 1, -1, map[string]*string{peer.AcksFsync: new("false")}, probe)
	if err == nil && created[probe].Err == nil {
		return map[string]string{peer.AcksFsync: "false"}
	}

	// A release that lacks that config takes any flush config to mean the same.
	interval := configs["flush.messages"]
	return map[string]string{"flush.messages": interval.MaybeValue()}
}
