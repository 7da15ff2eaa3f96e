package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// A row holds the results of one test, by broker name.
type row struct {
	suite, test string
	by          map[string]Result
}

// name returns the test's key in reasons.txt.
func (t row) name() string { return t.suite + " " + t.test }

// outcome returns the test's outcome on a broker. A test that is missing from the broker's report counts as not run.
func (t row) outcome(broker string) string { return cmp.Or(t.by[broker].Outcome, "not run") }

func (t row) outcomes(brokers []string) []string {
	var outcomes []string
	for _, broker := range brokers {
		outcomes = append(outcomes, t.outcome(broker))
	}
	return outcomes
}

// reason explains the first outcome that is not a pass. It prefers the entry in reasons.txt to the test's own output, unless the
// test did not run.
func (t row) reason(brokers []string, reasons map[string]string) string {
	for _, broker := range brokers {
		switch t.outcome(broker) {
		case "pass":
		case "not run":
			return firstLine(t.by[broker].Reason)
		default:
			return cmp.Or(reasons[t.name()], firstLine(t.by[broker].Reason))
		}
	}
	return ""
}

// results holds the merged reports. The first broker is the one under test, and the others are for comparison.
type results struct {
	brokers []string
	rows    []row
	reasons map[string]string // The entries of reasons.txt, by row.name.
}

// readResults merges the reports at paths, and reads reasons.txt from the parent of the first report's directory.
func readResults(paths []string) (results, error) {
	if len(paths) == 0 {
		return results{}, errors.New("name at least one result file")
	}
	reasons, err := readReasons(filepath.Join(filepath.Dir(paths[0]), "..", "reasons.txt"))
	if err != nil {
		return results{}, err
	}
	all := results{reasons: reasons}
	for _, path := range paths {
		report, err := readReport(path)
		if err != nil {
			return results{}, err
		}
		if !slices.Contains(all.brokers, report.Broker) {
			all.brokers = append(all.brokers, report.Broker)
		}
		for _, r := range report.Results {
			i := slices.IndexFunc(all.rows, func(t row) bool { return t.suite == r.Suite && t.test == r.Test })
			if i < 0 {
				i = len(all.rows)
				all.rows = append(all.rows, row{r.Suite, r.Test, map[string]Result{}})
			}
			all.rows[i].by[report.Broker] = r
		}
	}
	return all, nil
}

// table writes the first part of the page: the counts, and the tests that do not pass. It returns an error if a test of the first
// report fails and reasons.txt does not explain it.
func table(w io.Writer, paths []string) error {
	all, err := readResults(paths)
	if err != nil {
		return err
	}
	order := []string{"kgo", "kafka-go", "confluent-go", "librdkafka", "idempotent", "consumer", "scripts"}
	slices.SortStableFunc(all.rows, func(a, b row) int { return slices.Index(order, a.suite) - slices.Index(order, b.suite) })

	var notPassing, failElsewhere []row
	for _, t := range all.rows {
		outcomes := t.outcomes(all.brokers)
		switch {
		case outcomes[0] != "pass":
			notPassing = append(notPassing, t)
		case slices.Contains(outcomes, "fail"):
			failElsewhere = append(failElsewhere, t)
		case all.reasons[t.name()] != "" && len(slices.Compact(outcomes)) == 1:
			fmt.Fprintf(os.Stderr, "reasons.txt explains %s, which passes\n", t.name())
		}
	}
	fmt.Fprint(w, pageIntro)
	all.writeCounts(w)
	all.writeByReason(w, "Tests that do not pass on "+all.brokers[0], notPassing)
	all.writeByReason(w, "Tests that fail only on "+strings.Join(all.brokers[1:], " or "), failElsewhere)
	fmt.Fprint(w, pageOutro)
	return all.checkExplained()
}

