package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestStepsFollowTheChange(t *testing.T) {
	f := func(c change, want ...string) {
		t.Helper()
		var got []string
		for _, step := range newPlan([]change{c}, func(dir string) bool { return dir != scriptsDir && dir != "docs" }).steps() {
			got = append(got, strings.Join(step, " "))
		}
		if !slices.Equal(got, want) {
			t.Errorf("a change of %s runs\n%q, want\n%q", c.path, got, want)
		}
	}
	f(change{path: "docs/zones.md"}, "test PKG=./test/manual ./test/tidy", "lint")
	f(change{path: "node/tier/sweep.go"},
		"test PKG=./cmd/broker ./node/tier ./test/backup ./test/protocol ./test/tier", "sim ARGS=-test '^TestO[0-9]' -seeds 1", "lint")
	f(change{path: "sim/heap/testdata/a/b"}, "test PKG=./sim/heap", "lint")

	before := []byte("package a\nfunc TestKept() {}\nfunc TestEdited() {}\nfunc TestGone() {}\n")
	after := []byte("package a\nfunc TestNew() {}\nfunc TestKept() {}\nfunc TestEdited() { f() }\nfunc f() {}\n")
	f(change{"engine/a_test.go", before, after}, "test PKG=./engine", `test PKG=./engine RUN=^(TestEdited|TestNew)\z ARGS=-count=5`, "lint")
	f(change{"sim/scenario/a_test.go", before, after}, "sim ARGS=-test '^(TestEdited|TestNew)$$' -seeds 5", "lint")
	f(change{"engine/a_test.go", before, nil}, "test PKG=./engine", "lint")
}

func read(t *testing.T, patterns ...string) (text string) {
	for _, pattern := range patterns {
		names, _ := filepath.Glob("../../" + pattern)
		for _, name := range names {
			content, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			text += string(content)
		}
	}
	return text
}

func TestTableNamesWhatExists(t *testing.T) {
	scripts := regexp.MustCompile(`(?m)^func (Test\w+)`).FindAllStringSubmatch(read(t, scriptsDir+"/*.go"), -1)
	for _, s := range subjects {
		for _, name := range slices.Concat(s.paths, s.suites, s.long) {
			if _, err := os.Stat("../../" + name); err != nil {
				t.Error(err)
			}
		}
		for script, targets := range map[string][]string{".ci/run": s.ci, ".ci/release": s.release} {
			for _, target := range targets {
				if !regexp.MustCompile(`make .*\b` + target + `\b`).MatchString(read(t, script)) {
					t.Errorf("%s does not make %s", script, target)
				}
			}
		}

		pattern := regexp.MustCompile(s.scripts)
		if !slices.ContainsFunc(scripts, func(match []string) bool { return pattern.MatchString(match[1]) }) {
			t.Errorf("%s matches no script", s.scripts)
		}
	}
}

func TestEveryFolderOfTheProgramHasARow(t *testing.T) {
	entries, err := os.ReadDir("../..")
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		hasCode := read(t, e.Name()+"/doc.go", e.Name()+"/*/doc.go") != ""
		if hasCode && e.Name() != "test" && !slices.ContainsFunc(subjects, func(s subject) bool { return s.covers(e.Name() + "/a.go") }) {
			t.Errorf("table.go has no row for %s", e.Name())
		}
	}
}
