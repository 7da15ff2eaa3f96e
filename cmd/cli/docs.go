package cli

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"

	"millrace/cmd/cli/base"
	"millrace/kafka"
	"millrace/meta/config"
)

// docsCommand returns the hidden command with which the Makefile generates reference pages from the broker's tables, and man
// pages from the commands.
func docsCommand(a *base.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:    "docs",
		Short:  "Print a generated page of the documentation",
		Hidden: true,
		Args:   base.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			return base.Usagef("name a page: configuration, inactive-settings, protocol or man")
		},
	}
	cmd.AddCommand(
		&cobra.Command{Use: "configuration", Short: "Print docs/reference/configuration.md", Args: base.NoArgs,
			RunE: func(*cobra.Command, []string) error { return config.WriteDocumentation(a.Out) }},
		&cobra.Command{Use: "inactive-settings", Short: "Print docs/reference/inactive-settings.md", Args: base.NoArgs,
			RunE: func(*cobra.Command, []string) error { return config.WriteInactiveSettings(a.Out) }},
		&cobra.Command{Use: "protocol", Short: "Print docs/reference/protocol.md", Args: base.NoArgs,
			RunE: func(*cobra.Command, []string) error { return kafka.WriteProtocol(a.Out) }},
		&cobra.Command{Use: "man DIR", Short: "Write a man page for each command into a directory", Args: cobra.ExactArgs(1),
			RunE: func(cmd *cobra.Command, args []string) error { return writeManPages(cmd.Root(), args[0]) }},
	)
	return cmd
}

// writeManPages writes a section 1 man page for each command. The pages carry no date, so that builds are reproducible.
func writeManPages(root *cobra.Command, dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	var write func(cmd *cobra.Command) error
	write = func(cmd *cobra.Command) error {
		if !cmd.IsAvailableCommand() && cmd != root {
			return nil
		}
		for _, sub := range cmd.Commands() {
			if err := write(sub); err != nil {
				return err
			}
		}
		cmd.DisableAutoGenTag = true
		name := strings.ReplaceAll(cmd.CommandPath(), " ", "-")
		file, err := os.Create(filepath.Join(dir, name+".1"))
		if err != nil {
			return err
		}
		defer file.Close()
		header := &doc.GenManHeader{Title: strings.ToUpper(name), Section: "1", Source: "millrace", Manual: "millrace"}
		if err := doc.GenMan(cmd, header, file); err != nil {
			return err
		}
		return file.Close()
	}
	return write(root)
}