// clusterTable writes the page's last section from the reports of a cluster. It fails in the same case as table.
func clusterTable(w io.Writer, paths []string) error {
	all, err := readResults(paths)
	if err != nil {
		return err
	}
	notPassing := slices.DeleteFunc(slices.Clone(all.rows), func(t row) bool { return t.outcome(all.brokers[0]) == "pass" })
	fmt.Fprint(w, clusterIntro)
	all.writeCounts(w)
	all.writeByReason(w, "Tests that do not pass on a cluster", notPassing)
	return all.checkExplained()
}

// checkExplained returns an error that names the tests that fail on the first broker without an entry in reasons.txt.
func (r results) checkExplained() error {
	var names []string
	for _, t := range r.rows {
		if t.outcome(r.brokers[0]) == "fail" && r.reasons[t.name()] == "" {
			names = append(names, t.name())
		}
	}
	if len(names) > 0 {
		return fmt.Errorf("%d tests fail without a reason in reasons.txt: %s", len(names), strings.Join(names, ", "))
	}
	return nil
}

// writeCounts writes a table with one line per suite and broker. The four outcomes of a line add up to its number of tests.
func (r results) writeCounts(w io.Writer) {
	var suites []string
	bySuite := map[string][]row{}
	for _, t := range r.rows {
		if bySuite[t.suite] == nil {
			suites = append(suites, t.suite)
		}
		bySuite[t.suite] = append(bySuite[t.suite], t)
	}
	fmt.Fprint(w, "| Suite | Broker | Tests | Passed | Failed | Skipped | Not run |\n|---|---|--:|--:|--:|--:|--:|\n")
	for _, suite := range suites {
		for _, broker := range r.brokers {
			n := map[string]int{}
			for _, t := range bySuite[suite] {
				n[t.outcome(broker)]++
			}
			fmt.Fprintf(w, "| %s | %s | %d | %d | %d | %d | %d |\n",
				suite, broker, len(bySuite[suite]), n["pass"], n["fail"], n["skip"], n["not run"])
		}
	}
}

// writeByReason writes a section in which tests with the same reason and outcomes share a line. It writes nothing if rows is empty.
func (r results) writeByReason(w io.Writer, title string, rows []row) {
	if len(rows) == 0 {
		return
	}
	type group struct{ reason, outcomes string }
	var groups []group
	members := map[group][]row{}
	for _, t := range rows {
		outcomes := t.outcomes(r.brokers)
		g := group{strings.ReplaceAll(t.reason(r.brokers, r.reasons), "|", `\|`), strings.Join(outcomes, " | ")}
		if members[g] == nil {
			groups = append(groups, g)
		}
		members[g] = append(members[g], t)
	}
	fmt.Fprintf(w, "\n### %s\n\n| Reason | %s | Tests |\n", title, strings.Join(r.brokers, " | "))
	fmt.Fprintf(w, "|%s\n", strings.Repeat("---|", len(r.brokers)+2))
	for _, g := range groups {
		fmt.Fprintf(w, "| %s | %s | %s |\n", g.reason, g.outcomes, testNames(members[g]))
	}
}

// testNames formats rows as "suite: test, test; suite: test".
func testNames(rows []row) string {
	var suites []string
	for i, t := range rows {
		if i > 0 && rows[i-1].suite == t.suite {
			suites[len(suites)-1] += ", " + t.test
		} else {
			suites = append(suites, t.suite+": "+t.test)
		}
	}
	return strings.Join(suites, "; ")
}

// readReasons parses lines of the form "SUITE TEST: reason". A missing file is treated as empty.
func readReasons(path string) (map[string]string, error) {
	reasons := map[string]string{}
	raw, err := os.ReadFile(path)
	if os.IsNotExist(err) {
		return reasons, nil
	}
	for line := range strings.Lines(string(raw)) {
		name, reason, ok := strings.Cut(strings.TrimSpace(line), ": ")
		if ok && !strings.HasPrefix(name, "#") {
			reasons[name] = reason
		}
	}
	return reasons, err
}
