package manual

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The tables follow the tasks of the help, so they would omit a command that belongs to no task.
func TestCommandsPageHasEveryCommand(t *testing.T) {
	page := readPage(t, "reference/commands.md")
	commands := commandsBelow(t)
	if len(commands) < 40 {
		t.Errorf("the help shows only these commands: %q", commands)
	}
	for _, name := range commands {
		if !regexp.MustCompile("(?m)^\\| `" + name + "[ `]").MatchString(page) {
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
