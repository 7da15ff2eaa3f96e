package bench

import (
	"context"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Identify returns "millrace" or "kafka" if the cluster of the options answers as one of them does, and "" otherwise.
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

// effectiveConfigs returns all configs of a new topic, defaults included.
func effectiveConfigs(created kadm.CreateTopicResponse) map[string]string {
	all := map[string]string{}
	for name, c := range created.Configs {
		if c.Value != nil {
			all[name] = *c.Value
		}
	}
	return all
}

// Load describes the load of a workload file.
func (s *Settings) Load() string {
	line := fmt.Sprintf("%s of %s, each with %s and %s", plural(s.Topics, "topic"), plural(s.Partitions, "partition"),
		plural(s.Connections, "producer"), plural(s.Readers, "group"))
	if s.Readers > 0 {
		line += " of " + plural(s.Members, "consumer")
	}
	return line + fmt.Sprintf("; values of %d B, compression %s, linger %v", s.Size, s.Codec, s.Linger)
}

// CPU returns the CPU time of the brokers, from their processes or else from their metrics, and how many brokers that covers. It
// is nil if neither was read.
func (f *Figures) CPU() (u *Usage, brokers int) {
	if f.Broker != nil {
		return f.Broker, max(f.Broker.Processes, 1)
	}
	if len(f.Nodes) == 0 {
		return nil, 0
	}
	u = new(Usage)
	for _, n := range f.Nodes {
		u.CPUSeconds += n.CPU * f.Seconds
	}
	if all := sumFlows([]*Flow{f.Produced, f.Fetched, f.Neighbour}, f.Seconds); all != nil {
		u.per(counts{requests: all.Requests, records: all.Records, payloadBytes: all.PayloadBytes})
	}
	return u, len(f.Nodes)
}
