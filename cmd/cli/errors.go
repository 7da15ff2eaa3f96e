package cli

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"millrace/internal/escape"
)

// errQuiet makes a command exit with code 1 without a message, because it has already printed its own.
var errQuiet = errors.New("failed")

// usageError is an error in the command line. It causes exit code 2.
type usageError struct{ err error }

func (e *usageError) Error() string { return e.err.Error() }
func (e *usageError) Unwrap() error { return e.err }

func usagef(format string, args ...any) error {
	return &usageError{fmt.Errorf(format, args...)}
}

const rightHint = "this user lacks a permission; the broker's audit log names it, and `millrace acl allow` grants it"

// printError prints err. It escapes the text, which may quote what a client or a broker sent.
func printError(w io.Writer, err error) {
	text := err.Error()
	if strings.Contains(text, "_AUTHORIZATION_FAILED") && !strings.Contains(text, rightHint) { // kadm does not always wrap the code
		text = strings.TrimSuffix(brief(err), ".") + "; " + rightHint
	}
	fmt.Fprintf(w, "millrace: %s\n", escape.Text(text))
}

// isBrokenPipe reports whether the reader of the output has exited, as `head` does. That is not a failure.
func isBrokenPipe(err error) bool { return errors.Is(err, syscall.EPIPE) }

func noArgs(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	if cmd.HasSubCommands() {
		name := strings.TrimPrefix(cmd.CommandPath()+" "+args[0], cmd.Root().Name()+" ")
		if names := cmd.SuggestionsFor(args[0]); len(names) > 0 {
			return usagef("there is no command %q; did you mean %q?", name, names[0])
		}
		return usagef("there is no command %q; there are %s", name, commandNames(cmd))
	}
	return usagef("%s takes no argument %q", cmd.CommandPath(), args[0])
}

// oneTopic validates the arguments of a command that takes one topic.
func oneTopic(cmd *cobra.Command, args []string) error {
	switch {
	case len(args) == 0:
		return usagef("name a topic: %s TOPIC", cmd.CommandPath())
	case len(args) > 1:
		return usagef("%s takes one topic, not %q as well", cmd.CommandPath(), args[1])
	}
	return nil
}

// someTopics validates the arguments of a command that takes one or more topics.
func someTopics(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return usagef("name a topic: %s TOPIC...", cmd.CommandPath())
	}
	return nil
}

// refuseEmpty refuses flags that are given an empty value, which usually comes from an unset shell variable.
func refuseEmpty(cmd *cobra.Command, flags ...string) error {
	for _, name := range flags {
		if flag := cmd.Flags().Lookup(name); flag.Changed && flag.Value.String() == "" {
			return usagef("--%s is empty: give it a value or leave it out (a variable that is not set?)", name)
		}
	}
	return nil
}

// unknownFlag explains an unknown flag. If the subcommand is wrong or missing, it reports that instead, since the flag is then
// probably right.
func unknownFlag(cmd *cobra.Command, err *pflag.NotExistError) error {
	if cmd.HasSubCommands() && cmd.Flags().NArg() > 0 {
		return noArgs(cmd, cmd.Flags().Args())
	}
	if hint := flagHints[err.GetSpecifiedName()]; hint != "" {
		return fmt.Errorf("%w; %s", err, hint)
	}
	if cmd.HasSubCommands() {
		return usagef("%w; %s needs one of its commands: %s", err, cmd.CommandPath(), commandNames(cmd))
	}
	return err
}

func commandNames(cmd *cobra.Command) string {
	var names []string
	for _, sub := range cmd.Commands() {
		if sub.IsAvailableCommand() {
			names = append(names, sub.Name())
		}
	}
	return strings.Join(names, ", ")
}

// flagError replaces a parser's error with one that says what kind of value the flag expects.
func flagError(cmd *cobra.Command, err error) error {
	var unknown *pflag.NotExistError
	if errors.As(err, &unknown) {
		return unknownFlag(cmd, unknown)
	}
	var invalid *pflag.InvalidValueError
	if !errors.As(err, &invalid) {
		return err
	}
	expected := ""
	switch invalid.GetFlag().Value.Type() {
	case "int16":
		expected = "a whole number up to 32767"
	case "int32":
		expected = "a whole number up to 2147483647"
	case "int", "int64", "uint64":
		expected = "a whole number"
	case "int32Slice", "int64Slice":
		expected = "a whole number, or several separated by commas"
	case "duration":
		expected = "a duration like 500ms, 10s, 5m, 7d or PT1H30M"
	case "float64":
		expected = "a number"
	case "bool":
		expected = "true or false"
	default:
		return err
	}
	return fmt.Errorf("--%s %q is not %s", invalid.GetFlag().Name, invalid.GetValue(), expected)
}
