// Command long prints the arguments with which `go test` runs the tests that -short skips or shortens, and no others. It reads the
// folders of the packages that it is given. `make test-long` uses it, so that it does not repeat `make test`.
package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

func main() {
	var packages, tests []string
	for _, dir := range os.Args[1:] {
		names, err := longTests(dir)
		if err != nil {
			fmt.Fprintln(os.Stderr, "long:", err)
			os.Exit(1)
		}
		if names != nil {
			packages, tests = append(packages, dir), append(tests, names...)
		}
	}
	if packages == nil {
		fmt.Fprintln(os.Stderr, "long: none of the packages has a long test")
		os.Exit(1)
	}
	fmt.Printf("-run ^(%s)$ %s\n", strings.Join(tests, "|"), strings.Join(packages, " "))
}

// longTests returns the tests of a folder that reach testing.Short or brokertest.Long, directly or through other declarations of its
// test files. It goes by names alone, so it may return too many, but none too few.
func longTests(dir string) (tests []string, err error) {
	usedBy, err := references(dir)
	if err != nil {
		return nil, err
	}
	long := map[string]bool{}
	for queue := []string{"Short", "Long"}; len(queue) > 0; queue = queue[1:] {
		for _, user := range usedBy[queue[0]] {
			if !long[user] {
				long[user], queue = true, append(queue, user)
			}
		}
	}
	if long["TestMain"] || long["init"] {
		return nil, fmt.Errorf("%s: TestMain or init depends on -short; move that into the tests that it concerns", dir)
	}
	for _, name := range slices.Sorted(maps.Keys(long)) {
		if strings.HasPrefix(name, "Test") || strings.HasPrefix(name, "Fuzz") {
			tests = append(tests, name)
		}
	}
	return tests, nil
}

// references maps each identifier in a folder's test files to the functions and variables whose declarations have it.
func references(dir string) (usedBy map[string][]string, err error) {
	paths, err := filepath.Glob(filepath.Join(dir, "*_test.go"))
	if err != nil {
		return nil, err
	}
	usedBy = map[string][]string{}
	add := func(user *ast.Ident, declaration ast.Node) {
		for n := range ast.Preorder(declaration) {
			if used, ok := n.(*ast.Ident); ok {
				usedBy[used.Name] = append(usedBy[used.Name], user.Name)
			}
		}
	}
	for _, path := range paths {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.FuncDecl:
				add(n.Name, n)
				return false
			case *ast.ValueSpec:
				for _, name := range n.Names {
					add(name, n)
				}
				return false
			}
			return true
		})
	}
	return usedBy, nil
}
