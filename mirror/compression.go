package mirror

import (
	"context"
	"fmt"
	"slices"

	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/packed"
)

// The source's retention.bytes, and the disks that were sized for it, count compressed bytes. So mirror topics keep their
// batches compressed, unless the operator has set config.KeepCompressed on the topic or the brokers. The topic inherits
// the setting, which stays after the promotion and can be overridden at any time.

// brokersChooseCompression reports whether the brokers set config.KeepCompressed to true or false. Auto does not count, since
// it would decompress compacted topics.
func brokersChooseCompression(settings *config.Resolver) bool {
	keep := settings.Topic(nil).Keep
	return keep == config.KeepNever || keep == config.KeepAlways
}

func choosesCompression(t *cluster.Topic) bool {
	_, set := config.Override(t.Configs, config.KeepCompressed)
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

// keepCompression gives config.KeepCompressed to the mirror topics for which neither the topic nor the brokers set it.
func (s *Service) keepCompression(ctx context.Context) error {
	if brokersChooseCompression(s.node.Settings()) {
		return nil
	}
	image, stored := s.node.Image(), config.Inherited(config.KeepCompressed)
	err := s.editConfigs(ctx, topicsWhere(image, (*cluster.Topic).Mirroring), func(t *cluster.Topic, configs map[string]string) {
		// A mirror that began below feature level 12 has stored it as the topic's own config.
		pinned := configs[config.KeepCompressed] == "true" && configs[stored] == "" && !slices.Contains(t.Mirror.Copied, config.KeepCompressed)
		if pinned || !choosesCompression(t) {
			delete(configs, config.KeepCompressed)
			configs[stored] = "true"
		}
	})
	if err != nil {
		return fmt.Errorf("set %s: %w", config.KeepCompressed, err)
	}
	return nil
}
