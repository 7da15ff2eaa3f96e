package mirror

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/packed"
)

// The source's retention.bytes, and the disks that were sized for it, count compressed bytes. So mirror topics keep their
// batches compressed, unless the operator has set config.KeepCompressed on the topic or the brokers. The setting becomes a
// topic config, which stays after the promotion and can be changed at any time.

// brokersChooseCompression reports whether the brokers set config.KeepCompressed to true or false. Auto does not count, since
// it would decompress compacted topics.
func brokersChooseCompression(settings *config.Resolver) bool {
	keep := settings.Topic(nil).Keep
	return keep == config.KeepNever || keep == config.KeepAlways
}

func choosesCompression(t *cluster.Topic) bool {
	_, set := t.Configs[config.KeepCompressed]
	return set
}

// packing returns how a batch of the partition is stored. It also covers the first batches of a topic, which are copied before
// keepCompression has set its config.
func (c *cursor) packing(sent model.Codec) packed.Method {
	if choosesCompression(c.local.Topic) || brokersChooseCompression(c.fetcher.node.Settings()) {
		return packed.Stored(c.local.Config, c.local.Topic.Name, sent)
	}
	return packed.Kept(c.local.Config, sent)
}

// keepCompression sets config.KeepCompressed on the mirror topics for which neither the topic nor the brokers set it.
func (s *Service) keepCompression(ctx context.Context) error {
	if brokersChooseCompression(s.node.Settings()) {
		return nil
	}
	values := map[string]string{}
	for _, t := range topicsWhere(s.node.Image(), func(t *cluster.Topic) bool { return t.Mirroring() && !choosesCompression(t) }) {
		values[t.Name] = "true"
	}
	return s.setConfig(ctx, config.KeepCompressed, values)
}

// setConfig sets one config on several topics; values is keyed by topic name. Topics that no longer exist are skipped.
func (s *Service) setConfig(ctx context.Context, name string, values map[string]string) error {
	for topics := range slices.Chunk(slices.Sorted(maps.Keys(values)), topicsPerCommand) {
		var command cluster.AlterConfigs
		for _, topic := range topics {
			t := s.node.Image().TopicByName([]byte(topic))
			if t == nil {
				continue
			}
			configs := map[string]string{}
			maps.Copy(configs, t.Configs)
			configs[name] = values[topic]
			command.Resources = append(command.Resources,
				cluster.ResourceConfigs{Kind: cluster.TopicResource, Name: topic, Version: t.ConfigVersion, Configs: configs})
		}
		bounded, cancel := context.WithTimeout(ctx, requestTimeout)
		outcomes, err := s.node.Controller.AlterConfigs(bounded, command)
		cancel()
		if err != nil {
			return fmt.Errorf("set %s: %w", name, err)
		}
		for i, o := range outcomes {
			// Start and a controller round may make the same change concurrently, and then one of them is refused.
			t := s.node.Image().TopicByName([]byte(command.Resources[i].Name))
			if o.Failed() && t != nil && t.Configs[name] != values[t.Name] {
				return fmt.Errorf("set %s of topic %s: %w", name, t.Name, o.Err())
			}
		}
	}
	return nil
}
