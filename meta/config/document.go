package config

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
)

// Row is one line of --print-config.
type Row struct {
	Name    string
	Value   string // Empty if the setting is unset and has no fixed default.
	Default string
	Source  string // "default", or where the value was written
	Effect  string // "takes effect", "no meaning here" or "refused"
	Doc     string // one sentence
}

// Rows returns every setting of the broker, sorted by name. Sensitive values are hidden. stored has the dynamic configs of its
// installation, or is nil if there is none. It counts only for compression.type, whose meaning depends on the installation's age.
func (b *Broker) Rows(stored *Resolver) []Row {
	var rows []Row
	definitions := brokerDefinitions(maps.Keys(b.settings))
	if _, set := b.settings[KeepCompressed]; set { // It is in no list, and yet can decide what compression.type means.
		definitions = append(definitions, BrokerDefinition(KeepCompressed))
		slices.SortFunc(definitions, func(a, b *Definition) int { return strings.Compare(a.Name, b.Name) })
	}

	for _, d := range definitions {
		value := d.defaultFor(b.Cluster.Enabled)
		row := Row{Name: d.Name, Value: value, Default: value, Source: SourceDefault.String(), Effect: d.Standing.String(), Doc: d.short}
		if row.Doc == "" {
			row.Doc = firstSentence(d.Doc)
		}
		if b.Cluster.Enabled && (d.Name == MinInsyncReplicas || d.Name == "default.replication.factor") {
			row.Value = "" // They follow the cluster, and a file that copied their defaults would weaken it.
		}
		if s, ok := b.settings[d.Name]; ok {
			row.Value = s.Value
			row.Source = s.Origin
			if d.Sensitive {
				row.Value = "[hidden]"
			}
		}
		if d.Name == CompressionType {
			b.showCompression(&row, stored)
		}
		rows = append(rows, row)
	}
	return rows
}

// showCompression puts the value in force into the row of compression.type.
func (b *Broker) showCompression(row *Row, stored *Resolver) {
	e := Find(cmp.Or(stored, NewResolver(b, nil, nil)).DescribeBroker(true /* own */), CompressionType)
	origin := CompressionOrigin(e.Synonyms)
	if origin == "" {
		return
	}

	row.Value = e.Value
	row.Source = "cluster state"
	if decides := e.Synonyms[0]; decides.Source == SourceStaticBroker {
		row.Source = b.settings[decides.Name].Origin
	}
	row.Doc = "From " + origin + "."
	if stored == nil {
		row.Doc += " No cluster state was read, so this holds for a new installation."
	}
}

// firstSentence returns doc up to the first full stop that is followed by a space.
func firstSentence(doc string) string {
	if i := strings.Index(doc, ". "); i >= 0 {
		return doc[:i+1]
	}
	return doc
}

// WriteDocumentation writes docs/reference/configuration.md.
func WriteDocumentation(w io.Writer) error {
	var b bytes.Buffer
	b.WriteString(`# Configuration

<!-- Generated from the table in meta/config; do not edit. -->

Settings carry the names, defaults and types of Apache Kafka 4.4 where it has them; millrace's own begin
with ` + "`millrace.`" + `. They come from a properties file (` + "`--config FILE`" + `), from the environment (` + "`MILLRACE_NODE_ID`" + `
is ` + "`node.id`, `MILLRACE_IO_BACKEND` is `millrace.io.backend`" + `) and from ` + "`--set KEY=VALUE`" + `. An invalid value prevents
startup. So does an unknown name on the command line; in the file or the environment it usually only causes a warning
([details](../migration.md#settings)). ` + "`millrace serve --print-config`" + ` shows every setting with its value and its source.

A topic's value is the first one found in: the topic's configs, the broker's dynamic configs, the cluster-wide dynamic
configs, the broker's static settings, the default below. *Dynamic* settings, and all topic and group configs, can be
altered while the broker runs. *Static* settings need a restart.

Every setting on this page takes effect. Kafka's other settings [do nothing here](inactive-settings.md#kafka-settings-that-do-nothing-here).
`)
	writeSections(&b, true, writeTable)
	_, err := w.Write(b.Bytes())
	return err
}

