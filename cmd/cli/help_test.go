package cli

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"millrace/cmd/cli/base"
)

// listedCommands reads a help text as scripts do.
func listedCommands(help string) (names []string) {
	_, block, _ := strings.Cut(help, "Available Commands:\n")
	block, _, _ = strings.Cut(block, "\n\n")
	for _, match := range regexp.MustCompile(`(?m)^  ([\w-]+)`).FindAllStringSubmatch(block, -1) {
		names = append(names, match[1])
	}
	return names
}

func TestHelpListsEveryCommandByTask(t *testing.T) {
	_, help, _ := run(t, "", "--help")
	if !strings.Contains(help, "Available Commands:\n Run a broker or a cluster:\n  serve ") {
		t.Errorf("the help does not begin with running a broker:\n%s", help)
	}

	want := []string{"help"}
	for _, cmd := range rootCommand(&base.App{}).Commands() {
		if cmd.IsAvailableCommand() {
			want = append(want, cmd.Name())
		}
	}
	slices.Sort(want)
	if got := slices.Sorted(slices.Values(listedCommands(help))); !slices.Equal(got, want) {
		t.Errorf("the help lists %v, want %v: name each command once in tasks", got, want)
	}

	_, help, _ = run(t, "", "topic", "--help")
	if got := listedCommands(help); !slices.Contains(got, "create") || slices.Contains(got, "serve") {
		t.Errorf("the help of topic lists %v, want its own commands", got)
	}
}
