package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path"
	"slices"
	"strings"
)

// repeats is how often a new or changed test runs, and on how many seeds a script does. One run shows only one legal schedule.
const repeats = 5

// scriptsDir has the simulation's scripted tests, which only `make sim` can run.
const scriptsDir = "sim/scenario"

// change is a file that differs from the base. A text is nil where the file does not exist.
type change struct {
	path          string
	before, after []byte
}

// plan is what a change calls for. Its sets hold folders and targets.
type plan struct {
	scripts              bool // Every script of the simulation runs, since any of them may prove a rule of the changed code.
	short, long, raced   map[string]bool
	targets, ci, release map[string]bool
	changedTests         map[string][]string // by folder
}

// newPlan looks the changes up in the table. isPackage reports whether a folder is a package of this module.
func newPlan(changes []change, isPackage func(dir string) bool) plan {
	p := plan{short: map[string]bool{}, long: map[string]bool{}, raced: map[string]bool{}, targets: map[string]bool{},
		ci: map[string]bool{}, release: map[string]bool{}, changedTests: map[string][]string{}}
	for _, c := range changes {
		dir, _, _ := strings.Cut(path.Dir(c.path), "/testdata")
		if isPackage(dir) {
			p.short[dir] = true
			p.raced[dir] = true
		}
		p.scripts = p.scripts || simulated(c.path)

		if !strings.HasSuffix(c.path, "_test.go") {
			p.addSubjectsOf(c.path)
		} else if isPackage(dir) || dir == scriptsDir {
			p.changedTests[dir] = append(p.changedTests[dir], changedTests(c)...)
		}
	}

	maps.DeleteFunc(p.short, func(dir string, _ bool) bool { return p.long[dir] })
	return p
}

func (p plan) addSubjectsOf(file string) {
	add := func(set map[string]bool, names ...string) {
		for _, name := range names {
			set[name] = true
		}
	}
	for _, s := range subjects {
		if !s.covers(file) {
			continue
		}
		add(p.short, s.suites...)
		add(p.long, s.long...)
		add(p.ci, s.ci...)
		add(p.release, s.release...)
		add(p.targets, s.targets...)
	}
}

// simulated reports whether a file may be compiled into the simulation.
func simulated(file string) bool {
	if strings.HasSuffix(file, "_test.go") {
		return path.Dir(file) == scriptsDir
	}
	isSource := slices.Contains([]string{".go", ".s", ".mod"}, path.Ext(file))
	return isSource && !subject{paths: []string{"examples", "test/clients"}}.covers(file)
}

func (s subject) covers(file string) bool {
	return slices.ContainsFunc(s.paths, func(name string) bool { return strings.HasPrefix(file+"/", strings.TrimSuffix(name+"/", "*/")) })
}

// steps returns the arguments of each call of make. Those that find most for their time come first.
func (p plan) steps() [][]string {
	var steps [][]string
	if p.scripts {
		steps = append(steps, []string{"sim", "ARGS=-test . -seeds 1"})
	}
	if len(p.short) > 0 {
		steps = append(steps, []string{"test", "PKG=" + packages(p.short)})
	}
	if len(p.long) > 0 {
		steps = append(steps, []string{"test", "PKG=" + packages(p.long), "RUN=."})
	}

	for _, dir := range slices.Sorted(maps.Keys(p.changedTests)) {
		names := strings.Join(p.changedTests[dir], "|")
		switch {
		case names == "":
		case dir == scriptsDir:
			steps = append(steps, []string{"sim", fmt.Sprintf("ARGS=-test '^(%s)$$' -seeds %d", names, repeats)})
		default:
			steps = append(steps, []string{"test", "PKG=./" + dir, "RUN=^(" + names + `)\z`, fmt.Sprint("ARGS=-count=", repeats)})
		}
	}

	steps = append(steps, []string{"lint"})
	if len(p.raced) > 0 {
		steps = append(steps, []string{"race", "PKG=" + packages(p.raced), "ARGS=-short"})
	}
	for _, target := range sorted(p.targets) {
		steps = append(steps, []string{target})
	}
	return steps
}

func sorted(set map[string]bool) []string { return slices.Sorted(maps.Keys(set)) }

func packages(dirs map[string]bool) string { return "./" + strings.Join(sorted(dirs), " ./") }

// changedTests returns the tests of a file that are new, or whose text has changed.
func changedTests(c change) (names []string) {
	before, after := tests(c.before), tests(c.after)
	for _, name := range slices.Sorted(maps.Keys(after)) {
		if before[name] != after[name] {
			names = append(names, name)
		}
	}
	return names
}

// tests returns the text of each test in a file. It returns none if that does not parse, which the compiler will report.
func tests(source []byte) map[string]string {
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, "", string(source), parser.SkipObjectResolution)
	if err != nil {
		return nil
	}

	texts := map[string]string{}
	for _, decl := range file.Decls {
		if f, ok := decl.(*ast.FuncDecl); ok && f.Recv == nil && strings.HasPrefix(f.Name.Name, "Test") && f.Name.Name != "TestMain" {
			texts[f.Name.Name] = string(source[positions.Position(f.Pos()).Offset:positions.Position(f.End()).Offset])
		}
	}
	return texts
}
