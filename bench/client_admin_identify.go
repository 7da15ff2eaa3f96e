package bench

import (
	"context"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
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

// fsyncsAlone reports whether the cluster is millrace without a flush interval, so that a topic of one replica fsyncs for acks=all.
func (a *admin) fsyncsAlone(ctx context.Context) bool {
	probe := a.prefix + "probe"
	created, _ := a.adm.ValidateCreateTopics(ctx, 1, -1, nil, probe)
	configs := created[probe].Configs
	_, isMillrace := configs[keepConfig]
	unset := func(name string) bool { return configs[name].Source == kmsg.ConfigSourceDefaultConfig }
	return isMillrace && unset("flush.messages") && unset("flush.ms")
}
