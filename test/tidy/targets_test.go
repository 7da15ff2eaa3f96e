package tidy

import (
	"go/ast"
	"io/fs"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestTidyTargets checks that every package and every test pattern in the Makefile exists, because go test passes when a pattern
// matches nothing.
func TestTidyTargets(t *testing.T) {
	_, all := sources(t)
	functions := map[string][]string{} // by directory
	for _, s := range all {
		for _, decl := range s.file.Decls {
			if f, ok := decl.(*ast.FuncDecl); ok && s.test {
				functions[s.dir] = append(functions[s.dir], f.Name.Name)
			}
		}
	}
	selector, directory := regexp.MustCompile(` -(?:run|bench) '([^'/]+)`), regexp.MustCompile(` \.(?:/([a-z/]+)|$)`)
	checked := 0
	for _, command := range goTestCommands(t) {
		var names []string
		for _, dir := range directory.FindAllStringSubmatch(command, -1) {
			if !strings.HasSuffix(dir[1], "/") && functions[dir[1]] == nil {
				t.Errorf("%s has no tests: %s", dir[1], command)
			}
			names = append(names, functions[dir[1]]...)
		}
		for _, match := range selector.FindAllStringSubmatch(command, -1) {
			for _, pattern := range alternatives(match[1]) {
				checked++
				if pattern != "^$" && !slices.ContainsFunc(names, regexp.MustCompile(pattern).MatchString) {
					t.Errorf("%s matches nothing: %s", pattern, command)
				}
			}
		}
	}
	if checked < 30 {
		t.Errorf("only %d patterns were found", checked)
	}
}

func TestTidyHelp(t *testing.T) {
	source := makefiles(t)
	names := func(pattern string) (found []string) {
		for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(source, -1) {
			found = append(found, match[1])
		}
		return slices.Compact(slices.Sorted(slices.Values(found)))
	}
	if targets, listed := names(`(?m)^([a-z0-9-]+):`), names(`(?m)^  ([a-z0-9-]+)  +\S`); !slices.Equal(targets, listed) {
		t.Errorf("the Makefile has the targets\n%v\nand its help lists\n%v", targets, listed)
	}
}

// makefiles returns the text of the Makefile and of the files that it includes.
func makefiles(t *testing.T) string {
	read := func(name string) string {
		text, err := fs.ReadFile(repository, name)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}

	all := read("Makefile")
	for _, include := range regexp.MustCompile(`(?m)^include (.*)`).FindAllStringSubmatch(all, -1) {
		for name := range strings.FieldsSeq(include[1]) {
			all += read(name)
		}
	}
	return all
}

// goTestCommands returns the Makefile's lines that run go test, with plain variables expanded.
func goTestCommands(t *testing.T) (commands []string) {
	source := makefiles(t)
	text := strings.ReplaceAll(source, "\\\n", " ")
	for _, variable := range regexp.MustCompile(`(?m)^(\w+) *:= (.*)`).FindAllStringSubmatch(text, -1) {
		text = strings.ReplaceAll(text, "$("+variable[1]+")", variable[2])
	}
	for line := range strings.SplitSeq(strings.ReplaceAll(text, "$$", "$"), "\n") {
		// A line that changes its directory runs another module's tests.
		if strings.Contains(line, "$(GO) test ") && !strings.HasPrefix(line, "\tcd ") {
			commands = append(commands, strings.Join(strings.Fields(line), " "))
		}
	}
	return commands
}

// alternatives turns ^Test(A|B) into ^TestA and ^TestB.
func alternatives(pattern string) (patterns []string) {
	parts := regexp.MustCompile(`^(.*)\((.*)\)(.*)$`).FindStringSubmatch(pattern)
	if parts == nil {
		return []string{pattern}
	}
	for branch := range strings.SplitSeq(parts[2], "|") {
		patterns = append(patterns, parts[1]+branch+parts[3])
	}
	return patterns
}
