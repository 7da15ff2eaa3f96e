package config

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// installation is all that decides the compression of one topic on one broker.
type installation struct {
	name                       string
	topic, broker, all, static map[string]string
}

func (in installation) resolver() *Resolver {
	return NewResolver(&Broker{settings: settingsOf(in.static)}, in.all, in.broker).For(in.name)
}

func (in installation) compression() Compression { return in.resolver().Topic(in.topic).Compression }

// released is the rule below feature level 16.
func (in installation) released() Compression {
	first := func(name string) string {
		for _, value := range []string{in.topic[name], in.topic[Inherited(name)], in.broker[name], in.all[name], in.static[name]} {
			if value != "" {
				return value
			}
		}
		return ""
	}
	suitsAuto := first("cleanup.policy") == "" && in.topic[MQTTTopics] == "" && in.name != MQTTDefaultTopic
	keeps := first(KeepCompressed) == "true" || (first(KeepCompressed) == "auto" && suitsAuto)
	if c := compressionOf(first(CompressionType)); c != CompressionProducer || keeps {
		return c
	}
	return CompressionUncompressed
}

func (in installation) migrated() installation {
	migrate := func(configs map[string]string) map[string]string {
		if next := Migrate(configs); next != nil {
			return next
		}
		return maps.Clone(configs)
	}
	next := installation{name: in.name, topic: migrate(in.topic), broker: migrate(in.broker), all: migrate(in.all), static: in.static}
	next.all[OldKeepDefault] = string(KeepOf(in.static[KeepCompressed]))
	return next
}

func drawInstallation(random *rand.Rand) installation {
	maybe := func(configs map[string]string, name string, values ...string) {
		if random.IntN(4) == 0 {
			configs[name] = values[random.IntN(len(values))]
		}
	}
	draw := func() map[string]string {
		configs := map[string]string{}
		maybe(configs, KeepCompressed, "false", "auto", "true")
		maybe(configs, CompressionType, "producer", "producer", "producer", "uncompressed", "lz4")
		return configs
	}

	in := installation{name: "t", topic: draw(), broker: draw(), all: draw(), static: draw()}
	maybe(in.topic, Inherited(KeepCompressed), "true")
	maybe(in.topic, "cleanup.policy", "compact", "compact,delete")
	maybe(in.topic, MQTTTopics, "a/#")
	if random.IntN(4) == 0 {
		in.name = MQTTDefaultTopic
	}
	return in
}

// altered returns configs after a client's change in a migrated installation. A change is NAME=VALUE, or NAME to delete it.
func altered(t *testing.T, scope Scope, configs map[string]string, changes ...string) map[string]string {
	t.Helper()
	var ops []Op
	for _, change := range changes {
		op := Op{Kind: Delete, Name: change}
		if name, value, sets := strings.Cut(change, "="); sets {
			op = Op{Kind: Set, Name: name, Value: value}
		}
		ops = append(ops, op)
	}
	next, err := Alter(scope, configs, ops)
	if err != nil {
		t.Fatal(err)
	}
	Supersede(configs, next, ops)
	return next
}

func TestNoStepOfTheUpgradeChangesCompression(t *testing.T) {
	for seed := range uint64(1000) {
		old := drawInstallation(rand.New(rand.NewPCG(seed, 0)))
		want := old.released()
		f := func(step string, in installation, want Compression) {
			t.Helper()
			if got := in.compression(); got != want {
				t.Fatalf("seed %d, %s: compression %d, want %d, with %+v", seed, step, got, want, in)
			}
		}

		now := old.migrated()
		f("migrated", now, want)

		tidied := now
		tidied.static = maps.Clone(now.static)
		delete(tidied.static, KeepCompressed)
		f("without the line in the file", tidied, want)

		spelled := now
		described := Find(now.resolver().DescribeTopic(now.topic), CompressionType)
		spelled.topic = altered(t, ScopeTopic, now.topic, CompressionType+"="+described.Value)
		f("with the described value", spelled, want)

		escaped := now
		escaped.topic = altered(t, ScopeTopic, now.topic, CompressionType+"=uncompressed")
		f("the way out", escaped, CompressionUncompressed)

		chosen := now
		chosen.topic = altered(t, ScopeTopic, now.topic, CompressionType+"=producer")
		f("producer on the topic", chosen, CompressionProducer)

		// The command for the gain reaches every topic for which neither it nor its broker has chosen something else.
		gained := now
		gained.all = altered(t, ScopeBroker, now.all, CompressionType+"=producer")
		isOther := func(configs map[string]string) bool { return configs[CompressionType] != "" && !namesProducer(configs) }
		if !isOther(old.topic) && !isOther(old.broker) && old.topic[KeepCompressed] != "false" {
			f("producer on the brokers", gained, CompressionProducer)
		}
	}
}

func TestOldNameInANewInstallation(t *testing.T) {
	f := func(want Compression, changes ...string) {
		t.Helper()
		in := installation{}
		for _, change := range changes {
			change = strings.NewReplacer("K", KeepCompressed, "C", CompressionType).Replace(change)
			in.topic = altered(t, ScopeTopic, in.topic, strings.Fields(change)...)
		}
		if got := in.compression(); got != want {
			t.Errorf("%q: compression %d, want %d", changes, got, want)
		}
	}
	f(CompressionProducer)
	f(CompressionUncompressed, "K=false")
	f(CompressionProducer, "K=false", "K=true")
	f(CompressionProducer, "K=false", "K")
	f(CompressionProducer, "K=false", "C")
	f(CompressionProducer, "K=false", "C=producer")
	f(CompressionUncompressed, "C=producer", "K=false")
	f(CompressionUncompressed, "C=producer K=false")
	f(CompressionUncompressed, "K=false C")
	f(CompressionUncompressed, "K=false C=lz4", "C")
	f(CompressionLZ4, "C=lz4", "K=false")
	f(CompressionUncompressed, "K=Auto cleanup.policy=compact")
}