// WriteInactiveSettings writes the list of Kafka's settings that have no effect, with the reasons.
func WriteInactiveSettings(w io.Writer) error {
	var b bytes.Buffer
	b.WriteString(`# Kafka settings that do nothing here

millrace recognizes these settings so that properties files and tools written for Apache Kafka keep working. The settings
that take effect are in docs/reference/configuration.md. Each paragraph applies to the settings listed below it.
`)
	writeSections(&b, false, writeByReason)
	_, err := w.Write(b.Bytes())
	return err
}

// writeSections writes one section per scope, listing either the settings that take effect or all the others.
func writeSections(b *bytes.Buffer, effective bool, write func(*bytes.Buffer, []*Definition)) {
	section := func(heading string, all []*Definition) {
		shown := slices.DeleteFunc(slices.Clone(all), func(d *Definition) bool { return (d.Standing == Effective) != effective })
		if len(shown) > 0 {
			fmt.Fprintf(b, "\n## %s\n", heading)
			write(b, shown)
		}
	}
	section("Broker settings", BrokerDefinitions())
	section("Topic configs", TopicDefinitions())
	section("Group configs\n\nSet these with the resource type GROUP. The first word of a name says which kind of group "+
		"it applies to.", GroupDefinitions())
}

// writeTable writes a row for each setting of one scope. Topic and group configs are all dynamic, so they need no column for that.
func writeTable(b *bytes.Buffer, definitions []*Definition) {
	broker := definitions[0].Scope == ScopeBroker
	if broker {
		b.WriteString("\n| name | type | default | values | kind | meaning |\n|---|---|---|---|---|---|\n")
	} else {
		b.WriteString("\n| name | type | default | values | meaning |\n|---|---|---|---|---|\n")
	}

	for _, d := range definitions {
		fmt.Fprintf(b, "| `%s` | %s | %s | %s |", d.Name, d.Type, d.shownDefault(), escape(d.Valid))
		if broker {
			fmt.Fprintf(b, " %s |", d.kind())
		}
		fmt.Fprintf(b, " %s |\n", escape(d.meaning()))
	}
}

// writeByReason writes each description once, followed by the settings that share it.
func writeByReason(b *bytes.Buffer, definitions []*Definition) {
	sharing := map[string][]*Definition{}
	for _, d := range definitions {
		reason := d.meaning()
		sharing[reason] = append(sharing[reason], d)
	}

	for _, reason := range slices.Sorted(maps.Keys(sharing)) {
		fmt.Fprintf(b, "\n%s\n\n", reason)
		for _, d := range sharing[reason] {
			fmt.Fprintf(b, "- `%s`: %s, default %s", d.Name, d.Type, d.shownDefault())
			if d.Valid != "" {
				fmt.Fprintf(b, ", values %s", d.Valid)
			}
			b.WriteString("\n")
		}
	}
}

// meaning describes a setting in the manual. The broker's default of a topic or group config only names that config, which the same
// page describes.
func (d *Definition) meaning() string {
	if strings.HasPrefix(d.Doc, "Default of ") {
		return firstSentence(d.Doc)
	}
	if d.Scope == ScopeBroker || len(d.Synonyms) == 0 {
		return d.Doc
	}

	var names []string
	for _, s := range d.Synonyms {
		names = append(names, "`"+s.Name+"`")
	}
	return d.Doc + " Broker-wide default: " + strings.Join(names, ", ") + "."
}

func (d *Definition) shownDefault() string {
	switch {
	case d.Null:
		return "none"
	case d.Default == "":
		return "empty"
	case d.clusterDefault != "":
		return "`" + d.Default + "`; in a cluster `" + d.clusterDefault + "`"
	}
	return "`" + escape(d.Default) + "`"
}

func (d *Definition) kind() string {
	if d.Dynamic {
		return "dynamic"
	}
	return "static"
}

func escape(s string) string { return strings.ReplaceAll(s, "|", "\\|") }
