package cli

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"millrace/bench"
)

func (a *App) benchCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "bench",
		Short: "Benchmark any broker that speaks the Kafka protocol",
		Long: `Benchmark any broker that speaks the Kafka protocol: throughput, latency, and the resources that its process
uses. docs/benchmarking.md is the guide, and docs/contributing/benchmarking.md describes the method.`,
		Args: noArgs,
		RunE: func(*cobra.Command, []string) error {
			return usagef("name a subcommand: list, run, report, compare, scale or chart")
		},
	}
	cmd.AddCommand(a.benchListCommand(), a.benchRunCommand(), a.benchReportCommand(),
		a.benchCompareCommand(), a.benchScaleCommand(), a.benchChartCommand())
	return cmd
}

func (a *App) benchListCommand() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use: "list", Short: "List the workloads", Args: noArgs,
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
				return a.printJSON(rows)
			}
			return a.table(func(w *tabwriter.Writer) {
				for _, r := range rows {
					fmt.Fprintf(w, "%s\t%s\n", r.Workload, r.Summary)
				}
			})
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

// keyValues parses the values of a repeated flag.
func keyValues(flag string, pairs []string) (map[string]string, error) {
	all := map[string]string{}
	for _, pair := range pairs {
		key, value, ok := strings.Cut(pair, "=")
		if key = strings.TrimSpace(key); !ok || key == "" {
			return nil, usagef("--%s %q is not KEY=VALUE", flag, pair)
		}
		all[key] = strings.TrimSpace(value)
	}
	return all, nil
}

// parseSize parses a byte count with an optional decimal (kB, MB, GB) or binary (KiB, MiB, GiB) unit.
func parseSize(text string) (int64, error) {
	units := []struct {
		name  string
		bytes float64
	}{{"KiB", 1 << 10}, {"MiB", 1 << 20}, {"GiB", 1 << 30}, {"kB", 1e3}, {"KB", 1e3}, {"MB", 1e6}, {"GB", 1e9}, {"B", 1}, {"", 1}}
	for _, u := range units {
		number, ok := strings.CutSuffix(text, u.name)
		if !ok {
			continue
		}
		n, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
		if err != nil || !(n*u.bytes >= 1 && n*u.bytes < 1<<62) {
			break
		}
		return int64(n * u.bytes), nil
	}
	return 0, fmt.Errorf("%q is not a number of bytes like 500MB", text)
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
	line += ", " + size(s.Bytes)
	if s.Total > 0 {
		line += " of " + size(s.Total)
	}
	line += fmt.Sprintf(", %s/s", size(int64(s.BytesPerSecond)))
	if s.Left >= 0 {
		line += fmt.Sprintf(", %v left", s.Left.Round(time.Second))
	}
	return line
}

// endBenchRun clears the progress line after a run, and turns the run's *bench.UsageError into a usage error of the command.
func (a *App) endBenchRun(err error) error {
	if a.Terminal {
		fmt.Fprint(a.Err, "\r\033[K")
	}
	if errors.As(err, new(*bench.UsageError)) {
		return usagef("%w", err)
	}
	return err
}
