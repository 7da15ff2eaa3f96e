package strimzi

import (
	"math"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"millrace/internal/units"
	"millrace/meta/cluster"
)

func (d *Declared) readTopic(name, f field) {
	spec := f.mapping("topicName", "partitions", "replicas", "config")
	if other, given := spec.fields["topicName"]; given { // Without its value, the file would silently mean another topic.
		name = other.required()
	}
	d.ID = ID{Topic, name.name()}
	if err := cluster.CheckTopicName(d.Name); err != nil && d.Name != "" {
		name.fault("is wrong: %v", err)
	}
	if f := spec.get("partitions"); f.present() {
		d.set(Item{Type: Partitions}, f.positive(math.MaxInt32, false), f)
	}
	if f := spec.get("replicas"); f.present() {
		d.set(Item{Type: Replicas}, f.positive(math.MaxInt16, false), f)
	}
	configs := spec.get("config").mapping()
	for _, key := range configs.keys() {
		f := configs.get(key)
		value, err := units.Config(key, configValue(f))
		if err != nil {
			f.fault("is wrong: %v", err)
		}
		d.set(Item{Type: Config, Name: key}, value, f)
	}
}

// DropObsolete removes the configs for old record formats that a broker's refusal calls unknown, and returns a warning for each.
// Kafka 4 has removed them (KIP-724).
func (d *Declared) DropObsolete(refusal string) (warnings []Note) {
	for _, name := range []string{"message.format.version", "message.downconversion.enable"} {
		item := Item{Type: Config, Name: name}
		if d.Items.Has(item) && strings.Contains(refusal, name) && strings.Contains(strings.ToLower(refusal), "unknown") {
			delete(d.Items, item)
			warnings = append(warnings, Note{d.PlaceOf(item), name + " is skipped: this cluster does not have it"})
		}
	}
	return warnings
}

func configValue(f field) string {
	var truth bool
	switch {
	case !f.present():
		f.fault(`has no value: give it one, write "" for an empty list, or leave it out for the default`)
	case f.node.Kind == yaml.SequenceNode:
		var elements []string
		for _, element := range f.list() {
			elements = append(elements, element.value())
		}
		return strings.Join(elements, ",")
	case f.node.Style == 0 && f.node.Decode(&truth) == nil: // Kubernetes reads yes, no, on and off without quotes as booleans.
		return strconv.FormatBool(truth)
	}
	return f.value()
}

// normalValue removes the differences between a config as it was set and as a broker describes it: spaces in lists, the form
// of numbers, and the letter case of booleans.
func normalValue(text string) string {
	elements := strings.Split(text, ",")
	for i, element := range elements {
		element = strings.TrimSpace(element)
		if whole, err := strconv.ParseInt(element, 10, 64); err == nil {
			element = strconv.FormatInt(whole, 10)
		} else if real, err := strconv.ParseFloat(element, 64); err == nil {
			element = formatNumber(real)
		} else if lower := strings.ToLower(element); lower == "true" || lower == "false" {
			element = lower
		}
		elements[i] = element
	}
	return strings.Join(elements, ",")
}
