package config

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// KeepCompressed is retired. Up to feature level 15 it said whether compression.type=producer keeps the producer's codec, or means
// uncompressed. It is in no list of settings, but every source still accepts and stores it, and Resolver.keeps reads it.
//
// The migration, which raises the level to 16, changes no topic's compression. From then on:
//   - An upgraded installation has the default of KeepCompressed that its nodes' files had, stored as OldKeepDefault. A new one has true.
//   - A client that sets compression.type=producer gets Kafka's meaning. One that was set earlier is dormant, and keeps its old meaning.
//     So does one in a file, since nothing tells when it was written.

const (
	// KeepCompressed is the name of the retired topic config and broker setting.
	KeepCompressed = "millrace.keep.compressed"

	// CompressionType is the topic config, and its broker-wide default, for the codec of stored and fetched batches.
	CompressionType = "compression.type"

	// OldKeepDefault is among the cluster-wide configs of an upgraded installation.
	OldKeepDefault = inheritedPrefix + KeepCompressed

	// DormantProducer marks a resource whose compression.type=producer is older than the migration.
	DormantProducer = inheritedPrefix + "dormant.producer"
)

// Keep is a value of KeepCompressed.
type Keep string

// The values of KeepCompressed.
const (
	KeepNever  Keep = "false"
	KeepAuto   Keep = "auto" // batches that save a tenth, but not those of compacted topics and of MQTT
	KeepAlways Keep = "true"
)

// KeepOf parses a value of KeepCompressed. It returns KeepNever for any other text.
func KeepOf(text string) Keep {
	if k := Keep(strings.ToLower(strings.TrimSpace(text))); k == KeepAuto || k == KeepAlways {
		return k
	}
	return KeepNever
}

// Less reports whether k keeps fewer batches than other.
func (k Keep) Less(other Keep) bool {
	order := []Keep{KeepNever, KeepAuto, KeepAlways}
	return slices.Index(order, k) < slices.Index(order, other)
}

func retiredKeep() *Definition {
	check := func(v Parsed) error {
		if !strings.EqualFold(v.Text, string(KeepOf(v.Text))) {
			return errors.New("expected true, false or auto")
		}
		return nil
	}
	return &Definition{Name: KeepCompressed, Scope: ScopeTopic, Standing: Effective, Importance: Low, Type: String,
		Default: string(KeepNever), Synonyms: same(KeepCompressed), Check: check, Valid: "[false, auto, true]",
		Doc: "Whether compression.type=producer keeps the producer's codec; set compression.type instead."}
}

// For returns the resolver for a topic's name, which Topic.Compression can depend on. It allocates only for MQTTDefaultTopic.
func (r *Resolver) For(topic string) *Resolver {
	if topic != MQTTDefaultTopic {
		return r
	}
	next := *r
	next.holdsMQTT = true
	next.defaultTopic = next.parseTopic(nil)
	return &next
}

// compression returns a topic's compression.type in Kafka's meaning. A codec and uncompressed apply whatever KeepCompressed says.
func (r *Resolver) compression(overrides map[string]string) Compression {
	c := compressionOf(r.topicValue(CompressionType, overrides).Text)
	if c == CompressionProducer && !r.keeps(overrides) {
		return CompressionUncompressed
	}
	return c
}

// keeps reports whether compression.type=producer keeps the producer's codec for a topic.
func (r *Resolver) keeps(overrides map[string]string) bool {
	keep := r.keepInForce(overrides)
	if keep == KeepAuto {
		compacted := slices.Contains(r.topicValue("cleanup.policy", overrides).List, "compact")
		return !compacted && !r.holdsMQTT && overrides[MQTTTopics] == ""
	}
	return keep == KeepAlways
}

// keepInForce returns the value of KeepCompressed for a topic, which is true once a client has chosen producer.
func (r *Resolver) keepInForce(overrides map[string]string) Keep {
	if r.overridesKeep(overrides) {
		return KeepAlways
	}
	keep, _ := r.keep(overrides)
	return keep
}

// overridesKeep reports whether a client has chosen producer for a topic, so that KeepCompressed no longer counts.
func (r *Resolver) overridesKeep(overrides map[string]string) bool {
	keep, source := r.keep(overrides)
	topicRefuses := keep == KeepNever && source == SourceTopic
	brokersChoose := r.choosesProducer(r.dynamic) || r.choosesProducer(r.dynamicAll)
	return r.choosesProducer(overrides) || (brokersChoose && !topicRefuses)
}

// WithholdsCodecs reports whether topics get no codec by default, although the broker's own settings name only producer or the retired
// setting. Nothing else tells their reader so.
func (r *Resolver) WithholdsCodecs() bool {
	named := r.static[CompressionType].Value != "" || r.static[KeepCompressed].Value != ""
	asksForProducer := compressionOf(r.topicValue(CompressionType, nil).Text) == CompressionProducer
	return named && asksForProducer && !r.keeps(nil)
}

// keep returns the effective value of KeepCompressed for a topic, and its source.
func (r *Resolver) keep(overrides map[string]string) (Keep, Source) {
	if set := r.searchKeep(overrides); len(set) > 0 {
		return KeepOf(set[0].Value), set[0].Source
	}
	if old, upgraded := r.dynamicAll[OldKeepDefault]; upgraded {
		return KeepOf(old), SourceDefault
	}
	return KeepAlways, SourceDefault
}

