package cli

import (
	"fmt"
	"runtime"

	"github.com/spf13/cobra"

	"millrace/cmd/cli/base"
)

func versionCommand(a *base.App) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Args:  base.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			facts := struct {
				Version  string `json:"version"`
				Revision string `json:"revision,omitempty"`
				Time     string `json:"time,omitempty"`
				Modified bool   `json:"modified,omitempty"`
				Go       string `json:"go"`
				Platform string `json:"platform"`
			}{
				Version: a.Version, Revision: base.Revision(), Time: base.BuildSetting("vcs.time"), Modified: base.Modified(),
				Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH,
			}
			if asJSON {
				return a.PrintJSON(facts)
			}
			built := ""
			if facts.Revision != "" {
				built = fmt.Sprintf(" (commit %.12s of %s", facts.Revision, facts.Time)
				if facts.Modified {
					built += ", with changes"
				}
				built += ")"
			}
			_, err := fmt.Fprintf(a.Out, "millrace %s%s %s %s\n", facts.Version, built, facts.Go, facts.Platform)
			return err
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}
