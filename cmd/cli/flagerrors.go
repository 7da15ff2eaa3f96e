package cli

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"millrace/cmd/cli/base"
)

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

// unknownFlag explains an unknown flag. If the subcommand is wrong or missing, it reports that instead, since the flag is then
// probably right.
func unknownFlag(cmd *cobra.Command, err *pflag.NotExistError) error {
	if cmd.HasSubCommands() && cmd.Flags().NArg() > 0 {
		return base.NoArgs(cmd, cmd.Flags().Args())
	}
	if hint := flagHints[err.GetSpecifiedName()]; hint != "" {
		return fmt.Errorf("%w; %s", err, hint)
	}
	if cmd.HasSubCommands() {
		return base.Usagef("%w; %s needs one of its commands: %s", err, cmd.CommandPath(), base.CommandNames(cmd))
	}
	return err
}
