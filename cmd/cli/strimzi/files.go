package strimzi

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"sort"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

const (
	group        = "kafka.strimzi.io"
	clusterLabel = "strimzi.io/cluster"
)

// Mode says what apply does with a declared resource.
type Mode uint8

// The modes.
const (
	Managed   Mode = iota
	Paused         // The resource and the claim on it stay as they are.
	Unmanaged      // The resource stays as it is, and the claim on it ends.
)

// Declared is a resource as a file describes it.
type Declared struct {
	ID
	Items  Items
	Mode   Mode
	Secret Secret // if it has a Password item
	Place  Place  // of its name
	places map[Item]Place
}

// PlaceOf returns where an item is declared, or else where the resource is.
func (d *Declared) PlaceOf(item Item) Place {
	if place, ok := d.places[item]; ok {
		return place
	}
	return d.Place
}

func (d *Declared) set(item Item, value string, f field) {
	d.Items[item], d.places[item] = value, f.place
}

// Files is what a set of files declares. It must not be applied if it has faults.
type Files struct {
	// StrimziCluster, if set before Add, skips the resources that are labelled for another cluster.
	StrimziCluster string

	Resources        []*Declared
	Skipped          int // documents of other kinds or clusters
	Faults, Warnings []Note

	label Note // the first cluster label
	byKey map[ID]*Declared
}

// Add reads the YAML or JSON documents of one file.
func (files *Files) Add(name string, text []byte) {
	documents, err := decode(text)
	if err != nil {
		files.Faults = append(files.Faults, syntaxFault(name, text, err))
		return
	}
	before := len(files.Faults)
	for _, node := range documents {
		files.addDocument(field{files: files, place: Place{File: name}}.child("", node.Line, node), true)
	}
	slices.SortStableFunc(files.Faults[before:], func(a, b Note) int { return a.Place.Line - b.Place.Line })
}

func decode(text []byte) (documents []*yaml.Node, _ error) {
	// Files that were joined by cat have a byte order mark in the middle, which would become part of a key.
	decoder := yaml.NewDecoder(bytes.NewReader(bytes.ReplaceAll(text, []byte("\n\ufeff"), []byte("\n"))))
	for {
		var document yaml.Node
		if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
			return documents, nil
		} else if err != nil {
			return nil, err
		}
		documents = append(documents, document.Content...)
	}
}

// syntaxFault finds the line of a syntax error, as the shortest beginning of the file that has the same error. The library names
// the line where the enclosing block begins, or none.
func syntaxFault(name string, text []byte, err error) Note {
	lines := bytes.SplitAfter(text, []byte("\n"))
	if i := slices.IndexFunc(lines, func(line []byte) bool { return !utf8.Valid(line) }); i >= 0 {
		return Note{Place{name, i + 1}, "not valid YAML: save the file as UTF-8"}
	}
	last := sort.Search(len(lines)-1, func(i int) bool {
		_, again := decode(bytes.Join(lines[:i+1], nil))
		return again != nil && again.Error() == err.Error()
	})
	problem := regexp.MustCompile(`^yaml: (line \d+: )?`).ReplaceAllString(err.Error(), "")
	switch {
	case strings.HasPrefix(problem, "unknown anchor"): // The library quotes the text, which may be a password.
		problem = "a value that begins with * needs quotes, unless it names an anchor"
	case bytes.Contains(lines[last], []byte("\t")):
		problem += "; indent with spaces, not tabs"
	case bytes.Contains(bytes.Join(lines[max(last-1, 0):last+1], nil), []byte("\u00a0")):
		problem += "; this line or the one before has a no-break space, as text from a web page may: replace it with a space"
	case bytes.Contains(lines[last], []byte("{{")):
		problem += "; is this a template that is not filled in?"
	case bytes.HasSuffix(bytes.TrimSpace(lines[last]), []byte("*")):
		problem += `; write "*" in quotes`
	}
	return Note{Place{name, last + 1}, "not valid YAML: " + problem}
}

