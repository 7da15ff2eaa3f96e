package base

import (
	"strings"

	"github.com/spf13/cobra"
)

// NoArgs refuses any argument. For a command with subcommands, it suggests the one that may have been meant.
func NoArgs(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	if cmd.HasSubCommands() {
		name := strings.TrimPrefix(cmd.CommandPath()+" "+args[0], cmd.Root().Name()+" ")
		if names := cmd.SuggestionsFor(args[0]); len(names) > 0 {
			return Usagef("there is no command %q; did you mean %q?", name, names[0])
		}
		return Usagef("there is no command %q; there are %s", name, CommandNames(cmd))
	}
	return Usagef("%s takes no argument %q", cmd.CommandPath(), args[0])
}

// OneTopic validates the arguments of a command that takes one topic.
func OneTopic(cmd *cobra.Command, args []string) error {
	switch {
	case len(args) == 0:
		return Usagef("name a topic: %s TOPIC", cmd.CommandPath())
	case len(args) > 1:
		return Usagef("%s takes one topic, not %q as well", cmd.CommandPath(), args[1])
	}
	return nil
}

// SomeTopics validates the arguments of a command that takes one or more topics.
func SomeTopics(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return Usagef("name a topic: %s TOPIC...", cmd.CommandPath())
	}
	return nil
}

// CommandNames lists the visible subcommands of cmd.
func CommandNames(cmd *cobra.Command) string {
	var names []string
	for _, sub := range cmd.Commands() {
		if sub.IsAvailableCommand() {
			names = append(names, sub.Name())
		}
	}
	return strings.Join(names, ", ")
}

// RefuseEmpty refuses flags that are given an empty value, which usually comes from an unset shell variable.
func RefuseEmpty(cmd *cobra.Command, flags ...string) error {
	for _, name := range flags {
		if flag := cmd.Flags().Lookup(name); flag.Changed && flag.Value.String() == "" {
			return Usagef("--%s is empty: give it a value or leave it out (a variable that is not set?)", name)
		}
	}
	return nil
}
