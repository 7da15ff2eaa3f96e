package cluster

import (
	"maps"

	"millrace/meta/config"
)

// Settings returns the effective settings of a broker with these static ones. For stored state below LevelFloor, they are those that
// its start would bring about.
func (i *Image) Settings(static *config.Broker, nodeID int32) *config.Resolver {
	if i.ClusterID != "" && i.Level < LevelFloor {
		t := newTransaction(i)
		i.recordKeepDefault(static.StaticKeep()).apply(t)
		t.raiseLevel(LevelFloor)
		i = &t.next
	}
	return config.NewResolver(static, i.BrokerConfigs(AllBrokers).Configs, i.BrokerConfigs(nodeID).Configs)
}

// recordKeepDefault returns the command that stores what the nodes' own settings say of config.KeepCompressed. It belongs before a
// raise to LevelUnpack, and has no effect below that level.
func (i *Image) recordKeepDefault(keep config.Keep) AlterConfigs {
	all := i.BrokerConfigs(AllBrokers)
	configs := map[string]string{}
	maps.Copy(configs, all.Configs)
	configs[config.OldKeepDefault] = string(keep)
	return AlterConfigs{Resources: []ResourceConfigs{{Kind: BrokerResource, Broker: AllBrokers, Version: all.Version, Configs: configs}}}
}

// migrateCompression is part of the raise to LevelUnpack. It lets every topic of an existing installation keep its compression, on every
// node and whatever that node's own settings are; meta/config/keep.go has the rules.
func (t *transaction) migrateCompression() {
	for topic := range t.before.Topics {
		if configs := config.Migrate(topic.Configs); configs != nil {
			changed := *topic
			changed.Configs = configs
			changed.ConfigVersion = t.versionAfter(topic.ConfigVersion)
			t.put(&changed)
		}
	}

	resources := map[int32]*ConfigResource{}
	for scope, r := range t.next.brokerConfigs {
		resources[scope] = r
		if configs := config.Migrate(r.Configs); configs != nil {
			resources[scope] = &ConfigResource{Configs: configs, Version: t.versionAfter(r.Version)}
		}
	}
	t.next.brokerConfigs = resources
	t.delta.BrokerConfigs = true

	if t.next.BrokerConfigs(AllBrokers).Configs[config.OldKeepDefault] == "" {
		t.alterBroker(&t.next.recordKeepDefault(config.KeepNever).Resources[0])
	}
}
