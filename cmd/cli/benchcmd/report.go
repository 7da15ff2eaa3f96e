package benchcmd

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"millrace/bench"
	"millrace/bench/compare"
	"millrace/cmd/cli/base"
	"millrace/internal/escape"
)

// reportFlags say where the result of a run goes.
type reportFlags struct {
	asJSON bool
	files  []string
}

func (f *reportFlags) add(flags *pflag.FlagSet) {
	flags.BoolVar(&f.asJSON, "json", false, "print JSON")
	flags.StringArrayVarP(&f.files, "out", "o", nil, "also write `FILE`.html, a page with charts over time, or FILE.json; repeatable")
}

func isJSON(file string) bool { return strings.EqualFold(filepath.Ext(file), ".json") }

func (f *reportFlags) keepsJSON() bool { return f.asJSON || slices.ContainsFunc(f.files, isJSON) }

// check makes sure that a long run does not fail at its end.
func (f *reportFlags) check(inputs ...string) error {
	for _, file := range f.files {
		for _, input := range inputs {
			if isSameFile(file, input) {
				return base.Usagef("--out %q would overwrite an input: name another file", file)
			}
		}
		known := isJSON(file) || strings.EqualFold(filepath.Ext(file), ".html")
		if info, err := os.Stat(file); !known || err == nil && !info.Mode().IsRegular() {
			return base.Usagef("--out %q must be a file that ends in .html or .json", file)
		}
		if err := compare.MakeWritable(filepath.Dir(file)); err != nil {
			return base.Usagef("--out %s: %w", file, err)
		}
	}
	return nil
}

func isSameFile(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}

func reportCommand(a *base.App) *cobra.Command {
	var f reportFlags
	cmd := &cobra.Command{
		Use:   "report RESULT.JSON...",
		Short: "Show the result of a run, or merge those of its processes",
		Long: `Show the result of bench run from its JSON. Given the results of all processes of one load, it merges them: counts
and histograms are added, so the percentiles are those of all records. It fails if the records do not add up.`,
		Example: "  millrace bench report 1.json 2.json --out report.html",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return base.Usagef("name the JSON of a run, or of each of its processes: %s RESULT.JSON...", cmd.CommandPath())
			}
			return nil
		},
		RunE: func(_ *cobra.Command, files []string) error { return benchReport(a, files, &f) },
	}
	f.add(cmd.Flags())
	return cmd
}

func benchReport(a *base.App, files []string, f *reportFlags) error {
	var results []*bench.Result
	for _, file := range files {
		if slices.ContainsFunc(f.files, func(out string) bool { return filepath.Clean(out) == filepath.Clean(file) }) {
			return base.Usagef("--out %s would replace one of the results", file)
		}
		r, err := bench.ReadResult(file)
		if err != nil {
			return err
		}
		results = append(results, r)
	}
	r, err := bench.Merge(results)
	if err != nil {
		return err
	}
	if err := f.check(); err != nil {
		return err
	}
	for _, part := range r.Parts {
		for n, i := range part.Intervals {
			if !i.Tail && !f.asJSON {
				printInterval(a.Out, part.Part, i, n == 0, true)
			}
		}
	}
	return showResult(a, r, f)
}

// showResult prints a result and writes its files.
func showResult(a *base.App, r *bench.Result, f *reportFlags) error {
	var text strings.Builder
	errs := []error{printBench(&base.App{Out: &text}, r)}
	for _, file := range f.files {
		content, err := json.MarshalIndent(r, "", " ")
		if !isJSON(file) {
			content, err = compare.RunPage(r, benchVerdicts(r), text.String())
		}
		if err == nil {
			err = compare.Replace(file, append(content, '\n'))
		}
		errs = append(errs, err)
	}
	if f.asJSON {
		return errors.Join(append(errs, a.PrintJSON(r))...)
	}
	_, err := io.WriteString(a.Out, text.String())
	return errors.Join(append(errs, err)...)
}

// printInterval prints the line of an interval, below a heading if it is a part's first. The backlog is known only of a whole load.
func printInterval(out io.Writer, part string, i bench.Interval, first, whole bool) {
	heading, line := fmt.Sprintf("%7s", "TIME"), fmt.Sprintf("%7s", compare.Number(float64(int(i.End*10+0.5))/10)+" s")
	cell := func(name string, width int, value string) {
		heading, line = heading+fmt.Sprintf(" %*s", width, name), line+fmt.Sprintf(" %*s", width, value)
	}
	side := func(name string, flow *bench.Flow, l bench.Latency) {
		if flow == nil {
			return
		}
		cell(name, 12, fmt.Sprintf("%.0f", flow.RecordsPerSecond))
		cell("MB/S", 7, fmt.Sprintf("%.1f", flow.PayloadMBPerSec))
		for n, value := range []float64{l.P50, l.P99, l.P999, l.Max} {
			cell([]string{"P50 MS", "P99", "P99.9", "MAX"}[n], 7, base.Dash(unlessZero("%.1f", value)))
		}
	}
	side("PRODUCED/S", i.Produced, i.Latency(bench.Produce))
	received := i.Latency(bench.DueToReceived)
	if received.Count == 0 {
		received = i.Latency("fetch")
	}
	side("CONSUMED/S", i.Fetched, received)
	if i.Backlog != nil && whole {
		cell("BACKLOG", 9, fmt.Sprint(max(*i.Backlog, 0)))
	}
	if first && part != "" {
		fmt.Fprintln(out, escape.Label(part))
	}
	if first {
		fmt.Fprintln(out, heading)
	}
	fmt.Fprintln(out, line)
}
