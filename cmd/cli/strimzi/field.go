package strimzi

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// field is a value in a document. Its methods add a fault to the files if the value has the wrong form, and then return a zero
// value, so that one pass finds all faults. A field that is absent or null yields zero values without a fault.
type field struct {
	files *Files
	path  string // such as spec.partitions
	place Place  // of the key, or of the parent if the field is absent
	node  *yaml.Node
}

// mapping is a field with keys.
type mapping struct {
	field
	fields map[string]field
}

func (f field) child(path string, line int, node *yaml.Node) field {
	if node.Kind == yaml.AliasNode {
		node = node.Alias
	}
	if node.ShortTag() == "!!null" {
		node = nil
	}
	return field{f.files, strings.TrimPrefix(path, "."), Place{f.place.File, line}, node}
}

// quiet returns the field in a form whose faults and warnings are dropped.
func (f field) quiet() field {
	f.files = new(Files)
	return f
}

func (f field) present() bool { return f.node != nil }

func (f field) fault(format string, args ...any) {
	if len(f.files.Faults) < faultsMax {
		f.files.Faults = append(f.files.Faults, Note{f.place, strings.TrimSpace(f.path + " " + fmt.Sprintf(format, args...))})
	}
}

func (f field) required() field {
	if !f.present() {
		f.fault("is missing")
	}
	return f
}

func (f field) is(kind yaml.Kind, form string) bool {
	if f.present() && f.node.Kind != kind {
		f.fault("must be %s", form)
	}
	return f.present() && f.node.Kind == kind
}

// mapping returns the keys of f, merged ones included. If any are given as known, each other key is a fault.
func (f field) mapping(known ...string) mapping {
	m := mapping{f, map[string]field{}}
	if !f.is(yaml.MappingNode, "a mapping of keys to values") {
		return m
	}
	lines := map[string]int{}
	for i := 0; i < len(f.node.Content); i += 2 {
		key := f.node.Content[i]
		if first, twice := lines[key.Value]; twice {
			f.child(f.path+"."+key.Value, key.Line, key).fault("is also set in line %d; is a --- missing between two documents?", first)
			return m
		}
		lines[key.Value] = key.Line
	}
	if !m.merge(f.node) {
		clear(m.fields)
		f.fault("has a key that is not text, or a wrong merge (<<); is this a template that is not filled in?")
		return m
	}
	if len(known) > 0 {
		m.only(known...)
	}
	return m
}

// merge adds the keys of a node that m lacks, and then those of its merges. The library would compare every pair of keys.
func (m mapping) merge(node *yaml.Node) (ok bool) {
	if node = cmp.Or(node.Alias, node); node.Kind != yaml.MappingNode {
		return false
	}
	var merged []*yaml.Node
	for pair := range slices.Chunk(node.Content, 2) {
		key, value := cmp.Or(pair[0].Alias, pair[0]), pair[1]
		switch _, has := m.fields[key.Value]; {
		case key.Kind != yaml.ScalarNode:
			return false
		case key.ShortTag() == "!!merge" && value.Kind == yaml.SequenceNode:
			merged = append(merged, value.Content...)
		case key.ShortTag() == "!!merge":
			merged = append(merged, value)
		case !has:
			m.fields[key.Value] = m.child(m.path+"."+key.Value, pair[0].Line, value)
		}
	}
	return !slices.ContainsFunc(merged, func(n *yaml.Node) bool { return !m.merge(n) })
}

func (m mapping) only(known ...string) {
	for _, key := range m.keys() {
		if !slices.Contains(known, key) {
			m.fields[key].fault("is unknown: check its spelling and indentation; the keys here are %s", strings.Join(known, ", "))
		}
	}
}

func (m mapping) keys() []string { return slices.Sorted(maps.Keys(m.fields)) }

func (m mapping) get(key string) field {
	if f, ok := m.fields[key]; ok {
		return f
	}
	return field{m.files, strings.TrimPrefix(m.path+"."+key, "."), m.place, nil}
}

// need is like get, but the key is required unless the mapping itself is absent or already has a fault.
func (m mapping) need(key string) field {
	if m.present() && (len(m.fields) > 0 || m.node.Kind == yaml.MappingNode && len(m.node.Content) == 0) {
		return m.get(key).required()
	}
	return m.get(key)
}

func (f field) list() (elements []field) {
	if f.is(yaml.SequenceNode, "a list") {
		for i, node := range f.node.Content {
			elements = append(elements, f.child(fmt.Sprintf("%s[%d]", f.path, i), node.Line, node).required())
		}
	}
	return elements
}

func (f field) text() string {
	if !f.is(yaml.ScalarNode, "a single value") {
		return ""
	}
	return f.node.Value
}

// name is like text, but an empty text is a fault.
func (f field) name() string {
	if f.present() && f.node.Kind == yaml.ScalarNode && f.node.Value == "" {
		f.fault("is empty")
	}
	return f.text()
}

// value is like text, but writes numbers as a broker reads them. Helm turns 604800000 into 6.048e+08.
func (f field) value() string {
	text := f.text()
	var whole int64
	var real float64
	switch {
	case text == "":
	case f.node.ShortTag() == "!!int" && f.node.Decode(&whole) == nil:
		return strconv.FormatInt(whole, 10)
	case f.node.ShortTag() == "!!float" && f.node.Decode(&real) == nil:
		if real == math.MaxInt64 { // Kafka's "forever" does not fit a float.
			return strconv.FormatInt(math.MaxInt64, 10)
		}
		return formatNumber(real)
	}
	return text
}

// positive returns a number above 0 and up to limit, which must be whole unless fractions are allowed.
func (f field) positive(limit float64, fractions bool) string {
	text := f.value()
	n, err := strconv.ParseFloat(text, 64)
	switch {
	case !f.present() || f.node.Kind != yaml.ScalarNode:
	case fractions && (err != nil || !(n > 0 && n <= limit)):
		f.fault("%q must be a number above 0", text)
	case !fractions && (err != nil || !(n > 0 && n <= limit) || n != math.Trunc(n)):
		f.fault("%q must be a whole number from 1 to %s", text, formatNumber(limit))
	}
	return formatNumber(n)
}

// choice returns the value of the word in f, in any letter case, or otherwise if f is absent or wrong.
func choice[V any](f field, table map[string]V, otherwise V) V {
	if !f.is(yaml.ScalarNode, "a single value") {
		return otherwise
	}
	for word, value := range table {
		if strings.EqualFold(word, f.node.Value) {
			return value
		}
	}
	f.fault("%q must be one of %s", f.node.Value, strings.Join(slices.Sorted(maps.Keys(table)), ", "))
	return otherwise
}
