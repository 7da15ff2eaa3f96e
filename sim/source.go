package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"millrace/sim/overlay"
)

// source is a file of the broker, with the edits that the overlay has made so far. Those keep the line numbers.
type source struct {
	name, path string // from the root, and absolute
	text       string
	set        *token.FileSet
	file       *ast.File
}

// parseSources parses the files that match the patterns, apart from tests.
func parseSources(o overlay.Overlay, root string, patterns []string) (all []source, err error) {
	for _, pattern := range patterns {
		names, _ := fs.Glob(os.DirFS(root), pattern)
		for _, name := range names {
			if strings.HasSuffix(name, "_test.go") || strings.Contains(name, "/testdata/") {
				continue
			}
			s := source{name: name, path: filepath.Join(root, name), set: token.NewFileSet()}
			if s.text, err = o.Read(s.path); err != nil {
				return nil, err
			}
			if s.file, err = parser.ParseFile(s.set, name, s.text, parser.SkipObjectResolution); err != nil {
				return nil, err
			}
			all = append(all, s)
		}
	}
	return all, nil
}

func (s source) position(p token.Pos) token.Position { return s.set.Position(p) }

func (s source) between(from, to token.Pos) string {
	return s.text[s.position(from).Offset:s.position(to).Offset]
}

// importing returns the edit that imports a package under a name.
func (s source) importing(name, path string) overlay.Splice {
	at := s.position(s.file.Name.End()).Offset
	return overlay.Splice{From: at, To: at, Text: fmt.Sprintf("; import %s %q", name, path)}
}

// statementLists returns the bodies of the file's functions, blocks and cases.
func (s source) statementLists() (lists [][]ast.Stmt) {
	ast.Inspect(s.file, func(n ast.Node) bool {
		var list []ast.Stmt
		switch n := n.(type) {
		case *ast.BlockStmt:
			list = n.List
		case *ast.CaseClause:
			list = n.Body
		case *ast.CommClause:
			list = n.Body
		}
		if len(list) > 0 {
			switch list[0].(type) {
			case *ast.CaseClause, *ast.CommClause:
			default:
				lists = append(lists, list)
			}
		}
		return true
	})
	return lists
}
