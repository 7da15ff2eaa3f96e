package manual

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A row of docs/reference/commands.md begins like `topic create`, `list`, `describe`: later names share the parent of the first.
func TestCommandsPageHasEveryCommand(t *testing.T) {
	page := readPage(t, "reference/commands.md")
	listed := map[string]bool{}
	for _, row := range regexp.MustCompile("(?m)^\\| `((?:[a-z][a-z-]* )*)([a-z][a-z-]*)[^|]*").FindAllStringSubmatch(page, -1) {
		parent := row[1]
		listed[parent+row[2]] = true
		for _, name := range regexp.MustCompile(", `([a-z-]+)`").FindAllStringSubmatch(row[0], -1) {
			listed[parent+name[1]] = true
		}
	}
	commands := commandsBelow(t)
	if len(commands) < 40 {
		t.Errorf("the help shows only these commands: %q", commands)
	}
	for _, name := range commands {
		if !listed[name] {
			t.Errorf("docs/reference/commands.md has no row for %s", name)
		}
	}
}

// commandsBelow returns the full names of the commands that have no subcommands, as shell completion offers them.
func commandsBelow(t *testing.T, parent ...string) (names []string) {
	for line := range strings.Lines(millrace(t, slices.Concat([]string{"__complete"}, parent, []string{""})...)) {
		name, _, described := strings.Cut(line, "\t")
		if described && !strings.HasPrefix(name, "-") && name != "help" && name != "completion" {
			names = append(names, commandsBelow(t, append(slices.Clone(parent), name)...)...)
		}
	}
	if names == nil {
		return []string{strings.Join(parent, " ")}
	}
	return names
}
