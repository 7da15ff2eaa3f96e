package strimzi

import (
	"bytes"
	"cmp"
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

	object, label string    // metadata.name and strimzi.io/cluster
	inherited     Retention // from inheritedAnnotation
	skipped       string    // why the document is not applied, or ""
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
	Dir            string // the working directory, which relative names of files start from

	Resources        []*Declared
	Skipped          int // documents of other kinds or clusters
	Faults, Warnings []Note

	label          Note // the first cluster label
	aliased        int  // values that aliases have added
	byKey          map[ID]*Declared
	skipped        []*Declared     // the topics and users that are there but are not applied; they may be incomplete
	doubts         []Note          // signs that files are missing
	foreign        []string        // the files with data but no Kubernetes object, such as the values of a chart
	read           map[string]bool // by absolute name, whether a file has a topic or a user
	kafkas         []kafkaResource
	kustomizations []kustomization
}

// Label returns the strimzi.io/cluster that the resources are for, or "".
func (files *Files) Label() string { return cmp.Or(files.StrimziCluster, files.label.Text) }

// Declares reports whether a document that is not skipped is for the resource.
func (files *Files) Declares(id ID) bool {
	return slices.ContainsFunc(files.Resources, func(d *Declared) bool { return d.ID == id })
}

// Doubt notes a sign that files are missing, with the way out. It becomes a fault if a topic or a user would be deleted.
func (files *Files) Doubt(place Place, text string) {
	files.doubts = append(files.doubts, Note{place, text})
}

// Spare keeps the resources in other files, which the owner has applied before and this run leaves out, from being deleted.
func (files *Files) Spare(other *Files) {
	for _, d := range slices.Concat(other.Resources, other.skipped) {
		d.skipped = "-f names only a part of this owner's files"
		files.skipped = append(files.skipped, d)
	}
	files.doubts, files.foreign = slices.Concat(files.doubts, other.doubts), slices.Concat(files.foreign, other.foreign)
	for _, fault := range other.Faults {
		files.Doubt(fault.Place, "this file of the same owner has a fault: "+fault.Text)
	}
}

// Add reads the YAML or JSON documents of one file.
func (files *Files) Add(name string, text []byte) {
	if isLargeData(text) {
		files.Skipped++
		files.foreign = append(files.foreign, name)
		return
	}
	text, emptied := withoutLargeData(text)
	files.Skipped += emptied
	documents, err := decode(text, &files.aliased)
	if errors.Is(err, errDense) || errors.Is(err, errAliases) {
		files.Faults = append(files.Faults, Note{Place{name, 1}, err.Error()})
		return
	} else if err != nil {
		files.Faults = append(files.Faults, syntaxFault(name, text, err))
		return
	}
	before, resources := len(files.Faults), len(files.Resources)+len(files.skipped)
	for _, node := range documents {
		files.addDocument(field{files: files, place: Place{File: name}}.child("", node.Line, node), true)
	}
	files.checkContent(name, text, documents)
	if files.read == nil {
		files.read = map[string]bool{}
	}
	files.read[files.absolute(name)] = len(files.Resources)+len(files.skipped) > resources
	slices.SortStableFunc(files.Faults[before:], func(a, b Note) int { return a.Place.Line - b.Place.Line })
}

// checkContent notes a file without a Kubernetes object, which may be what is left of one that declared resources. A file with only
// comments was emptied on purpose.
func (files *Files) checkContent(name string, text []byte, documents []*yaml.Node) {
	switch {
	case slices.ContainsFunc(documents, hasKind):
	case slices.ContainsFunc(documents, func(n *yaml.Node) bool { return n.Kind != yaml.ScalarNode }):
		files.foreign = append(files.foreign, name)
	case slices.ContainsFunc(documents, func(n *yaml.Node) bool { return n.Value != "" }):
		files.Doubt(Place{File: name}, "this is plain text, as a link or a Git LFS pointer that is not checked out is: restore or remove it")
	case !bytes.Contains(text, []byte("#")):
		files.Doubt(Place{File: name}, "this is empty, as if the command that writes it had failed: remove it, or put a comment in it")
	}
}

// hasKind reports whether a document is a Kubernetes object, or a sequence with one.
func hasKind(node *yaml.Node) bool {
	if node.Kind == yaml.SequenceNode {
		return slices.ContainsFunc(node.Content, hasKind)
	}
	return slices.ContainsFunc(node.Content, func(n *yaml.Node) bool { return n.Value == "kind" })
}

