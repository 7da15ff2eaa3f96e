package node

import (
	"testing"

	"millrace/meta/cluster"
	"millrace/meta/config"
)

func TestTablesOfMQTTAreCompressedOnlyIfTheyAsk(t *testing.T) {
	resolver := config.NewResolver(&config.Broker{}, nil, nil)
	f := func(name string, configs map[string]string, want bool) {
		t.Helper()
		if got := shardConfig(resolver, &cluster.Topic{Name: name, Configs: configs}).CompressAfter >= 0; got != want {
			t.Errorf("%s with %v is compressed: %v", name, configs, got)
		}
	}
	f("mqtt.retained", MQTTStateConfigs(), false)
	f("mqtt.sessions", MQTTStateConfigs(), false)
	f("mqtt", map[string]string{"cleanup.policy": "compact"}, false)
	f("states", map[string]string{"cleanup.policy": "compact", config.MQTTTopics: "a/#"}, false)

	f("states", map[string]string{"cleanup.policy": "compact", config.MQTTTopics: "a/#", config.CompressAfter: "1000"}, true)
	f("readings", map[string]string{config.MQTTTopics: "a/#"}, true)
	f("mqtt", nil, true)
	f("accounts", map[string]string{"cleanup.policy": "compact"}, true)
}

func TestSettingWhatIsDescribedLeavesTablesOfMQTTPlain(t *testing.T) {
	resolver := config.NewResolver(&config.Broker{}, nil, nil)
	table := &cluster.Topic{Name: "mqtt.retained", Configs: MQTTStateConfigs()}
	table.Configs[config.CompressAfter] = config.Find(describeShardConfig(resolver, table), config.CompressAfter).Value
	if after := shardConfig(resolver, table).CompressAfter; after >= 0 {
		t.Errorf("it is compressed after %v", after)
	}
}
