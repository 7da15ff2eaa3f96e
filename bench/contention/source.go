package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
)

const brokerPackage = "millrace/cmd/millrace"

// goTool runs the go command as `make build` does, but keeps the paths by which samples are matched to the source.
func goTool(ctx context.Context, verb string, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, "go", append([]string{verb, "-trimpath=false"}, args...)...)
	var complaints bytes.Buffer
	cmd.Env, cmd.Stderr = append(os.Environ(), "CGO_ENABLED=0"), &complaints
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go %s, which must run in millrace's source tree: %w\n%s", verb, err, complaints.Bytes())
	}
	return out, nil
}

// listed is a package as go list describes it.
type listed struct {
	ImportPath, Dir, Export string
	GoFiles                 []string
	Module                  struct{ Main bool }
}

// findSections returns the critical sections of the broker's own packages.
func findSections(ctx context.Context) (*sections, error) {
	out, err := goTool(ctx, "list", "-deps", "-export", "-json=ImportPath,Dir,Export,GoFiles,Module", brokerPackage)
	if err != nil {
		return nil, err
	}
	exports, files, found := map[string]string{}, token.NewFileSet(), newSections()
	imports := importer.ForCompiler(files, "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var p listed // go list prints dependencies first.
		if err := decoder.Decode(&p); err != nil {
			return nil, err
		}
		exports[p.ImportPath] = p.Export
		if !p.Module.Main {
			continue
		}
		var parsed []*ast.File
		for _, name := range p.GoFiles {
			f, err := parser.ParseFile(files, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			if err != nil {
				return nil, err
			}
			parsed = append(parsed, f)
		}
		if err := found.add(p.ImportPath, files, parsed, imports); err != nil {
			return nil, err
		}
	}
	return found, nil
}

// add finds the critical sections of one package.
func (s *sections) add(path string, files *token.FileSet, parsed []*ast.File, imports types.Importer) error {
	info := &types.Info{Selections: map[*ast.SelectorExpr]*types.Selection{}}
	pkg, err := (&types.Config{Importer: imports}).Check(path, files, parsed, info)
	if err != nil {
		return err
	}
	w := walker{sections: s, files: files, info: info, pkg: pkg.Name()}
	for _, f := range parsed {
		// A literal is visited after the function around it, and starts without its locks: if it runs under them, that
		// function is on the stack too.
		ast.Inspect(f, func(n ast.Node) bool {
			switch f := n.(type) {
			case *ast.FuncDecl:
				if f.Body != nil {
					w.block(f.Body.List, nil)
				}
			case *ast.FuncLit:
				w.block(f.Body.List, nil)
			}
			return true
		})
	}
	return nil
}
