// Package benchcmd has the flags and the output of the commands bench and tune. Package bench runs the loads.
package benchcmd

import (
	"errors"
	"fmt"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"millrace/bench"
	"millrace/cmd/cli/base"
)

// Bench returns the command `millrace bench`.
func Bench(a *base.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "bench",
		Short: "Benchmark any broker that speaks the Kafka protocol",
		Long: `Benchmark any broker that speaks the Kafka protocol: throughput, latency, and the resources that its process
uses. docs/benchmarking.md is the guide, and docs/contributing/benchmarking.md describes the method.`,
		Args: base.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			return base.Usagef("name a subcommand: list, run, report, compare, scale or chart")
		},
	}
	cmd.AddCommand(listCommand(a), runCommand(a), reportCommand(a),
		compareCommand(a), scaleCommand(a), chartCommand(a))
	return cmd
}

func listCommand(a *base.App) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use: "list", Short: "List the workloads", Args: base.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			type row struct {
				Workload string `json:"workload"`
				Summary  string `json:"summary"`
			}
			var rows []row
			for _, w := range bench.Workloads() {
				rows = append(rows, row{w.ID, w.Summary})
			}
			if asJSON {
				return a.PrintJSON(rows)
			}
			return a.Table(func(w *tabwriter.Writer) {
				for _, r := range rows {
					fmt.Fprintf(w, "%s\t%s\n", r.Workload, r.Summary)
				}
			})
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

// configValues parses the values of a repeated flag.
func configValues(flag string, pairs []string) (map[string]string, error) {
	all := map[string]string{}
	for _, pair := range pairs {
		key, value, ok := strings.Cut(pair, "=")
		if key = strings.TrimSpace(key); !ok || key == "" {
			return nil, base.Usagef("--%s %q is not KEY=VALUE", flag, pair)
		}
		plain, err := base.ConfigValue(key, strings.TrimSpace(value))
		if err != nil {
			return nil, err
		}
		all[key] = plain
	}
	return all, nil
}

func statusLine(s bench.Status) string {
	name := s.Workload
	if s.Of > 1 {
		name += fmt.Sprintf(" %d/%d", s.Number, s.Of)
	}
	if s.Part != "" {
		name += " " + s.Part
	}
	line := name + ": " + s.Phase
	if s.Elapsed == 0 {
		return line
	}
	line += ", " + base.Size(s.Bytes)
	if s.Total > 0 {
		line += " of " + base.Size(s.Total)
	}
	line += fmt.Sprintf(", %s/s", base.Size(int64(s.BytesPerSecond)))
	if s.Left >= 0 {
		line += fmt.Sprintf(", %v left", s.Left.Round(time.Second))
	}
	return line
}

// endBenchRun clears the progress line after a run, and turns the run's *bench.UsageError into a usage error of the command.
func endBenchRun(a *base.App, err error) error {
	if a.Terminal {
		fmt.Fprint(a.Err, "\r\033[K")
	}
	if errors.As(err, new(*bench.UsageError)) {
		return base.Usagef("%w", err)
	}
	return err
}
