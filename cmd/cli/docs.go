package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"

	"millrace/cmd/broker"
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
			return base.Usagef("name a page: commands, configuration, inactive-settings, metrics, protocol or man")
		},
	}
	cmd.AddCommand(
		&cobra.Command{Use: "commands", Short: "Print the tables of docs/reference/commands.md", Args: base.NoArgs,
			RunE: func(cmd *cobra.Command, _ []string) error { return writeCommandTables(a.Out, cmd.Root()) }},
		&cobra.Command{Use: "configuration", Short: "Print docs/reference/configuration.md", Args: base.NoArgs,
			RunE: func(*cobra.Command, []string) error { return config.WriteDocumentation(a.Out) }},
		&cobra.Command{Use: "inactive-settings", Short: "Print Kafka's settings that do nothing here", Args: base.NoArgs,
			RunE: func(*cobra.Command, []string) error { return config.WriteInactiveSettings(a.Out) }},
		&cobra.Command{Use: "metrics", Short: "Print the table of docs/reference/metrics.md", Args: base.NoArgs,
			RunE: func(cmd *cobra.Command, _ []string) error { return writeMetricsTable(cmd.Context(), a.Out) }},
		&cobra.Command{Use: "protocol", Short: "Print docs/reference/protocol.md", Args: base.NoArgs,
			RunE: func(*cobra.Command, []string) error { return kafka.WriteProtocol(a.Out) }},
		&cobra.Command{Use: "man DIR", Short: "Write a man page for each command into a directory", Args: cobra.ExactArgs(1),
			RunE: func(cmd *cobra.Command, args []string) error { return writeManPages(cmd.Root(), args[0]) }},
	)
	return cmd
}

// writeCommandTables writes a table of commands for each task of the program's help.
func writeCommandTables(w io.Writer, root *cobra.Command) error {
	var text strings.Builder
	var addRows func(cmd *cobra.Command)
	addRows = func(cmd *cobra.Command) {
		if !cmd.IsAvailableCommand() {
			return
		}
		path := strings.TrimPrefix(cmd.Parent().CommandPath()+" "+cmd.Use, root.Name()+" ")
		if !cmd.HasAvailableSubCommands() {
			fmt.Fprintf(&text, "| `%s` | %s |\n", strings.ReplaceAll(path, "|", `\|`), cmd.Short)
		}
		for _, sub := range cmd.Commands() {
			addRows(sub)
		}
	}

	text.WriteString("<!-- Generated from the commands' help; do not edit. -->\n")
	commands := root.Commands()
	for _, t := range tasks() {
		fmt.Fprintf(&text, "\n### %s\n\n| Command | Purpose |\n|---|---|\n", t.title)
		for _, name := range t.names {
			if i := slices.IndexFunc(commands, func(c *cobra.Command) bool { return c.Name() == name }); i >= 0 {
				addRows(commands[i])
			}
		}
	}
	_, err := io.WriteString(w, text.String())
	return err
}

// writeMetricsTable starts a temporary broker, since the metrics are declared as their collectors are connected to one.
func writeMetricsTable(ctx context.Context, w io.Writer) error {
	dir, err := os.MkdirTemp("", "millrace-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	settings, err := config.ParseBroker(config.Settings{
		"log.dirs":              {Value: dir},
		"listeners":             {Value: "PLAINTEXT://127.0.0.1:0"},
		"millrace.admin.listen": {Value: "127.0.0.1:0"},
	})
	if err != nil {
		return err
	}
	b, err := broker.Open(ctx, settings, broker.Program{}, slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	return errors.Join(b.WriteMetricsTable(w), b.Close(ctx))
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