// searchKeep returns the values that are set for KeepCompressed. A new installation ignores auto in a file: the manual of 0.10.0 advised
// it for what is now the default, and the Helm chart passes it to every release, since it cannot always tell which are new.
func (r *Resolver) searchKeep(overrides map[string]string) []found {
	isNew := r.dynamicAll[OldKeepDefault] == ""
	return slices.DeleteFunc(r.search(TopicDefinition(KeepCompressed), overrides), func(f found) bool {
		return isNew && f.Source == SourceStaticBroker && KeepOf(f.Value) == KeepAuto
	})
}

// choosesProducer reports whether a resource has compression.type=producer in Kafka's meaning.
func (r *Resolver) choosesProducer(configs map[string]string) bool {
	return namesProducer(configs) && configs[DormantProducer] == "" && configs[KeepCompressed] == ""
}

func namesProducer(configs map[string]string) bool {
	return strings.TrimSpace(configs[CompressionType]) == "producer"
}

// StaticKeep returns the value of KeepCompressed in the broker's own settings.
func (b *Broker) StaticKeep() Keep { return KeepOf(b.settings[KeepCompressed].Value) }

// Migrate returns the configs that a topic or broker has after the migration, or nil if they stay as they are. It is part of a Raft
// command, so its effect must never change.
func Migrate(configs map[string]string) map[string]string {
	if !namesProducer(configs) {
		return nil
	}
	next := maps.Clone(configs)
	next[DormantProducer] = "true"
	return next
}

// Supersede removes from next what would override a client's change of compression.type. next is the result of ops on current.
func Supersede(current, next map[string]string, ops []Op) {
	names := func(name string) bool { return slices.ContainsFunc(ops, func(op Op) bool { return op.Name == name }) }
	if !names(CompressionType) {
		return
	}
	delete(next, DormantProducer)

	// Where only KeepCompressed is stored, clients see it as compression.type, and delete it by that name.
	deletesShown := current[CompressionType] == "" && next[CompressionType] == ""
	if !names(KeepCompressed) && (namesProducer(next) || deletesShown) {
		delete(next, KeepCompressed)
	}
}

// MirrorInheritsKeep returns the value of KeepCompressed that a mirror topic with these overrides needs to inherit, or "". The source's
// retention.bytes counts compressed bytes, so such a topic keeps its batches unless an operator has set false. After the migration a
// file may lose that value, and OldKeepDefault does not tell it from none.
func (r *Resolver) MirrorInheritsKeep(overrides map[string]string) Keep {
	keep, source := r.keep(overrides)
	chosen := source <= SourceInherited || (keep == KeepNever && source != SourceDefault)
	switch {
	case keep == KeepNever && source == SourceStaticBroker:
		return KeepNever
	case keep == KeepAlways || chosen:
		return ""
	}
	return KeepAlways
}

// describeCompression puts into the entry of compression.type what KeepCompressed makes of it, with that setting's values as
// synonyms. The first synonym is the one that decides, as in Kafka.
func (r *Resolver) describeCompression(entries []Entry, overrides map[string]string) []Entry {
	e := Find(entries, CompressionType)
	var values []SynonymValue
	for _, f := range r.searchKeep(overrides) {
		values = append(values, f.SynonymValue)
	}

	asksForProducer := compressionOf(strings.TrimSpace(e.Value)) == CompressionProducer
	if asksForProducer && !r.keeps(overrides) {
		e.Apply("uncompressed")
	}
	if asksForProducer && len(values) > 0 {
		e.Source = min(e.Source, values[0].Source)
	}

	decides := asksForProducer && !r.overridesKeep(overrides)
	if old, upgraded := r.dynamicAll[OldKeepDefault]; upgraded && decides && len(values) == 0 {
		values = append(values, SynonymValue{Name: OldKeepDefault, Value: old, Source: SourceDynamicDefaultBroker})
	}
	if len(values) == 0 {
		return entries
	}

	e.Applied = true
	first := e.Synonyms[0]
	if decides {
		first = values[0]
	}
	others := slices.DeleteFunc(append(e.Synonyms, values...), func(s SynonymValue) bool { return s == first })
	slices.SortStableFunc(others, func(a, b SynonymValue) int { return int(a.Source) - int(b.Source) })
	e.Synonyms = slices.Insert(others, 0, first)
	return entries
}

// CompressionOrigin says where the value of compression.type comes from, given its synonyms. It returns "" for the plain default.
func CompressionOrigin(synonyms []SynonymValue) string {
	if len(synonyms) == 0 || synonyms[0].Source == SourceDefault {
		return ""
	}
	words := func(s SynonymValue) string {
		name, inherited := CutInherited(s.Name)
		place := s.Source.String()
		if inherited && s.Source == SourceDynamicDefaultBroker {
			place = "stored by the upgrade"
		} else if inherited {
			place = SourceInherited.String()
		}
		return fmt.Sprintf("%s=%s (%s)", name, s.Value, place)
	}

	origin := words(synonyms[0])
	named := slices.IndexFunc(synonyms, func(s SynonymValue) bool { return s.Name == CompressionType })
	if named > 0 && synonyms[named].Source != SourceDefault {
		origin += ", over " + words(synonyms[named])
	}
	return origin
}
