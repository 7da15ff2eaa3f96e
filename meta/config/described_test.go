package config

import (
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
)

// Settings files spell out defaults, and tools clone a topic by setting all that it describes. Neither may change what the broker does.

// drawConfigs returns valid values for a few of the definitions.
func drawConfigs(random *rand.Rand, definitions []*Definition) map[string]string {
	values := []string{"-1", "1", "2", "2000000", forever, "0.25", "true", "false", "auto", "gzip", "compact", "LogAppendTime", "*"}
	configs := map[string]string{}
	for range random.IntN(40) {
		d, value := definitions[random.IntN(len(definitions))], values[random.IntN(len(values))]
		if _, err := d.parse(value); err == nil {
			configs[d.Name] = value
		}
	}
	return configs
}

// spellOut returns configs with some or all of the described values added.
func spellOut(random *rand.Rand, configs map[string]string, entries []Entry) map[string]string {
	all, spelled := random.IntN(2) == 0, map[string]string{}
	for _, e := range entries {
		if !e.Null && !e.Sensitive && (all || random.IntN(2) == 0) {
			spelled[e.Name] = e.Value
		}
	}
	for name, value := range configs {
		if _, set := spelled[name]; !set {
			spelled[name] = value
		}
	}
	return spelled
}

// inForce returns t without the distinction that Topic keeps for a cluster, whose minimum follows each topic's replication factor unless
// it is set. No one value of a broker's setting stands for that.
func inForce(t *Topic) *Topic {
	t = new(*t)
	t.MinInsyncReplicas = max(t.MinInsyncReplicas, 1)
	return t
}

// differingFields returns the names of the exported fields in which two structs of one type differ.
func differingFields[T any](a, b *T) (names []string) {
	x, y := reflect.ValueOf(*a), reflect.ValueOf(*b)
	for i := range x.NumField() {
		if field := x.Type().Field(i); field.IsExported() && !reflect.DeepEqual(x.Field(i).Interface(), y.Field(i).Interface()) {
			names = append(names, field.Name)
		}
	}
	return names
}

func TestSettingWhatIsDescribedChangesNoTopic(t *testing.T) {
	var defaults []*Definition
	for _, d := range TopicDefinitions() {
		defaults = append(defaults, synonymDefinitions(d)...)
	}
	dynamic := slices.DeleteFunc(slices.Clone(defaults), (*Definition).ReadOnly)
	isStatic := func(e Entry) bool { return e.ReadOnly }

	for seed := range uint64(500) {
		random := rand.New(rand.NewPCG(seed, 0))
		static, all, own := drawConfigs(random, defaults), drawConfigs(random, dynamic), drawConfigs(random, dynamic)
		overrides := drawConfigs(random, TopicDefinitions())
		resolve := func(static, all, own map[string]string) *Resolver {
			return NewResolver(&Broker{settings: settingsOf(static), MetaFsync: true}, all, own)
		}
		r := resolve(static, all, own)
		f := func(where string, got *Topic) {
			t.Helper()
			if names := differingFields(inForce(r.Topic(overrides)), inForce(got)); names != nil {
				t.Fatalf("seed %d: %v change when described values are set %s", seed, names, where)
			}
		}

		f("on the topic", r.Topic(spellOut(random, overrides, r.DescribeTopic(overrides))))
		f("in the file", resolve(spellOut(random, static, r.DescribeBroker(true)), all, own).Topic(overrides))
		alterable := slices.DeleteFunc(r.DescribeBroker(true), isStatic)
		f("on the broker", resolve(static, all, spellOut(random, own, alterable)).Topic(overrides))
		f("on all brokers", resolve(static, spellOut(random, all, alterable), own).Topic(overrides))
	}
}

func TestSettingWhatIsDescribedChangesNoBroker(t *testing.T) {
	f := func(given map[string]string) {
		t.Helper()
		before, spelled := mustBroker(t, given), maps.Clone(given)
		for _, e := range NewResolver(before, nil, nil).DescribeBroker(true) {
			if !e.Null && !e.Sensitive && e.Listed() {
				spelled[e.Name] = e.Value
			}
		}
		after := mustBroker(t, spelled)

		// Unless they are set, these follow the cluster, the host or the topics, as their descriptions say. No one value stands for that.
		for _, b := range []*Broker{before, after} {
			b.NodeIDSet, b.ReplicationFactorSet, b.AdminListenSet, b.ProduceDecodedSet = false, false, false, false
			b.MQTT.PacketBytesSet = false
			b.Cluster.ReplicaFetchBytes = 0
			b.Topic = inForce(b.Topic)

			// The broker does not act on these.
			b.MetadataSetting = Setting{}
			b.Notices = nil
			if !b.Cluster.Enabled {
				b.Cluster = Cluster{}
			}
		}
		if names := differingFields(before, after); names != nil {
			t.Errorf("with %v, these change: %v", given, names)
		}
	}
	f(map[string]string{"listeners": "PLAINTEXT://:9092"})
	f(map[string]string{"listeners": "PLAINTEXT://:9092", MemoryLimit: "536870912", "log.retention.hours": "1"})
	f(map[string]string{"node.id": "1", "listeners": "PLAINTEXT://127.0.0.1:9092,PEER://127.0.0.1:9093", bootstrapServers: "127.0.0.1:9093"})
}
