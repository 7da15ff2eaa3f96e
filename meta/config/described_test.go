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
// it is set. TestSettingTheDescribedMinISRWeakensNoTopic in meta/cluster covers that.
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

// respelled returns a broker, and the same one with all that it describes added to its settings. A cluster's node has joined.
func respelled(t *testing.T, given map[string]string) (before, after *Broker) {
	t.Helper()
	start := func(settings map[string]string) *Broker {
		t.Helper()
		b, err := ParseBroker(settingsOf(settings))
		if err != nil {
			t.Fatalf("with %v: %v", given, err)
		}
		if b.Cluster.Enabled {
			return b.AsNode(7, "127.0.0.1")
		}
		return b
	}

	before, spelled := start(given), maps.Clone(given)
	for _, e := range NewResolver(before, nil, nil).DescribeBroker(true) {
		if !e.Null && !e.Sensitive && e.Listed() {
			spelled[e.Name] = e.Value
		}
	}
	return before, start(spelled)
}

// actedOn returns a broker's settings without what cannot change its behaviour, and without the two defaults that follow the cluster.
func actedOn(b *Broker) *Broker {
	b = new(*b)
	b.RingBytesMin = b.GivenRingBytesMin()
	b.AdminListenSet = b.AdminListenSet && b.KRaft
	b.NodeIDSet = false // The id is the one in the data directory either way.
	b.MetadataSetting = Setting{}
	b.Notices = nil
	if !b.Cluster.Enabled {
		b.Cluster = Cluster{}
	}

	// Clients read these as numbers, so a node describes those of the cluster as it is. Once set, they stay when the cluster grows.
	b.ReplicationFactorSet = false
	b.Topic = inForce(b.Topic)
	return b
}

func TestSettingWhatIsDescribedChangesNoBroker(t *testing.T) {
	layouts := []map[string]string{
		{},
		{"listeners": "PLAINTEXT://:9092"},
		{"listeners": "PLAINTEXT://127.0.0.1:9092,PEER://127.0.0.1:9093", bootstrapServers: "127.0.0.1:9093"},
		{ // like the file that comes with Kafka
			processRoles: "broker,controller", "node.id": "7", "controller.quorum.bootstrap.servers": "localhost:9093",
			"listeners": "PLAINTEXT://:9092,CONTROLLER://:9093", controllerListeners: "CONTROLLER",
			"advertised.listeners": "PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093", "log.dirs": "/logs",
			"offsets.topic.replication.factor": "1", "transaction.state.log.min.isr": "1", "log.retention.hours": "168",
		},
	}
	additions := []map[string]string{
		{MemoryLimit: "536870912"},
		{MemoryLimit: "134217728"},
		{"log.retention.hours": "1"},
		{"message.max.bytes": "80000000"},
		{"socket.request.max.bytes": "500000000"},
		{"queued.max.request.bytes": "-1"},
		{"millrace.mqtt.listeners": "127.0.0.1:1883"},
		{"millrace.mqtt.packet.bytes.max": "1048576", "millrace.io.ring.bytes.min": "65536"},
		{TierURL: "file:///tier"},
		{heartbeatInterval: "1000"},
		{"authorizer.class.name": StandardAuthorizer},
		{ReplicationCompression: "zstd"},
	}

	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		given := maps.Clone(layouts[random.IntN(len(layouts))])
		for range random.IntN(5) {
			maps.Copy(given, additions[random.IntN(len(additions))])
		}

		before, after := respelled(t, given)
		if before.settings["millrace.produce.decoded.bytes.max"].Origin == derivedFrom+MemoryLimit {
			after.ProduceDecodedSet = false // TestDecodedLimitThatMemoryHasLoweredIsDescribed has the reason.
		}
		if given["listeners"] == "" && after.Listeners[0].AdvertisedHost == "127.0.0.1" {
			after.Listeners[0].AdvertisedHost = "localhost" // The default listener is advertised by the name of its address.
		}
		if names := differingFields(actedOn(before), actedOn(after)); names != nil {
			t.Fatalf("with %v, these change: %v", given, names)
		}
	}
}

func TestSettingWhatIsDescribedRefusesNoLargeMessage(t *testing.T) {
	_, after := respelled(t, map[string]string{})
	if got := after.DecodedLimit(&Topic{MessageBytesMax: 80_000_000}).Bytes; got != 80_000_000 {
		t.Errorf("a topic that takes 80 MB takes %d bytes of compressed records", got)
	}
	if got := after.MQTTPacketLimit(5_000_000); got < 5_000_000 {
		t.Errorf("a topic that takes 5 MB takes MQTT packets of %d bytes", got)
	}
}

// Without a value, the limit would return to its default beside the described request queue, and raise that beyond its part of the
// memory. With one, it no longer grows with a topic's max.message.bytes; it still admits what fits into a request uncompressed.
func TestDecodedLimitThatMemoryHasLoweredIsDescribed(t *testing.T) {
	before, after := respelled(t, map[string]string{MemoryLimit: "134217728"})
	if after.QueuedRequestBytesMax != before.QueuedRequestBytesMax {
		t.Errorf("the request queue has %d bytes, and had %d", after.QueuedRequestBytesMax, before.QueuedRequestBytesMax)
	}
	if got := after.DecodedLimit(&Topic{MessageBytesMax: 80_000_000}).Bytes; got != int64(before.RequestBytesMax) {
		t.Errorf("a batch may have %d bytes, and a request %d", got, before.RequestBytesMax)
	}
}

func TestPrintedConfigOfAClusterHasNoValueThatWouldWeakenIt(t *testing.T) {
	f := func(settings map[string]string, want string) {
		t.Helper()
		got := ""
		for _, row := range mustBroker(t, settings).Rows(nil) {
			if row.Name == "default.replication.factor" || row.Name == MinInsyncReplicas {
				got += "[" + row.Value + "]"
			}
		}
		if got != want {
			t.Errorf("with %v: got %s, want %s", settings, got, want)
		}
	}

	f(nil, "[1][1]")
	cluster := map[string]string{"listeners": "PLAINTEXT://127.0.0.1:9092,PEER://127.0.0.1:9093", bootstrapServers: "127.0.0.1:9093"}
	f(cluster, "[][]")
	cluster[MinInsyncReplicas] = "1"
	f(cluster, "[][1]")
}
