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
	const scripts = "sim ARGS=-test . -seeds 1"
	f(change{path: "node/tier/sweep.go"}, scripts,
		"test PKG=./cmd/broker ./node/tier ./test/backup ./test/protocol ./test/tier", "lint", "race PKG=./node/tier ARGS=-short", "test-s3")
	f(change{path: "kafka/fetchplan.go"}, scripts,
		"test PKG=./kafka ./test/access ./test/protocol", "lint", "race PKG=./kafka ARGS=-short", "test-e2e", "test-routine")
	f(change{path: "sim/heap/testdata/a/b"}, "test PKG=./sim/heap", "lint", "race PKG=./sim/heap ARGS=-short")

	const raced = "race PKG=./engine ARGS=-short"
	before := []byte("package a\nfunc TestKept() {}\nfunc TestEdited() {}\nfunc TestGone() {}\n")
	after := []byte("package a\nfunc TestNew() {}\nfunc TestKept() {}\nfunc TestEdited() { f() }\nfunc f() {}\n")
	f(change{"engine/a_test.go", before, after},
		"test PKG=./engine", `test PKG=./engine RUN=^(TestEdited|TestNew)\z ARGS=-count=5`, "lint", raced)
	f(change{"sim/scenario/a_test.go", before, after}, scripts, "sim ARGS=-test '^(TestEdited|TestNew)$$' -seeds 5", "lint")
	f(change{"engine/a_test.go", before, nil}, "test PKG=./engine", "lint", raced)
}

func TestEveryFileWithARuleRunsTheScripts(t *testing.T) {
	files, err := lines("git", "-C", "../..", "grep", "-lE", "//rule: [a-zA-Z]", "--", "*.go", ":!*_test.go")
	if err != nil {
		t.Skip("not in a clone:", err)
	}
	for _, file := range files {
		if !newPlan([]change{{path: file}}, func(string) bool { return true }).scripts {
			t.Errorf("a change of %s runs no scripts", file)
		}
	}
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
	for _, s := range subjects {
		for _, name := range slices.Concat(s.paths, s.suites, s.long) {
			if found, _ := filepath.Glob("../../" + name); found == nil {
				t.Errorf("%s does not exist", name)
			}
		}
		for script, targets := range map[string][]string{".ci/run": s.ci, ".ci/release": slices.Concat(s.targets, s.release)} {
			for _, target := range targets {
				if !regexp.MustCompile(`make .*\b` + target + `\b`).MatchString(read(t, script)) {
					t.Errorf("%s does not make %s", script, target)
				}
			}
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
