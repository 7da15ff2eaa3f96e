package cli

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// A row of docs/reference/commands.md begins like `topic create`, `list`, `describe`: later names share the parent of the first.
func TestCommandsPageHasEveryCommand(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/commands.md")
	if err != nil {
		t.Fatal(err)
	}
	listed := map[string]bool{}
	for _, row := range regexp.MustCompile("(?m)^\\| `([a-z-]+)( [a-z-]+)?[^|]*").FindAllStringSubmatch(string(page), -1) {
		parent := ""
		listed[row[1]+row[2]] = true
		if row[2] != "" {
			parent = row[1] + " "
		}
		for _, name := range regexp.MustCompile(", `([a-z-]+)`").FindAllStringSubmatch(row[0], -1) {
			listed[parent+name[1]] = true
		}
	}
	var check func(*cobra.Command)
	check = func(cmd *cobra.Command) {
		if name := strings.TrimPrefix(cmd.CommandPath(), "millrace "); !cmd.HasAvailableSubCommands() && !listed[name] {
			t.Errorf("docs/reference/commands.md has no row for %s", name)
		}
		for _, sub := range cmd.Commands() {
			if sub.IsAvailableCommand() {
				check(sub)
			}
		}
	}
	check(new(App).root())
}
