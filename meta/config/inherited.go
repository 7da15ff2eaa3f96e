package config

import (
	"maps"
	"math"
	"slices"
	"strings"
)

// A topic that a mirror has copied inherits some defaults from the brokers of its source. They are stored among its overrides,
// under names with inheritedPrefix, and rank below its own configs and above the settings of the brokers here. Clients see them
// as defaults, so tools that manage topics neither report nor remove them. Only deleting one by its stored name ends it.

const inheritedPrefix = "millrace.inherited."

// RetentionBytes is the topic config that limits the size of a partition.
const RetentionBytes = "retention.bytes"

// RetentionBytesMin is the value to which a promotion has raised RetentionBytes, which itself stays as it was declared.
const RetentionBytesMin = inheritedPrefix + RetentionBytes + ".min"

// SourceDefaults returns the topic configs that a mirror copies even if they are only defaults of the source's brokers.
func SourceDefaults() []string {
	return []string{"cleanup.policy", "delete.retention.ms", "max.message.bytes", "message.timestamp.type", "min.compaction.lag.ms",
		RetentionBytes, "retention.ms"}
}

// Inherited returns the name under which a topic stores the inherited value of a config.
func Inherited(name string) string { return inheritedPrefix + name }

// CutInherited is the inverse of Inherited. It returns any other name unchanged, and false.
func CutInherited(stored string) (name string, inherited bool) {
	return strings.CutPrefix(stored, inheritedPrefix)
}

// IsInherited reports whether a stored name is that of an inherited value.
func IsInherited(stored string) bool { return strings.HasPrefix(stored, inheritedPrefix) }

// Override returns a topic's own value of a config, or else its inherited one.
func Override(overrides map[string]string, name string) (value string, set bool) {
	value, set = overrides[name]
	if !set {
		value, set = overrides[Inherited(name)]
	}
	return value, set
}

// OwnConfigs returns a copy of a topic's overrides without the inherited values.
func OwnConfigs(overrides map[string]string) map[string]string {
	own := maps.Clone(overrides)
	maps.DeleteFunc(own, func(name, _ string) bool { return IsInherited(name) })
	return own
}

// Replace checks configs, and returns the overrides of a resource after they have replaced its own. Inherited values stay.
func Replace(scope Scope, current, configs map[string]string) (map[string]string, error) {
	next := map[string]string{}
	for name, value := range current {
		if IsInherited(name) && name != DormantProducer {
			next[name] = value //rule: inherited defaults outlast a replacement of the configs
		}
	}
	maps.Copy(next, configs)
	return next, CheckConfigs(scope, configs)
}

// inherited returns the value of d that is stored under an inherited name, if there is one.
func (d *Definition) inherited(overrides map[string]string, stored string) []found {
	if value, set := overrides[stored]; set {
		if parsed, err := d.parse(value); err == nil {
			return []found{{SynonymValue: SynonymValue{Name: stored, Value: value, Source: SourceInherited}, parsed: parsed}}
		}
	}
	return nil
}

// Inherits reports whether the entry has an inherited value, even one that is not in force.
func (e *Entry) Inherits() bool {
	return slices.ContainsFunc(e.Synonyms, func(s SynonymValue) bool { return s.Source == SourceInherited })
}

// RetentionBytes returns a topic's limit without regard to RetentionBytesMin. No limit gives math.MaxInt64.
func (r *Resolver) RetentionBytes(overrides map[string]string) int64 {
	return limitOf(r.topicValue(RetentionBytes, overrides))
}

// raisedRetentionBytes returns the limit that retention applies, or a negative number if there is none.
func (r *Resolver) raisedRetentionBytes(overrides map[string]string) int64 {
	limit := r.topicValue(RetentionBytes, overrides).Number
	if least := TopicDefinition(RetentionBytes).inherited(overrides, RetentionBytesMin); len(least) > 0 && limit >= 0 {
		return max(limit, least[0].parsed.Number)
	}
	return limit
}

func limitOf(v Parsed) int64 {
	if v.Number < 0 {
		return math.MaxInt64
	}
	return v.Number
}

// KeepsMore reports whether a value of KeepCompressed or of one of the SourceDefaults may keep or accept records that the
// brokers' default would not.
func (r *Resolver) KeepsMore(name, text string) bool {
	value, err := TopicDefinition(name).parse(text)
	here := r.topicValue(name, nil)
	switch {
	case err != nil:
		return false
	case name == KeepCompressed:
		keep, _ := r.keep(nil)
		return keep.Less(KeepOf(value.Text))
	case name == "cleanup.policy":
		return slices.ContainsFunc(here.List, func(policy string) bool { return !slices.Contains(value.List, policy) })
	case name == "message.timestamp.type": // Retention goes by the timestamps, and a producer's may be old.
		return value.Text == "LogAppendTime" && here.Text != value.Text
	default:
		return limitOf(value) > limitOf(here)
	}
}

// TopicDefault returns the default of a topic config among the described settings of a broker, which may be Apache Kafka's.
func TopicDefault(name string, settings map[string]string) (value string, told bool) {
	d := TopicDefinition(name)
	if all := (&Resolver{dynamic: settings}).search(d, nil); len(all) > 0 {
		return d.shown(&all[0]), true
	}
	return "", false
}
