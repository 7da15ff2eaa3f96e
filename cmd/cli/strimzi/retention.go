package strimzi

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
)

// inheritedAnnotation lists the Retention that an exported topic took from its brokers. Export cannot know the cluster that the
// files are meant for, so it leaves the comparison to apply.
const inheritedAnnotation = "millrace/inherited"

const cleanupPolicy = "cleanup.policy"

// Retention holds values of the topic configs that decide which records are kept. A config whose value is unknown is absent.
type Retention map[string]string

// retentionConfig is one of those configs.
type retentionConfig struct {
	setting string // the broker setting that holds its default
	stock   string // the default of that setting, in Kafka as in millrace
	policy  string // the cleanup.policy under which it has an effect
}

func retentionConfigs() map[string]retentionConfig {
	return map[string]retentionConfig{
		cleanupPolicy:           {"log.cleanup.policy", "delete", ""},
		"retention.ms":          {"log.retention.ms", "604800000", "delete"},
		"retention.bytes":       {"log.retention.bytes", "-1", "delete"},
		"delete.retention.ms":   {"log.cleaner.delete.retention.ms", "86400000", "compact"},
		"min.compaction.lag.ms": {"log.cleaner.min.compaction.lag.ms", "0", "compact"},
	}
}

// DefaultsOf returns the Retention of a topic without configs on a broker with these settings.
func DefaultsOf(settings map[string]string) Retention {
	defaults := Retention{}
	for name, config := range retentionConfigs() {
		defaults[name] = config.stock
	}
	for _, unit := range []struct { // The finer unit wins.
		setting string
		ms      int64
	}{{"log.retention.hours", 3_600_000}, {"log.retention.minutes", 60_000}} {
		if n, err := strconv.ParseInt(normalValue(settings[unit.setting]), 10, 32); err == nil {
			defaults["retention.ms"] = strconv.FormatInt(max(n*unit.ms, -1), 10)
		}
	}
	for name, config := range retentionConfigs() {
		if value, set := settings[config.setting]; set {
			defaults[name] = normalValue(value)
		}
	}
	return defaults
}

// keepsMore reports whether one value of a config keeps records that another deletes.
func keepsMore(name, value, other string) bool {
	if name == cleanupPolicy {
		return slices.ContainsFunc([]string{"compact", "delete"}, func(policy string) bool {
			return strings.Contains(other, policy) && !strings.Contains(value, policy)
		})
	}
	limit := func(text string) (int64, bool) {
		n, err := strconv.ParseInt(normalValue(text), 10, 64)
		if n < 0 {
			n = math.MaxInt64
		}
		return n, err == nil
	}
	a, validA := limit(value)
	b, validB := limit(other)
	return validA && validB && a > b
}

// Inherit notes the value that a topic has, or would have, without a config of its own. Other configs than those of a Retention
// are ignored.
func (c *Cluster) Inherit(topic, name, value string) {
	if _, ok := retentionConfigs()[name]; !ok {
		return
	}
	if c.inherited[topic] == nil {
		c.inherited[topic] = Retention{}
	}
	c.inherited[topic][name] = normalValue(value)
}

// fallback returns the value that a topic has without a config of its own.
func (c *Cluster) fallback(topic, name string) (value string, known bool) {
	if value, known = c.inherited[topic][name]; !known {
		value, known = c.Defaults[name]
	}
	return value, known
}

// value returns the value of a config that is in force for a topic.
func (c *Cluster) value(topic, name string) (value string, known bool) {
	if value, known = c.Resources[ID{Topic, topic}][Item{Type: Config, Name: name}]; known {
		return value, true
	}
	return c.fallback(topic, name)
}

func (c *Cluster) limitsBytes(topic string) bool {
	limit, _ := c.value(topic, "retention.bytes")
	return keepsMore("retention.bytes", "-1", limit)
}

// lossWithout says what a topic would lose without one of its configs, or returns "" if it would keep as much as before.
func (c *Cluster) lossWithout(topic string, item Item) string {
	value := c.Resources[ID{Topic, topic}][item]
	_, decides := retentionConfigs()[item.Name]
	compresses := item.Name == "millrace.keep.compressed" || (item.Name == "compression.type" && normalValue(value) != "uncompressed")
	switch fallback, known := c.fallback(topic, item.Name); {
	case item.Type != Config:
	case item.Name == "remote.storage.enable" && normalValue(value) == "true":
		return "without it, the records in the object store are lost"
	case item.Name == "mqtt.topics" && value != "":
		return "without it, MQTT messages go to another topic"
	case compresses && c.limitsBytes(topic): // Which value takes less depends on the records.
		return "without it, records may take more space, so that retention.bytes keeps fewer"
	case decides && !known:
		return "the default may keep less"
	case decides && keepsMore(item.Name, value, fallback):
		return "the default, " + shown(fallback) + ", keeps less"
	}
	return ""
}

