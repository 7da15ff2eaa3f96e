package cli

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// task is a heading of the program's help, and the names of the commands below it.
type task struct {
	title string
	names []string
}

func tasks() []task {
	return []task{
		{"Run a broker or a cluster", []string{"serve", "cluster", "config", "shard", "mirror", "kubernetes"}},
		{"Work with topics and records", []string{"topic", "produce", "consume", "group", "transaction", "apply", "export"}},
		{"Control access", []string{"secure", "user", "acl", "quota"}},
		{"Find a problem", []string{"health", "doctor", "top", "diagnose", "inspect"}},
		{"Measure and tune", []string{"bench", "tune"}},
		{"About this program", []string{"version", "help"}},
	}
}

// groupHelpByTask makes the help of root list its commands by task. The help of the commands stays as it is.
//
// Scripts read the commands from the lines between "Available Commands:" and the next blank line that are indented by two spaces.
// Cobra's own groups would remove that heading and add blank lines.
func groupHelpByTask(root *cobra.Command) {
	standard := root.UsageFunc()
	root.SetUsageFunc(func(cmd *cobra.Command) error {
		if cmd != root {
			return standard(cmd)
		}
		_, err := io.WriteString(cmd.OutOrStderr(), rootUsage(root))
		return err
	})
}

func rootUsage(root *cobra.Command) string {
	var text strings.Builder
	fmt.Fprintf(&text, "Usage:\n  %s\n  %s [command]\n\nAvailable Commands:\n", root.UseLine(), root.Name())

	commands := root.Commands()
	for _, t := range tasks() {
		fmt.Fprintf(&text, " %s:\n", t.title)
		for _, name := range t.names {
			if i := slices.IndexFunc(commands, func(c *cobra.Command) bool { return c.Name() == name }); i >= 0 {
				fmt.Fprintf(&text, "  %-*s %s\n", commands[i].NamePadding(), name, commands[i].Short)
			}
		}
	}

	fmt.Fprintf(&text, "\nFlags:\n%s\n", root.LocalFlags().FlagUsages())
	fmt.Fprintf(&text, "Use \"%s [command] --help\" for more information about a command.\n", root.Name())
	return text.String()
}