func TestOldNameIsDescribedAsCompressionType(t *testing.T) {
	f := func(entries []Entry, want string) {
		t.Helper()
		var got []string
		for _, e := range entries {
			if e.Name == KeepCompressed || e.Name == CompressionType {
				got = append(got, fmt.Sprintf("%s (%v)", e.Value, e.Source))
			}
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	keep, producer := map[string]string{KeepCompressed: "true"}, map[string]string{CompressionType: "producer"}

	old := installation{all: map[string]string{}}
	now := old.migrated().resolver()
	f(now.DescribeTopic(nil), "uncompressed (default)")
	f(now.DescribeTopic(keep), "producer (topic)")
	f(now.DescribeTopic(Migrate(producer)), "uncompressed (topic)")
	f(now.DescribeBroker(true), "uncompressed (default)")
	f(now.DescribeBroker(false), "")

	old.all = keep
	f(old.migrated().resolver().DescribeBroker(false), "producer (dynamic default)")
	f(installation{}.resolver().DescribeTopic(nil), "producer (default)")
}

func TestDescriptionNamesWhatDecidesTheCompression(t *testing.T) {
	f := func(in installation, want string) {
		t.Helper()
		e := Find(in.resolver().DescribeTopic(in.topic), CompressionType)
		if got := e.Value + ": " + CompressionOrigin(e.Synonyms); got != strings.NewReplacer("K", KeepCompressed, "C", CompressionType).Replace(want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	one := func(name, value string) map[string]string { return map[string]string{name: value} }
	producer, never, upgraded := one(CompressionType, "producer"), one(KeepCompressed, "false"), one(OldKeepDefault, "false")
	gained := altered(t, ScopeBroker, upgraded, CompressionType+"=producer")

	f(installation{}, "producer: ")
	f(installation{topic: one(CompressionType, "lz4"), static: never}, "lz4: C=lz4 (topic)")
	f(installation{all: upgraded}, "uncompressed: K=false (stored by the upgrade)")
	f(installation{all: one(OldKeepDefault, "auto")}, "producer: K=auto (stored by the upgrade)")
	f(installation{all: upgraded, static: producer}, "uncompressed: K=false (stored by the upgrade), over C=producer (static)")
	f(installation{all: upgraded, topic: one(Inherited(KeepCompressed), "true")}, "producer: K=true (inherited)")
	f(installation{all: gained, static: never}, "producer: C=producer (dynamic default)")

	// These two look the same but for their origin, and only the first follows the brokers.
	f(installation{all: upgraded, topic: Migrate(producer)}, "uncompressed: K=false (stored by the upgrade), over C=producer (topic)")
	f(installation{all: upgraded, topic: never}, "uncompressed: K=false (topic)")
	f(installation{all: gained, topic: Migrate(producer)}, "producer: C=producer (topic)")
	f(installation{all: gained, topic: never}, "uncompressed: K=false (topic), over C=producer (dynamic default)")
}

func TestOldNameIsPrintedOnlyIfItIsSet(t *testing.T) {
	for _, settings := range []map[string]string{nil, {KeepCompressed: "false"}} {
		printed := slices.ContainsFunc(mustBroker(t, settings).Rows(nil), func(r Row) bool { return r.Name == KeepCompressed })
		if printed != (settings != nil) {
			t.Errorf("with %v, it is printed: %t", settings, printed)
		}
	}
}

func TestMirrorInheritsKeep(t *testing.T) {
	f := func(in installation, want Keep) {
		t.Helper()
		if got := in.resolver().MirrorInheritsKeep(in.topic); got != want {
			t.Errorf("%+v: got %q", in, got)
		}
	}
	keep := func(value string) map[string]string { return map[string]string{KeepCompressed: value} }
	f(installation{}, "")
	f(installation{static: keep("auto")}, "")
	upgraded := map[string]string{OldKeepDefault: "false"}
	f(installation{all: upgraded}, KeepAlways)
	f(installation{all: upgraded, static: keep("auto")}, KeepAlways)
	f(installation{all: upgraded, static: keep("false")}, KeepNever)
	f(installation{all: upgraded, static: keep("true")}, "")
	f(installation{all: upgraded, topic: keep("auto")}, "")
}

func TestMirrorTopicGetsNoCodecWhenFalseLeavesTheFiles(t *testing.T) {
	in := installation{topic: map[string]string{}, all: map[string]string{}, static: map[string]string{KeepCompressed: "false"}}.migrated()
	follow := func() Compression {
		if keep := in.resolver().MirrorInheritsKeep(in.topic); keep != "" {
			in.topic[Inherited(KeepCompressed)] = string(keep)
		}
		return in.compression()
	}

	follow()
	in.static = nil
	if got := follow(); got != CompressionUncompressed {
		t.Errorf("without the setting, the compression is %v", got)
	}
	in.all[CompressionType] = "producer"
	if got := follow(); got != CompressionProducer {
		t.Errorf("with producer on all brokers, the compression is %v", got)
	}
}
