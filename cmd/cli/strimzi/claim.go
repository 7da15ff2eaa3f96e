package strimzi

import (
	"encoding/json"
	"path"
	"slices"
	"strings"
)

// ClaimsTopic is the compacted topic that stores the claims. A topic is the one place that every Kafka-compatible cluster offers.
const ClaimsTopic = "_millrace_apply"

// Claim records that an owner's files have declared a resource and some of its items. Nothing is deleted without one. An owner
// is a name, or the absolute path of the files.
type Claim struct {
	claimKey
	claimValue
}

type claimKey struct {
	Owner string `json:"owner"`
	ID
}

type claimValue struct {
	TopicID string   `json:"topic_id,omitempty"` // A topic that was deleted and created again is not the claimed one.
	Items   []string `json:"items,omitempty"`    // sorted
	// These tell a resource that was removed from one that was renamed or skipped. Old claims have none of them.
	Object string   `json:"object,omitempty"` // metadata.name
	Label  string   `json:"label,omitempty"`  // strimzi.io/cluster
	File   string   `json:"file,omitempty"`   // its file, relative to the top of the owner's files, which varies with the checkout
	Paths  []string `json:"paths,omitempty"`  // the absolute paths of the run, if the owner is a name
	// Released takes the place of a tombstone. The last record of the topic then always remains, and shows readers the end.
	Released bool `json:"released,omitempty"`
}

// Record returns the key and the value of the claim's record.
func (c Claim) Record() (key, value []byte) {
	key, _ = json.Marshal(c.claimKey) // Strings and booleans always encode.
	value, _ = json.Marshal(c.claimValue)
	return key, value
}

// ClaimLog collects the latest claims from the records of ClaimsTopic. The zero value is empty.
type ClaimLog struct{ latest map[claimKey]Claim }

// Add takes the next record. One whose value cannot be read releases the claim, which errs towards deleting nothing.
func (l *ClaimLog) Add(key, value []byte) {
	var c Claim
	if json.Unmarshal(key, &c.claimKey) != nil || c.Owner == "" || c.Name == "" || c.Kind != Topic && c.Kind != User {
		return
	}
	if json.Unmarshal(value, &c.claimValue) != nil || c.Released {
		delete(l.latest, c.claimKey)
		return
	}
	if l.latest == nil {
		l.latest = map[claimKey]Claim{}
	}
	slices.Sort(c.Items)
	l.latest[c.claimKey] = c
}

// Claims returns the claims that are not released.
func (l *ClaimLog) Claims() (claims []Claim) {
	for _, c := range l.latest {
		claims = append(claims, c)
	}
	slices.SortFunc(claims, func(a, b Claim) int { return strings.Compare(a.Owner, b.Owner) })
	return claims
}

func (c Claim) covers(item Item) bool {
	_, found := slices.BinarySearch(c.Items, item.String())
	return found
}

// isFrom reports whether a document of the claim's kind has the metadata.name that the claim was made for.
func (c Claim) isFrom(d *Declared) bool {
	return d.object == c.Object || c.Object == "" && (c.Name == d.object || c.Name == subjectPrefix+d.object)
}

func (c Claim) released() Claim { return Claim{c.claimKey, claimValue{Released: true}} }

// supersedes reports whether an owner that declares a resource ends another owner's claim on it. Without that, one run from a
// laptop, or on a single file, would protect the resource from --prune for ever.
func supersedes(owner, other string) bool {
	return owner != "" && isPath(other) && (!isPath(owner) || strings.HasPrefix(other, owner+"/"))
}

func isPath(owner string) bool { return strings.HasPrefix(owner, "/") }

// Encloses reports whether a run on these absolute paths reads only files that the run which made the claim would read.
func (c Claim) Encloses(paths []string) bool {
	return len(paths) > 0 && !slices.ContainsFunc(paths, func(path string) bool {
		return !slices.ContainsFunc(c.Paths, func(dir string) bool { return within(path, dir) })
	})
}

// relativeFile returns the name of a file below the lowest directory that holds all the paths of a run. A run on a part of the
// files, or on a pipe, leaves the recorded name.
func relativeFile(file string, paths []string, recorded string) string {
	top := path.Dir(file)
	for top != "/" && slices.ContainsFunc(paths, func(p string) bool { return !within(p, top) }) {
		top = path.Dir(top)
	}
	name := strings.TrimPrefix(file[len(top):], "/")
	if recorded != "" && len(paths) == 0 || len(recorded) > len(name) && strings.HasSuffix(file, "/"+recorded) {
		return recorded
	}
	return name
}

// FilesAbove returns where the claim's file would be if these absolute paths are a part of another checkout of the owner's files.
func (c Claim) FilesAbove(paths []string) (names []string) {
	if c.File == "" || isPath(c.Owner) {
		return nil
	}
	for _, dir := range paths {
		for dir != path.Dir(dir) {
			dir = path.Dir(dir)
			names = append(names, path.Join(dir, c.File))
		}
	}
	return names
}

// within reports whether a clean path is dir or lies below it.
func within(path, dir string) bool {
	return path == dir || strings.HasPrefix(path, strings.TrimSuffix(dir, "/")+"/")
}

func (v claimValue) equal(w claimValue) bool {
	return v.TopicID == w.TopicID && v.Object == w.Object && v.Label == w.Label && v.File == w.File &&
		slices.Equal(v.Items, w.Items) && slices.Equal(v.Paths, w.Paths)
}
