package bench

import (
	"context"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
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
	configs := a.listedConfigs(ctx, nil)
	if hasOwnConfig(configs) || a.knowsAcksFsync(ctx) {
		return "millrace"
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

// listedConfigs returns the configs that a new topic would list, or none if the broker refuses the given ones.
func (a *admin) listedConfigs(ctx context.Context, given map[string]*string) map[string]kadm.Config {
	probe := a.prefix + "probe"
	created, _ := a.adm.ValidateCreateTopics(ctx, 1, -1, given, probe)
	return created[probe].Configs
}

func hasOwnConfig(configs map[string]kadm.Config) bool {
	for name := range configs {
		if strings.HasPrefix(name, "millrace.") {
			return true
		}
	}
	return false
}

// knowsAcksFsync sets the config, since millrace lists it only then.
func (a *admin) knowsAcksFsync(ctx context.Context) bool {
	_, listed := a.listedConfigs(ctx, map[string]*string{peer.AcksFsync: new("false")})[peer.AcksFsync]
	return listed
}

// pageCacheConfigs returns the topic configs that spare acks=all the fsync of millrace's lone replicas. There are none for other
// brokers, or if the brokers' settings decide it.
func (a *admin) pageCacheConfigs(ctx context.Context) map[string]string {
	configs := a.listedConfigs(ctx, nil)
	if _, decided := configs[peer.AcksFsync]; decided {
		return nil
	}
	if a.knowsAcksFsync(ctx) {
		return map[string]string{peer.AcksFsync: "false"}
	}
	if !hasOwnConfig(configs) {
		return nil
	}

	// A release that lacks that config takes any flush config to mean the same.
	interval := configs["flush.messages"]
	return map[string]string{"flush.messages": interval.MaybeValue()}
}