// addDocument skips what is clearly something else. Anything that may be a mistyped resource is a fault, since --prune would
// delete a resource that is skipped.
func (files *Files) addDocument(f field, top bool) {
	if !f.present() {
		return
	}
	if f.node.Kind == yaml.SequenceNode && top {
		for _, element := range f.list() {
			element.path = ""
			files.addDocument(element, false)
		}
		return
	}
	if f.node.Kind != yaml.MappingNode {
		files.Skipped++
		return
	}
	document := f.mapping()
	kind, version := strings.ToLower(document.get("kind").text()), document.get("apiVersion")
	ours := strings.HasPrefix(strings.ToLower(version.text()), group+"/")
	switch {
	case kind == "kafkatopic" || kind == "kafkauser":
		if !ours {
			version.fault("must be %s/v1 or an earlier version: other operators' resources of this kind have other fields", group)
			return
		}
		files.addResource(document, kind == "kafkatopic")
	case top && slices.Contains([]string{"list", "kafkatopiclist", "kafkauserlist"}, kind):
		for _, element := range document.need("items").list() {
			element.path = ""
			files.addDocument(element, false)
		}
	case ours && !isOtherKind(kind):
		document.get("kind").fault("must be KafkaTopic, KafkaUser or another kind of Strimzi")
	case kind == "" && document.get("spec").present() && document.get("metadata").present():
		document.get("kind").required()
	default:
		files.Skipped++
	}
}

func isOtherKind(kind string) bool {
	return slices.Contains([]string{"kafka", "kafkanodepool", "kafkaconnect", "kafkaconnects2i", "kafkaconnector", "kafkabridge",
		"kafkamirrormaker", "kafkamirrormaker2", "kafkarebalance"}, kind)
}

func (files *Files) addResource(document mapping, isTopic bool) {
	document.only("apiVersion", "kind", "metadata", "spec", "status")
	metadata := document.need("metadata").mapping("name", "namespace", "labels", "annotations", "creationTimestamp",
		"deletionGracePeriodSeconds", "deletionTimestamp", "finalizers", "generateName", "generation", "managedFields",
		"ownerReferences", "resourceVersion", "selfLink", "uid")
	if !files.selects(metadata.get("labels").mapping().get(clusterLabel)) {
		files.Skipped++
		return
	}
	name := metadata.need("name")
	d := &Declared{Items: Items{}, Mode: modeOf(metadata), Place: name.place, places: map[Item]Place{}}
	if isTopic {
		d.readTopic(name, document.get("spec"))
	} else {
		d.readUser(name, document.get("spec"))
	}
	key := d.ID
	if isTopic { // The broker validates each new topic alone, so it would notice a collision only after it has created the first.
		key.Name = strings.ReplaceAll(key.Name, ".", "_")
	}
	first, twice := files.byKey[key]
	switch {
	case d.Name == "":
		return
	case isTopic && IsInternal(d.Name):
		files.Warnings = append(files.Warnings, Note{d.Place, fmt.Sprintf("%s is internal, and is skipped", d.ID)})
		return
	case d.Mode == Unmanaged: // Strimzi renames a resource by declaring it twice, once unmanaged.
	case twice && first.ID != d.ID:
		files.Faults = append(files.Faults, Note{d.Place,
			fmt.Sprintf("%s differs only in dots and underscores from %s at %s: rename one", d.ID, first.Name, first.Place)})
	case twice:
		files.Faults = append(files.Faults, Note{d.Place, fmt.Sprintf("%s is also declared at %s", d.ID, first.Place)})
	case files.byKey == nil:
		files.byKey = map[ID]*Declared{key: d}
	default:
		files.byKey[key] = d
	}
	files.Resources = append(files.Resources, d)
}

// selects reports whether a resource with this label is for the cluster at hand.
func (files *Files) selects(label field) bool {
	switch name := label.text(); {
	case name == "":
	case files.StrimziCluster != "":
		return name == files.StrimziCluster
	case files.label.Text == "":
		files.label = Note{label.place, name}
	case name != files.label.Text:
		label.fault("is %q, but %q at %s: choose one with --strimzi-cluster", name, files.label.Text, files.label.Place)
		return false
	}
	return true
}

func modeOf(metadata mapping) Mode {
	annotations, truth := metadata.get("annotations").mapping(), map[string]bool{"true": true, "false": false}
	switch {
	case !choice(annotations.get("strimzi.io/managed"), truth, true):
		return Unmanaged
	case choice(annotations.get("strimzi.io/pause-reconciliation"), truth, false):
		return Paused
	}
	return Managed
}
