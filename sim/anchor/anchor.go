// Package anchor finds the comments that mark code for the simulations, and inserts probes there through a build overlay. The
// released program therefore contains no probe, and marked code may move to another file or package.
//
// An anchor ends the line that it marks, or stands alone above it:
//
//	//rule: NAME                       switched off, the statement is skipped
//	//rule: NAME; off: { STATEMENTS }  switched off, these run instead of the statement
//	//rule: NAME; off: VALUE           switched off, the line's expression has this value
//	//path: NAME                       counts each execution of the statement
//	//path: NAME; if CONDITION         counts those before which the condition holds
//	//timer: NAME                      gets the probe that sim/timers.go names
//
// A line's expression is its condition, or the one value that it assigns, sends or returns. Where a chain of && and || spans several
// lines, it is the operand on the marked line. A rule that is enforced in several places has an anchor in each.
package anchor

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"millrace/sim/overlay"
)

// Kind is the word that begins an anchor.
type Kind string

// The kinds of anchors.
const (
	Rule  Kind = "rule"
	Path  Kind = "path"
	Timer Kind = "timer"
)

var syntax = regexp.MustCompile(`^//(rule|path|timer): ([^;]+)(?:; (?:off:|if) (.+))?$`)

// Anchor is one comment, with the code that it marks.
type Anchor struct {
	Kind Kind
	Name string

	argument string // what follows "off:" or "if"
	file     *file
	line     int // of the marked code
}

func (a *Anchor) String() string {
	return fmt.Sprintf("%s:%d: %s %q", a.file.path, a.line, a.Kind, a.Name)
}

// Dir returns the directory of the anchor's package.
func (a *Anchor) Dir() string { return filepath.Dir(a.file.path) }

// file is a source file that has anchors, and the edits that were made at them.
type file struct {
	path      string
	text      string
	lines     *token.File
	syntax    *ast.File
	splices   []overlay.Splice
	usesProbe bool
}

// Set holds the anchors of a source tree.
type Set []*Anchor

// Find returns the anchors in the Go files below root, apart from tests.
func Find(root string) (Set, error) {
	var all Set
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, _ fs.DirEntry, err error) error {
		if slices.Contains([]string{"bin", "data", "dist", "tmp"}, name) {
			// Builds and runs leave files there, among them the sources of earlier releases.
			return fs.SkipDir
		}
		if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return err
		}

		path := filepath.Join(root, name)
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		found, err := parse(path, string(text))
		all = append(all, found...)
		return err
	})
	return all, err
}

var opening = regexp.MustCompile(`//(rule|path|timer):`)

func parse(path, text string) (Set, error) {
	if !opening.MatchString(text) {
		return nil, nil
	}
	positions := token.NewFileSet()
	parsed, err := parser.ParseFile(positions, path, text, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	f := &file{path: path, text: text, lines: positions.File(parsed.Pos()), syntax: parsed}

	var found Set
	lines := strings.Split(text, "\n")
	for _, group := range parsed.Comments {
		for _, comment := range group.List {
			if at := opening.FindStringIndex(comment.Text); at == nil || at[0] > 0 {
				continue
			}
			line := f.lines.Line(comment.Pos())
			parts := syntax.FindStringSubmatch(comment.Text)
			if parts == nil {
				return nil, fmt.Errorf("%s:%d: malformed anchor; package sim/anchor lists the forms", path, line)
			}

			for line < len(lines) && strings.HasPrefix(strings.TrimSpace(lines[line-1]), "//") {
				line++
			}
			found = append(found, &Anchor{Kind: Kind(parts[1]), Name: parts[2], argument: parts[3], file: f, line: line})
		}
	}
	return found, nil
}

// Each calls edit for the anchors of a kind and name. It fails if there is none, since the marked code may have been lost.
func (s Set) Each(kind Kind, name string, edit func(*Anchor) error) error {
	found := false
	for _, a := range s {
		if a.Kind != kind || a.Name != name {
			continue
		}
		found = true
		if err := edit(a); err != nil {
			return fmt.Errorf("%v: %w", a, err)
		}
	}

	if !found {
		return fmt.Errorf("no source file has the comment `//%s: %s`", kind, name)
	}
	return nil
}

// AddTo puts the edited files into an overlay. They keep their line numbers.
func (s Set) AddTo(o overlay.Overlay) {
	for _, a := range s {
		f := a.file
		splices := slices.Clone(f.splices)
		if f.usesProbe {
			at := f.lines.Offset(f.syntax.Name.End())
			splices = append(splices, overlay.Splice{From: at, To: at, Text: `; import simprobe "millrace/sim/probe"`})
		}
		if len(splices) > 0 {
			o[f.path] = overlay.Spliced(f.text, splices)
		}
	}
}
