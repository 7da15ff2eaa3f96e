package benchcmd

import (
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"millrace/bench/compare"
	"millrace/cmd/cli/base"
)

func chartCommand(a *base.App) *cobra.Command {
	var out string
	var workloads []string
	var cpuOnly bool
	cmd := &cobra.Command{
		Use:   "chart COMPARE.JSON",
		Short: "Draw the summary chart of a comparison from its JSON",
		Long: `Draw the summary chart of a comparison from its JSON: throughput, CPU time and their ratios, as a self-contained
SVG for light and dark pages. bench compare writes the same chart next to its JSON.`,
		Example: "  millrace bench chart bench-results/full/compare.json --workloads P1,F1 --cpu --out cpu.svg",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 {
				return base.Usagef("name the JSON of one comparison: %s COMPARE.JSON", cmd.CommandPath())
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := base.RefuseEmpty(cmd, "out"); err != nil {
				return err
			}
			r, err := compare.Read(args[0])
			if err != nil {
				return err
			}
			if err := selectRows(r, workloads, cpuOnly); err != nil {
				return err
			}
			if out == "" {
				_, err = a.Out.Write(r.Chart())
				return err
			}
			return os.WriteFile(out, r.Chart(), 0o644)
		},
	}
	cmd.Flags().StringVarP(&out, "out", "o", "", "file to write; the standard output if not given")
	cmd.Flags().StringSliceVar(&workloads, "workloads", nil, "comma-separated workloads to draw; all if not given")
	cmd.Flags().BoolVar(&cpuOnly, "cpu", false, "draw only the CPU time")
	return cmd
}

// selectRows removes the rows that are not to be drawn.
func selectRows(r *compare.Report, workloads []string, cpuOnly bool) error {
	has := func(ids []string, id string) bool {
		return slices.ContainsFunc(ids, func(each string) bool { return strings.EqualFold(strings.TrimSpace(each), strings.TrimSpace(id)) })
	}
	for _, id := range workloads {
		if !has(r.Plan.Workloads, id) {
			return base.Usagef("--workloads: the comparison has no workload %q, only %s", id, strings.Join(r.Plan.Workloads, ", "))
		}
	}
	r.Rows = slices.DeleteFunc(r.Rows, func(row compare.Row) bool {
		return len(workloads) > 0 && !has(workloads, row.Workload) || cpuOnly && row.Metric != compare.MetricCPU
	})
	return nil
}
