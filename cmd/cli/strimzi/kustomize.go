package strimzi

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
)

// Apply does not run Kustomize. Read as they are, its files can mean something else: a patch looks like a whole resource that
// lacks all other configs. A kustomization that only lists files, or that patches other kinds, is harmless.

// KustomizationNames returns the names of the file that Kustomize looks for in a directory.
func KustomizationNames() []string {
	return []string{"kustomization.yaml", "kustomization.yml", "Kustomization"}
}

type kustomization struct {
	mapping
	enclosing bool // It lies above the paths to apply, so it matters only if one of their files is its patch.
}

func isKustomization(document mapping, kind string) bool {
	version := document.get("apiVersion").text()
	return slices.Contains(KustomizationNames(), path.Base(document.place.File)) && kind == "" ||
		(kind == "kustomization" || kind == "component") && (version == "" || strings.HasPrefix(version, "kustomize.config.k8s.io/"))
}

// AddEnclosing reads the kustomization of a directory above the paths to apply.
func (files *Files) AddEnclosing(name string, text []byte) {
	documents, _ := decode(text, new(int)) // A fault in a file that is not applied does not matter.
	for _, node := range documents {
		document := field{place: Place{File: name}}.quiet().child("", node.Line, node).mapping()
		files.kustomizations = append(files.kustomizations, kustomization{document, true})
	}
}

// CheckKustomizations adds a fault for each kustomization that changes what the files mean. Call it after the last Add.
func (files *Files) CheckKustomizations() {
	var faults []Note
	for _, k := range files.kustomizations {
		dir := path.Dir(k.place.File)
		remedy := fmt.Sprintf("apply does not run Kustomize: use `kubectl kustomize %s | millrace apply -f -`", dir)
		// What may change any kind counts only beside topics or users, or if there are none to be found without it.
		near := !k.enclosing && (len(files.Resources) == 0 || slices.ContainsFunc(files.Resources, func(d *Declared) bool {
			return within(files.absolute(d.Place.File), files.absolute(dir))
		}))
		if f, ok := files.changeBy(k, near); ok {
			faults = append(faults, Note{f.place, fmt.Sprintf("%s may change topics or users, and %s", f.path, remedy)})
		} else if f, ok := files.unreadBase(k); ok && near && len(files.Resources) == 0 {
			faults = append(faults, Note{f.place, fmt.Sprintf("%s is not among the files, and %s", f.text(), remedy)})
		} else if ok && near {
			files.Doubt(f.place, fmt.Sprintf("%s is not among the files, and %s", f.text(), remedy))
		}
	}
	files.Faults = append(slices.Compact(faults), files.Faults...) // They explain the others, such as a topic that is declared twice.
}

// changeBy returns the first field by which a kustomization changes topics or users.
func (files *Files) changeBy(k kustomization, near bool) (field, bool) {
	for _, key := range []string{"patches", "patchesStrategicMerge", "patchesJson6902"} {
		for _, patch := range k.get(key).list() {
			if files.concerns(k, patch, near) {
				return patch, true
			}
		}
	}
	for _, key := range []string{"namePrefix", "nameSuffix", "replacements", "transformers", "components"} {
		if f := k.get(key); near && (f.text() != "" || len(f.list()) > 0) {
			return f, true
		}
	}
	return field{}, false
}

// concerns reports whether a patch is for a topic or a user. It is a path, a text, or a mapping with one of these and a target.
func (files *Files) concerns(k kustomization, patch field, near bool) bool {
	entry := patch.mapping()
	source := patch.text() + entry.get("path").text() + entry.get("patch").text()
	declares, read := files.read[files.beside(k, source)]
	target := entry.get("target").mapping()
	switch kind := target.get("kind").text(); {
	case declares || k.enclosing:
		return declares
	case kind != "":
		pattern, err := regexp.Compile("^(?:" + kind + ")$")
		return err == nil && (pattern.MatchString("KafkaTopic") || pattern.MatchString("KafkaUser"))
	case target.present():
		return near
	case strings.Contains(source, "kind:") || strings.Contains(source, `"kind"`):
		return strings.Contains(source, "KafkaTopic") || strings.Contains(source, "KafkaUser")
	}
	return !read && near
}

// unreadBase returns the first entry of a kustomization's resources that was not read.
func (files *Files) unreadBase(k kustomization) (field, bool) {
	for _, f := range slices.Concat(k.get("resources").list(), k.get("bases").list()) {
		base, found := files.beside(k, f.text()), false
		for name := range files.read {
			found = found || within(name, base)
		}
		if !found {
			return f, true
		}
	}
	return field{}, false
}

// beside returns the absolute form of a path in a kustomization.
func (files *Files) beside(k kustomization, name string) string {
	if path.IsAbs(name) {
		return path.Clean(name)
	}
	return files.absolute(path.Join(path.Dir(k.place.File), name))
}

func (files *Files) absolute(name string) string {
	if path.IsAbs(name) {
		return path.Clean(name)
	}
	return path.Join("/", files.Dir, name)
}
