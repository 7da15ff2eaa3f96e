package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/meta/config"
)

// describedConfigs holds the configs of a topic or a broker that matter to an upgrade, without those that nobody has set.
type describedConfigs struct {
	effective map[string]string
	source    map[string]kmsg.ConfigSource
}

func newDescribedConfigs() describedConfigs {
	return describedConfigs{effective: map[string]string{}, source: map[string]kmsg.ConfigSource{}}
}

func (d describedConfigs) set(name string, value *string, source kmsg.ConfigSource) {
	if source != kmsg.ConfigSourceDefaultConfig {
		d.effective[name] = base.Deref(value)
		d.source[name] = source
	}
}

func (d describedConfigs) add(c kmsg.DescribeConfigsResponseResourceConfig) {
	if c.Name != config.CompressionType {
		d.set(c.Name, c.Value, c.Source)
		return
	}

	// The synonyms have the values as they are stored, in order of precedence.
	for _, synonym := range slices.Backward(c.ConfigSynonyms) {
		name, _ := config.CutInherited(synonym.Name)
		d.set(name, synonym.Value, synonym.Source)
	}
}

// own reports whether a topic sets a config itself.
func (d describedConfigs) own(name string) bool {
	return d.source[name] == kmsg.ConfigSourceDynamicTopicConfig
}

// describeForUpgrade returns the configs of some topics or brokers. With an error, it returns those that it has got.
func describeForUpgrade(
	ctx context.Context, asked kmsg.Requestor, kind kmsg.ConfigResourceType, owners []string,
) (map[string]describedConfigs, error) {
	names := []string{config.CompressionType, config.KeepCompressed, config.AcksFsync}
	if kind == kmsg.ConfigResourceTypeTopic {
		names = append(names, "cleanup.policy", config.MQTTTopics, config.RetentionBytes, "flush.messages", "flush.ms",
			timestampDifference, timestampAfter)
	} else {
		names = append(names, "log.cleanup.policy", "log.retention.bytes", "log.flush.interval.messages", "log.flush.interval.ms", metaFsync)
	}

	all := map[string]describedConfigs{}
	err := eachConfig(ctx, asked, kind, owners, names, func(owner string, c kmsg.DescribeConfigsResponseResourceConfig) {
		if _, seen := all[owner]; !seen {
			all[owner] = newDescribedConfigs()
		}
		all[owner].add(c)
	})
	return all, err
}

// readInstallation changes nothing. Its failures become gaps, so that the rest is still examined.
func readInstallation(ctx context.Context, s *remote.Session, v *clusterView, level int16, supported map[int32]int16) installation {
	topics := slices.DeleteFunc(slices.Clone(v.topics), func(name string) bool { return slices.Contains(v.internal, name) })
	in := installation{level: level, alone: len(v.brokers) == 1, topics: len(topics)}

	ids := make([]int32, len(v.brokers))
	for i, b := range v.brokers {
		ids[i] = b.NodeID
	}
	slices.Sort(ids)
	for _, id := range ids {
		if levelMax, answers := supported[id]; answers {
			in.readNode(ctx, s, id, levelMax, topics)
		} else {
			in.gaps = append(in.gaps, fmt.Sprintf("the release and the settings of node %d, which does not answer", id))
		}
	}

	in.readMirrored(ctx, s, topics)
	return in
}

// readNode asks the node itself, since no other knows what its file makes of the topics' configs.
func (in *installation) readNode(ctx context.Context, s *remote.Session, id int32, levelMax int16, topics []string) {
	ctx, cancel := s.Traffic.WithTimeout(ctx, s.Timeout)
	defer cancel()
	asked, name := s.Raw.Broker(int(id)), fmt.Sprint(id)
	n := installedNode{id: id, levelMax: levelMax}

	brokers, err := describeForUpgrade(ctx, asked, kmsg.ConfigResourceTypeBroker, []string{name})
	if err != nil {
		in.gaps = append(in.gaps, fmt.Sprintf("the settings of node %d (%s)", id, base.Brief(err)))
	}
	n.settings = brokers[name]

	n.topics, err = describeForUpgrade(ctx, asked, kmsg.ConfigResourceTypeTopic, topics)
	if err != nil {
		missing := base.Count(int64(len(topics)-len(n.topics)), "topic")
		in.gaps = append(in.gaps, fmt.Sprintf("the configs of %s on node %d (%s)", missing, id, base.Brief(err)))
	}
	in.nodes = append(in.nodes, n)
}

// readMirrored finds the topics of a mirror that are not promoted. No Kafka response lists them, but only they refuse CreatePartitions
// by policy. The request is only validated, and asks for a count that no topic can be given.
func (in *installation) readMirrored(ctx context.Context, s *remote.Session, topics []string) {
	unknown := map[string]int64{} // The number of topics, by the reason.
	for chunk := range slices.Chunk(topics, resourcesMax) {
		req := kmsg.CreatePartitionsRequest{ValidateOnly: true}
		for _, name := range chunk {
			req.Topics = append(req.Topics, kmsg.CreatePartitionsRequestTopic{Topic: name, Count: 0})
		}
		resp, err := req.RequestWith(ctx, s)
		if err != nil {
			unknown[base.Brief(err)] += int64(len(chunk))
			continue
		}

		for _, t := range resp.Topics {
			switch err := kerr.ErrorForCode(t.ErrorCode); {
			case errors.Is(err, kerr.PolicyViolation):
				in.mirrored = append(in.mirrored, t.Topic)
			case errors.Is(err, kerr.TopicAuthorizationFailed):
				unknown["that needs the permission Alter"]++
			case err != nil && !errors.Is(err, kerr.InvalidPartitions) && !errors.Is(err, kerr.UnknownTopicOrPartition):
				unknown[base.Brief(err)]++
			}
		}
	}

	for _, reason := range slices.Sorted(maps.Keys(unknown)) {
		in.gaps = append(in.gaps, fmt.Sprintf("whether a mirror writes %s (%s); see `millrace mirror status`",
			base.Count(unknown[reason], "topic"), reason))
	}
}