// decode adds the values that aliases stand for to aliased.
func decode(text []byte, aliased *int) (documents []*yaml.Node, _ error) {
	if tooDense(text) {
		return nil, errDense
	}
	aliases := expansion{sizes: map[*yaml.Node]int{}}
	// Files that were joined by cat have a byte order mark in the middle, which would become part of a key.
	decoder := yaml.NewDecoder(bytes.NewReader(bytes.ReplaceAll(text, []byte("\n\ufeff"), []byte("\n"))))
	for {
		var document yaml.Node
		if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
			*aliased += aliases.added
			return documents, nil
		} else if err != nil {
			return nil, err
		}
		if aliases.measure(&document); *aliased+aliases.added > aliasedMax {
			return nil, errAliases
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
		_, again := decode(bytes.Join(lines[:i+1], nil), new(int))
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
		files.skipNested(f)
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
	case isKustomization(document, kind):
		files.Skipped++
		files.kustomizations = append(files.kustomizations, kustomization{mapping: f.quiet().mapping()})
	case ours && kind == "kafka":
		files.Skipped++
		files.addKafka(f)
	default:
		files.Skipped++
		files.skipNested(f)
	}
}

// skipNested finds the topics and users inside a skipped document, such as a template or the values of a chart. It follows no
// alias, whose anchor it visits anyway.
func (files *Files) skipNested(f field) {
	for i, node := range f.node.Content {
		kind := strings.ToLower(node.Value)
		if f.node.Kind == yaml.MappingNode && i%2 == 1 && f.node.Content[i-1].Value == "kind" && (kind == "kafkatopic" || kind == "kafkauser") {
			files.skip(f, kind == "kafkatopic", "it lies inside a document of another kind")
		} else if len(node.Content) > 0 {
			files.skipNested(field{files, "", Place{f.place.File, node.Line}, node})
		}
	}
}

// skip notes a resource that is not applied, so that it is not taken for a removed one.
func (files *Files) skip(f field, isTopic bool, reason string) {
	if d := readResource(f.quiet().mapping(), isTopic); d.object != "" || d.Name != "" {
		d.skipped = reason
		files.skipped = append(files.skipped, d)
	}
}

func isOtherKind(kind string) bool {
	return slices.Contains([]string{"kafka", "kafkanodepool", "kafkaconnect", "kafkaconnects2i", "kafkaconnector", "kafkabridge",
		"kafkamirrormaker", "kafkamirrormaker2", "kafkarebalance"}, kind)
}

func readMetadata(document mapping) mapping {
	return document.need("metadata").mapping("name", "namespace", "labels", "annotations", "creationTimestamp",
		"deletionGracePeriodSeconds", "deletionTimestamp", "finalizers", "generateName", "generation", "managedFields",
		"ownerReferences", "resourceVersion", "selfLink", "uid")
}

func readResource(document mapping, isTopic bool) *Declared {
	metadata := readMetadata(document)
	name, annotations := metadata.need("name"), metadata.get("annotations").mapping()
	d := &Declared{Items: Items{}, Mode: modeOf(annotations, isTopic), Place: name.place, places: map[Item]Place{},
		object: name.quiet().text(), label: metadata.get("labels").mapping().get(clusterLabel).text()}
	if isTopic {
		d.inherited = parseAnnotation(annotations.get(inheritedAnnotation).text())
		d.readTopic(name, document.get("spec"))
	} else {
		d.readUser(name, document.get("spec"))
	}
	return d
}

func (files *Files) addResource(document mapping, isTopic bool) {
	document.only("apiVersion", "kind", "metadata", "spec", "status")
	label := readMetadata(document.quiet().mapping()).get("labels").mapping().get(clusterLabel)
	if !files.selects(label) {
		files.Skipped++
		files.skip(document.field, isTopic, fmt.Sprintf("its label %s is %s", clusterLabel, label.text()))
		return
	}
	d := readResource(document, isTopic)
	key := d.ID
	if isTopic { // The broker notices a collision only with a topic that exists already.
		key.Name = strings.ReplaceAll(key.Name, ".", "_")
	}
	first, twice := files.byKey[key]
	switch {
	case d.Name == "":
		return
	case isTopic && IsInternal(d.Name):
		files.Warnings = append(files.Warnings, Note{d.Place, fmt.Sprintf("%s is internal, and is skipped", d.ID)})
		d.skipped = "its topicName is that of an internal topic"
		files.skipped = append(files.skipped, d)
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
		files.Faults = append(files.Faults, Note{label.place,
			fmt.Sprintf("%s is %q, but %q at %s: choose one with --strimzi-cluster", label.path, name, files.label.Text, files.label.Place)})
		return false
	}
	return true
}

func modeOf(annotations mapping, isTopic bool) Mode {
	managed, truth := annotations.get("strimzi.io/managed"), map[string]bool{"true": true, "false": false}
	if !isTopic && !choice(managed.quiet(), truth, true) {
		managed.files.Warnings = append(managed.files.Warnings, Note{managed.place,
			"strimzi.io/managed counts for topics only, so this user is applied: strimzi.io/pause-reconciliation leaves it alone"})
	}
	switch {
	case isTopic && !choice(managed, truth, true):
		return Unmanaged
	case choice(annotations.get("strimzi.io/pause-reconciliation"), truth, false):
		return Paused
	}
	return Managed
}
