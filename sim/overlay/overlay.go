// Package overlay generates the file for `go build -overlay` that makes the Go runtime deterministic. The edits apply to the
// installed Go, and each names a text that must occur a known number of times, so a Go that they do not fit is refused.
package overlay

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Edit replaces a text that occurs once in a file.
type Edit struct{ File, Old, New string }

// Overlay holds the content of the edited and added files, by absolute path.
type Overlay map[string]string

// Apply makes edits to the files below root.
func (o Overlay) Apply(root string, edits ...Edit) error {
	for _, e := range edits {
		if err := o.replace(root, e, 1); err != nil {
			return err
		}
	}
	return nil
}

// replace makes an edit in exactly count places.
func (o Overlay) replace(root string, e Edit, count int) error {
	path := filepath.Join(root, e.File)
	text, err := o.Read(path)
	if err != nil {
		return err
	}
	if n := strings.Count(text, e.Old); n != count {
		return fmt.Errorf("%s must contain %d of %q, but has %d", e.File, count, e.Old, n)
	}
	o[path] = strings.ReplaceAll(text, e.Old, e.New)
	return nil
}

// Read returns a file as the build will see it.
func (o Overlay) Read(path string) (string, error) {
	if text, ok := o[path]; ok {
		return text, nil
	}
	content, err := os.ReadFile(path)
	return string(content), err
}

// Splice replaces the bytes [From, To) of a file.
type Splice struct {
	From, To int
	Text     string
}

// Spliced applies splices that do not overlap to a text.
func Spliced(text string, splices []Splice) string {
	var b strings.Builder
	at := 0
	for _, s := range slices.SortedStableFunc(slices.Values(splices), func(a, b Splice) int { return a.From - b.From }) {
		b.WriteString(text[at:s.From])
		b.WriteString(s.Text)
		at = s.To
	}
	return b.String() + text[at:]
}

// Write stores the files in dir, and returns the argument for -overlay.
func (o Overlay) Write(dir string) (string, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	replace := map[string]string{}
	for i, path := range slices.Sorted(maps.Keys(o)) {
		replace[path] = filepath.Join(dir, fmt.Sprintf("%d-%s.txt", i, filepath.Base(path)))
		if err := os.WriteFile(replace[path], []byte(o[path]), 0o644); err != nil {
			return "", err
		}
	}
	index, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "overlay.json")
	return path, os.WriteFile(path, index, 0o644)
}
