package config

import (
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Resolver finds the effective value of topic, group and broker settings across all their sources. It is immutable and safe for
// concurrent use; a change of dynamic configs creates a new one.
type Resolver struct {
	static       Settings
	dynamic      map[string]string // of this broker
	dynamicAll   map[string]string // of all brokers
	defaultTopic *Topic
	clustered    bool
	audited      bool
	hasStore     bool
	throwaway    bool // not even the cluster state is fsynced
	holdsMQTT    bool // see For
}

// NewResolver returns a resolver over the static settings of b, the cluster-wide dynamic configs and this broker's dynamic
// configs. It retains the maps, which the caller must not modify afterwards.
func NewResolver(b *Broker, dynamicAll, dynamicBroker map[string]string) *Resolver {
	r := &Resolver{
		static:     b.settings,
		dynamic:    dynamicBroker,
		dynamicAll: dynamicAll,
		clustered:  b.Cluster.Enabled,
		audited:    b.Access.Enabled,
		hasStore:   b.Tier.Enabled,
		throwaway:  !b.MetaFsync,
	}
	r.defaultTopic = r.parseTopic(nil)
	return r
}

// found is a config's value from one source. parsed is in the config's own unit, even if the value came from a synonym in
// minutes or hours.
type found struct {
	SynonymValue
	parsed Parsed
}

// search returns the values set for a topic or group config, in order of precedence and without the default. It skips values
// that do not parse, such as ones that an older version accepted. d.Synonyms are the broker settings that supply its default.
// Inherited values come from the source of a mirror.
func (r *Resolver) search(d *Definition, overrides map[string]string) []found {
	var all []found
	add := func(definition *Definition, factor int64, values map[string]string, source Source) {
		value, ok := values[definition.Name]
		if !ok {
			return
		}
		if parsed, err := definition.parse(value); err == nil {
			parsed.Number = scale(parsed.Number, factor)
			all = append(all, found{SynonymValue: SynonymValue{Name: definition.Name, Value: value, Source: source}, parsed: parsed})
		}
	}

	own := SourceTopic
	if d.Scope == ScopeGroup {
		own = SourceGroup
	}
	add(d, 1, overrides, own)
	all = append(all, d.inherited(overrides, Inherited(d.Name))...)

	for _, s := range d.Synonyms {
		add(BrokerDefinition(s.Name), s.Factor, r.dynamic, SourceDynamicBroker)
	}
	for _, s := range d.Synonyms {
		add(BrokerDefinition(s.Name), s.Factor, r.dynamicAll, SourceDynamicDefaultBroker)
	}
	for _, s := range d.Synonyms {
		if setting, ok := r.static[s.Name]; ok {
			add(BrokerDefinition(s.Name), s.Factor, map[string]string{s.Name: setting.Value}, SourceStaticBroker)
		}
	}
	return all
}

// topicValue returns the effective value of a topic config.
func (r *Resolver) topicValue(name string, overrides map[string]string) Parsed {
	d := TopicDefinition(name)
	if all := r.search(d, overrides); len(all) > 0 {
		return all[0].parsed
	}
	return d.defaultValue()
}

// Topic returns the effective settings of a topic with these overrides. Without overrides it returns a shared Topic and does
// not allocate.
func (r *Resolver) Topic(overrides map[string]string) *Topic {
	if len(overrides) == 0 {
		return r.defaultTopic
	}
	return r.parseTopic(overrides)
}

// CheckTopic checks a topic's overrides, which must be valid individually, against each other and the broker's defaults.
func (r *Resolver) CheckTopic(overrides map[string]string) error {
	if len(overrides) == 0 {
		return nil // Conflicts among the broker's defaults are not the topic's fault.
	}
	if err := r.checkTiering(overrides); err != nil {
		return err
	}
	return checkLags("", func(name string) int64 { return r.topicValue(name, overrides).Number })
}

// broker returns the effective value of a broker setting. It skips values that do not parse.
func (r *Resolver) broker(name string) Parsed {
	d := BrokerDefinition(name)
	places := []map[string]string{r.dynamic, r.dynamicAll}
	if setting, ok := r.static[name]; ok {
		places = append(places, map[string]string{name: setting.Value})
	}
	for _, values := range places {
		if value, ok := values[name]; ok {
			if v, err := d.parse(value); err == nil {
				return v
			}
		}
	}
	if d.Null {
		return Parsed{}
	}
	return d.defaultValue()
}

// SlowRequest returns the duration from which a request is logged as slow, or 0 if none are logged.
func (r *Resolver) SlowRequest() time.Duration {
	return milliseconds(r.broker("millrace.log.slow.request.ms").Number)
}

// FillOffsetsTopic is the setting that enables copying group state and offsets to __consumer_offsets.
const FillOffsetsTopic = "millrace.offsets.topic.enable"

// FillsOffsetsTopic returns the value of FillOffsetsTopic.
func (r *Resolver) FillsOffsetsTopic() bool { return r.broker(FillOffsetsTopic).Bool }

// ServeOldClients is the setting that enables the request versions that Kafka 4 has removed.
const ServeOldClients = "millrace.old.clients.enable"

// ServesOldClients returns the value of ServeOldClients.
func (r *Resolver) ServesOldClients() bool { return r.broker(ServeOldClients).Bool }

// ConnectionsMax returns the total connection limit, the limit per address, and the overrides for individual addresses.
func (r *Resolver) ConnectionsMax() (all, perAddress int, overrides map[string]int) {
	overrides, _ = parseOverrides(r.broker("max.connections.per.ip.overrides").Text) // already validated
	return int(r.broker("max.connections").Number), int(r.broker(perAddressMax).Number), overrides
}

// ConnectionRate returns the limit on new connections per second for a listener, or for all listeners together if listener is
// "". 0 means unlimited.
func (r *Resolver) ConnectionRate(listener string) int {
	name := connectionRate
	if listener != "" {
		name = "listener.name." + strings.ToLower(listener) + "." + name
	}
	if rate := r.broker(name).Number; rate < math.MaxInt32 {
		return int(rate)
	}
	return 0
}

// MoveRate returns the limit in bytes per second for copying between data directories. 0 means unlimited.
func (r *Resolver) MoveRate() int64 {
	if rate := r.broker("replica.alter.log.dirs.io.max.bytes.per.second").Number; rate < math.MaxInt64 {
		return rate
	}
	return 0
}

// Cordoned reports whether a data directory is closed to new partitions.
func (r *Resolver) Cordoned(dir string) bool {
	return slices.ContainsFunc(r.broker(cordonedDirs).List, func(cordoned string) bool { return cordoned == "*" || sameDir(cordoned, dir) })
}

// Upkeep returns the effective settings for background maintenance of partitions.
func (r *Resolver) Upkeep() Upkeep {
	u := Upkeep{
		CleanInterval:        milliseconds(r.broker("log.cleaner.backoff.ms").Number),
		CleanMemoryBytes:     r.broker("log.cleaner.dedupe.buffer.size").Number,
		ProducerIDExpiration: milliseconds(r.broker("producer.id.expiration.ms").Number),
		ScrubPeriod:          milliseconds(r.broker("millrace.scrub.period.ms").Number),
	}
	if rate := r.broker("log.cleaner.io.max.bytes.per.second").Double; rate < math.MaxInt64/2 {
		u.CleanBytesPerSecond = int64(rate) // A higher rate is treated as unlimited.
	}
	if !r.broker("log.cleaner.enable").Bool {
		u.CleanInterval = math.MaxInt64
	}
	return u
}

// DescribeTopic returns every config of a topic with these overrides, sorted by name.
func (r *Resolver) DescribeTopic(overrides map[string]string) []Entry {
	entries := r.describe(TopicDefinitions(), overrides)
	r.applyTimestampBounds(entries, overrides)
	return r.describeCompression(entries, overrides)
}

// describe returns the DescribeConfigs entries of a topic or group: each effective value, with the values of all sources as synonyms.
func (r *Resolver) describe(definitions []*Definition, overrides map[string]string) []Entry {
	entries := make([]Entry, 0, len(definitions))
	for _, d := range definitions {
		all := r.search(d, overrides)
		var synonyms []SynonymValue
		for _, f := range all {
			synonyms = append(synonyms, f.SynonymValue)
		}
		// Kafka lists the default under the broker setting's name, and only if that setting has a default.
		if len(d.Synonyms) > 0 {
			if s := BrokerDefinition(d.Synonyms[0].Name); !s.Null {
				synonyms = append(synonyms, SynonymValue{Name: s.Name, Value: s.Default, Source: SourceDefault})
			}
		}
		// The limit to which a mirror's promotion has raised retention.bytes shows only as a synonym.
		if least, set := overrides[RetentionBytesMin]; set && d.Name == RetentionBytes {
			synonyms = append(synonyms, SynonymValue{Name: RetentionBytesMin, Value: least, Source: SourceInherited})
		}

		e := d.entry(synonyms)
		if len(all) > 0 {
			e.Value = d.shown(&all[0])
			e.Source = all[0].Source
		} else {
			e.Value = d.Default
			e.Null = d.Null
			e.Source = SourceDefault
		}
		entries = append(entries, e)
	}
	return entries
}

// shown returns the value as it was written or, for a synonym in minutes or hours, converted to the config's unit.
func (d *Definition) shown(f *found) string {
	s := BrokerDefinition(f.Name)
	fromBroker := f.Source != SourceTopic && f.Source != SourceGroup
	if fromBroker && len(d.Synonyms) > 1 && s != nil && s.Name != d.Synonyms[0].Name {
		return strconv.FormatInt(f.parsed.Number, 10)
	}
	return f.Value
}

// entry returns an Entry with the fields that do not depend on the value. It blanks sensitive values in synonyms.
func (d *Definition) entry(synonyms []SynonymValue) Entry {
	if d.Sensitive {
		for i := range synonyms {
			synonyms[i].Value, synonyms[i].Null = "", true
		}
	}
	return Entry{Definition: d, Name: d.Name, ReadOnly: d.ReadOnly(), Sensitive: d.Sensitive, Type: d.Type, Doc: d.Doc, Synonyms: synonyms}
}

// Find returns the entry with a name, which must be among entries.
func Find(entries []Entry, name string) *Entry {
	return &entries[slices.IndexFunc(entries, func(e Entry) bool { return e.Name == name })]
}

// Apply replaces the value by the one that is in force, where that depends on more than the config's own sources. Tools set what
// they are shown, and that must change nothing.
func (e *Entry) Apply(value string) {
	e.Value = value
	e.Applied = true
	if e.Source == SourceDefault {
		e.Synonyms[0].Value = value
	}
}

// DescribeBroker returns every setting of this broker if own is true, and otherwise the cluster-wide dynamic configs that are
// set. The entries are sorted by name.
func (r *Resolver) DescribeBroker(own bool) []Entry {
	var entries []Entry
	for _, d := range brokerDefinitions(maps.Keys(r.dynamic), maps.Keys(r.dynamicAll), maps.Keys(r.static)) {
		var synonyms []SynonymValue
		add := func(value string, ok bool, source Source) {
			if ok {
				synonyms = append(synonyms, SynonymValue{Name: d.Name, Value: value, Source: source})
			}
		}

		if own {
			value, ok := r.dynamic[d.Name]
			add(value, ok, SourceDynamicBroker)
		}
		value, ok := r.dynamicAll[d.Name]
		if !own && !ok && d.Name != CompressionType {
			continue
		}
		add(value, ok, SourceDynamicDefaultBroker)

		setting, ok := r.static[d.Name]
		add(setting.Value, ok, SourceStaticBroker)
		if !ok && (d.Name == "node.id" || d.Name == "broker.id") { // They mean the same, and tools read either.
			add(r.nodeID(d.Name))
		}
		add(d.defaultFor(r.clustered), !d.Null && !r.adapts(d.Name), SourceDefault)

		e := d.entry(synonyms)
		if len(synonyms) > 0 {
			e.Value = synonyms[0].Value
			e.Null = synonyms[0].Null
			e.Source = synonyms[0].Source
		} else {
			e.Null = true
			e.Source = SourceDefault
		}
		entries = append(entries, e)
	}

	if own {
		return r.describeCompression(entries, nil)
	}
	clusterWide := &Resolver{dynamicAll: r.dynamicAll}
	entries = clusterWide.describeCompression(entries, nil)
	return slices.DeleteFunc(entries, func(e Entry) bool { return e.Source != SourceDynamicDefaultBroker })
}

// adapts reports whether a setting follows the topics or the host unless it is set. Any value would end that, also the one in the table,
// so it is described without a default.
func (r *Resolver) adapts(name string) bool {
	switch name {
	case "millrace.produce.decoded.bytes.max", "millrace.mqtt.packet.bytes.max", "millrace.io.ring.bytes.min":
		return true
	case adminListen: // A KRaft node takes a free port if the default is in use.
		_, kraft := r.static[processRoles]
		return kraft
	}
	return false
}

// nodeID returns the value that node.id or broker.id takes from the other name, if any.
func (r *Resolver) nodeID(name string) (value string, ok bool, source Source) {
	for _, other := range []string{"node.id", "broker.id"} {
		if setting, set := r.static[other]; set {
			return setting.Value, true, SourceStaticBroker
		}
	}
	return BrokerDefinition("node.id").Default, name == "broker.id", SourceDefault
}