// inEffect returns the inherited values that decide what a topic keeps.
func (c *Cluster) inEffect(topic string) Retention {
	own, values := c.Resources[ID{Topic, topic}], Retention{}
	policy, _ := c.value(topic, cleanupPolicy)
	for name, value := range c.inherited[topic] {
		if !own.Has(Item{Type: Config, Name: name}) && strings.Contains(policy, retentionConfigs()[name].policy) {
			values[name] = value
		}
	}
	return values
}

func (r Retention) names() []string { return slices.Sorted(maps.Keys(r)) }

// annotation returns the value of inheritedAnnotation.
func (r Retention) annotation() string {
	var pairs []string
	for _, name := range r.names() {
		pairs = append(pairs, name+"="+r[name])
	}
	return strings.Join(pairs, " ")
}

func parseAnnotation(text string) Retention {
	values := Retention{}
	for pair := range strings.FieldsSeq(text) {
		if name, value, ok := strings.Cut(pair, "="); ok && retentionConfigs()[name].setting != "" {
			values[name] = value
		}
	}
	return values
}

// kafkaResource is a skipped document of the kind Kafka.
type kafkaResource struct {
	name     string
	place    Place
	defaults Retention
}

// addKafka reads the defaults of a Kafka resource. It is not applied, so it can have no fault.
func (files *Files) addKafka(f field) {
	document, settings := f.quiet().mapping(), map[string]string{}
	name := document.get("metadata").mapping().get("name")
	config := document.get("spec").mapping().get("kafka").mapping().get("config").mapping()
	for key, value := range config.fields {
		if value.present() {
			settings[key] = configValue(value)
		}
	}
	files.kafkas = append(files.kafkas, kafkaResource{name.text(), name.place, DefaultsOf(settings)})
}

// shortfall is a default that keeps more where the files come from than in another cluster.
type shortfall struct {
	name, there, here string
	assumed           bool // here is the stock value, since the cluster does not tell its own
}

// shortfalls compares a topic's values with those that it gets in the cluster. The topic is "" for a new one.
func (c *Cluster) shortfalls(topic string, there Retention) (found []shortfall) {
	for _, name := range there.names() {
		here, known := c.value(topic, name)
		if !known {
			here = retentionConfigs()[name].stock
		}
		if keepsMore(name, there[name], here) {
			found = append(found, shortfall{name, there[name], here, !known})
		}
	}
	return found
}

func (s shortfall) String() string {
	here := "this cluster's " + shown(s.here)
	if s.assumed {
		here = "the usual default, " + s.here
	}
	return fmt.Sprintf("%s=%s, which keeps more than %s: declare %[1]s for the topics, or set %[4]s on the brokers that are to hold them",
		s.name, s.there, here, retentionConfigs()[s.name].setting)
}

// tally counts the topics of each shortfall, so that one warning covers them all.
type tally struct {
	order  []shortfall
	topics map[shortfall][]string
}

func (t *tally) add(topic string, found []shortfall) {
	for _, s := range found {
		if t.topics == nil {
			t.topics = map[shortfall][]string{}
		}
		if t.topics[s] == nil {
			t.order = append(t.order, s)
		}
		t.topics[s] = append(t.topics[s], topic)
	}
}

func (t *tally) subject(s shortfall) string {
	if more := len(t.topics[s]) - 1; more > 0 {
		return fmt.Sprintf("topic %s and %d more", t.topics[s][0], more)
	}
	return "topic " + t.topics[s][0]
}

// CompareDefaults returns a warning for each default under which the topics kept more where the files come from: in a Kafka
// resource among them, or at the source of an export. The latter is a fault if one of its topics is yet to be created.
func (files *Files) CompareDefaults(c *Cluster) (warnings, faults []Note) {
	for _, kafka := range files.kafkas {
		if label := files.Label(); label == "" || label == kafka.name {
			for _, s := range c.shortfalls("", kafka.defaults) {
				warnings = append(warnings, Note{kafka.place, "this Kafka resource is skipped, and with it the default " + s.String()})
			}
		}
	}
	var exported tally
	places := map[string]Place{}
	for _, d := range files.Resources {
		there := maps.Clone(d.inherited)
		maps.DeleteFunc(there, func(name, _ string) bool { return d.Items.Has(Item{Type: Config, Name: name}) })
		if d.Kind == Topic && d.Mode == Managed {
			exported.add(d.Name, c.shortfalls(d.Name, there))
			places[d.Name] = d.Place
		}
	}
	for _, s := range exported.order {
		note := Note{places[exported.topics[s][0]], fmt.Sprintf("at the source of the export, %s had the default %s", exported.subject(s), s)}
		creates := slices.ContainsFunc(exported.topics[s], func(name string) bool { return c.Resources[ID{Topic, name}] == nil })
		if creates && !s.assumed {
			faults = append(faults, note)
		} else {
			warnings = append(warnings, note)
		}
	}
	return warnings, faults
}
