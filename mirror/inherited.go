package mirror

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/node/rpc"
)

// A mirror topic inherits all config.SourceDefaults, so that no setting of this cluster can change what it keeps. The promotion
// drops the values that the brokers here have anyway, and from then on the topic follows the brokers in those.

const defaultsQuery rpc.Query[struct{}, map[string]string] = "mirror.defaults"

// sourceDefaults returns those of config.SourceDefaults that the source tells. Its brokers are asked only if one of them is set on
// every described topic, since that needs a further permission.
func sourceDefaults(ctx context.Context, src *source, md *metadata, topics []kmsg.DescribeConfigsResponseResource) map[string]string {
	defaults, names := map[string]string{}, config.SourceDefaults()
	for _, t := range topics {
		for _, c := range t.Configs {
			if c.Value != nil && c.Source != kmsg.ConfigSourceDynamicTopicConfig && slices.Contains(names, c.Name) {
				defaults[c.Name] = *c.Value
			}
		}
	}
	if len(defaults) == len(names) {
		return defaults
	}
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	settings, _ := src.brokerSettings(ctx, md) // the missing defaults are not in force on any topic
	for _, name := range names {
		if value, told := config.TopicDefault(name, settings); told && defaults[name] == "" {
			defaults[name] = value
		}
	}
	return defaults
}

// underlay adds to copied the defaults that the topic's own configs hide on the source, which apply once those are removed.
// One that the source has not told this time keeps its value in local, which may be nil.
func underlay(copied, defaults map[string]string, local *cluster.Topic) {
	for _, name := range config.SourceDefaults() {
		stored := config.Inherited(name)
		value, known := defaults[name]
		if !known && local != nil {
			value, known = local.Configs[stored]
		}
		if _, set := copied[stored]; !set && known && canCopy(name, value) {
			copied[stored] = value
		}
	}
}

// withKeep returns the configs of a mirror topic with the inherited value that decides about its compressed batches in an upgraded
// installation, or nil if it needs none.
func withKeep(settings *config.Resolver, configs map[string]string) map[string]string {
	keep := settings.MirrorInheritsKeep(configs)
	if keep == "" {
		return nil
	}
	with := map[string]string{config.Inherited(config.KeepCompressed): string(keep)}
	maps.Copy(with, configs)
	return with
}

// inheritKeep stores the results of withKeep, which outlast the promotion.
func (s *Service) inheritKeep(ctx context.Context) error {
	settings := s.node.Settings()
	return s.editConfigs(ctx, topicsWhere(s.node.Image(), (*cluster.Topic).Mirroring), func(t *cluster.Topic, configs map[string]string) {
		// A mirror that began below feature level 12 has stored the value as the topic's own config, where a later one inherits it.
		const keep = config.KeepCompressed
		pinned := configs[keep] == "true" && configs[config.Inherited(keep)] == "" && !slices.Contains(t.Mirror.Copied, keep)
		if pinned && settings.MirrorInheritsKeep(nil) == config.KeepAlways {
			delete(configs, keep)
		}
		maps.Copy(configs, withKeep(settings, configs))
	})
}

// config returns the settings of the cursor's topic. Its first batches can arrive before inheritKeep has run.
func (c *cursor) config() *config.Topic {
	settings := c.fetcher.node.Settings()
	if configs := withKeep(settings, c.local.Topic.Configs); configs != nil {
		return settings.Topic(configs)
	}
	return c.local.Config
}

// answerDefaults returns this node's values of config.SourceDefaults, by their inherited names.
func (s *Service) answerDefaults(context.Context, struct{}) (map[string]string, error) {
	defaults := map[string]string{}
	for _, e := range s.node.Settings().DescribeTopic(nil) {
		if slices.Contains(config.SourceDefaults(), e.Name) {
			defaults[config.Inherited(e.Name)] = e.Value
		}
	}
	return defaults, nil
}

// commonDefaults returns the part of answerDefaults on which all brokers agree, which is nothing unless all of them answer.
func (s *Service) commonDefaults(ctx context.Context) map[string]string {
	ctx, cancel := s.node.RPC.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	common, _ := s.answerDefaults(ctx, struct{}{})
	var mu sync.Mutex
	asked := 0
	s.eachNode(func(id int32) {
		theirs, err := defaultsQuery.Ask(ctx, s.node.RPC, id, struct{}{})
		mu.Lock()
		defer mu.Unlock()
		asked++
		maps.DeleteFunc(common, func(name, value string) bool { return err != nil || theirs[name] != value })
	})
	if asked < len(s.node.Image().Brokers()) {
		return nil
	}
	return common
}

// followBrokers drops from the promoted topics the inherited values that equal the defaults here.
func (p *promotion) followBrokers(ctx context.Context) {
	common := p.commonDefaults(ctx)
	// On failure the values stay in force, and the status lists them.
	_ = p.editConfigs(ctx, p.topics, func(_ *cluster.Topic, configs map[string]string) {
		maps.DeleteFunc(configs, func(name, value string) bool {
			here, agreed := common[name]
			return agreed && here == value
		})
	})
}

// inheritedNotes says which of the promoted topics do not follow the defaults of the brokers. The values are left out, since
// they need a permission of their own.
func inheritedNotes(topics []*cluster.Topic, settings *config.Resolver) (notes []TopicNote) {
	heirs, pinned := map[string][]string{}, []string(nil)
	for _, t := range topics {
		for stored := range t.Configs {
			ofCompression := stored == config.Inherited(config.KeepCompressed) || stored == config.DormantProducer
			if config.IsInherited(stored) && !ofCompression && !t.Mirroring() {
				heirs[stored] = append(heirs[stored], t.Name)
			}
		}
		if len(t.Pinned(settings)) > 0 {
			pinned = append(pinned, t.Name)
		}
	}
	for _, stored := range slices.Sorted(maps.Keys(heirs)) {
		notes = append(notes, TopicNote{Text: fmt.Sprintf("%s outranks the brokers' settings for %s; `millrace topic describe TOPIC` shows "+
			"its value, and `millrace topic alter TOPIC --delete-config %[1]s` ends it", stored, someOf(heirs[stored]))})
	}
	if len(pinned) > 0 {
		notes = append(notes, TopicNote{Text: fmt.Sprintf("the source's defaults are topic configs of %s, which tools such as Terraform "+
			"report as drift; they stay in force as defaults when they are removed", someOf(pinned))})
	}
	return notes
}

// driftNotes names what would differ from the declarations of topics after their promotion. md is the source's.
func driftNotes(topics []*cluster.Topic, md *metadata) (notes []TopicNote) {
	var others []string
	for _, t := range topics {
		if origin, err := md.origin(t); err == nil && len(origin.Partitions) > 0 {
			if here, there := t.Partitions[0].ReplicationFactor(), len(origin.Partitions[0].Replicas); here != there {
				others = append(others, fmt.Sprintf("%s (%d here, %d there)", t.Name, here, there))
			}
		}
	}
	if len(others) > 0 {
		notes = append(notes, TopicNote{Text: fmt.Sprintf("the replication factor is not the source's for %s; "+
			"change your declarations, or run `millrace topic alter TOPIC --replication-factor N`", someOf(others))})
	}
	return notes
}
