package operations

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	bt "millrace/test/brokertest"
)

// exportedNames are the metrics of a broker that has done a little of everything.
func exportedNames(t *testing.T) (is func(name string) bool, exported string) {
	b := startTLS(t).Broker
	topic := b.NewTopic(t, 1, nil)
	m := b.NewMember(t, "alerts")
	m.Generation = -1
	m.Commit(8, topic, 1, nil) // lag shows with the first offset
	bt.Dial(t, b.Addr).MustProduce(topic, 0, bt.BatchOf("one"))
	bt.Dial(t, b.Addr).Fetch(topic, 1, 0) // An error has a series once it has occurred.
	m.AlterShareOffset("queue", topic.Name, 0, 0)
	bt.Eventually(t, "the queue shows", func() bool {
		exported = b.Metrics(t)
		return exported == "" ||
			(strings.Contains(exported, "millrace_share_start_offset{") && strings.Contains(exported, "millrace_group_lag_seconds{"))
	})
	if exported == "" {
		t.Skip("the broker from outside exports nothing here")
	}
	// These have series only while a group is in trouble. The stages of test/bottlenecks check their names.
	troubles := []string{"millrace_group_trouble", "millrace_group_expiry_seconds", "millrace_group_skipped_records"}
	troubles = append(troubles, "millrace_disk_filler_bytes") // Only a filling disk has it. forecast_test.go checks its name.
	return func(name string) bool {
		for _, suffix := range []string{"", "_bucket", "_sum", "_count"} {
			if base, ok := strings.CutSuffix(name, suffix); ok && strings.Contains(exported, "\n# TYPE "+base+" ") {
				return true
			}
		}
		return slices.Contains(troubles, name)
	}, exported
}

// Every metric that a rule or the dashboard uses must be one that a broker exports.
func TestAlertsLookAtMetricsThatExist(t *testing.T) {
	rules, board := readDoc(t, "alerts.yml")+readDoc(t, "jmx-rules.yml"), readDoc(t, "grafana.json")
	// A remedy may name a metric that only a cluster exports. test/manual checks those names.
	rules = regexp.MustCompile(`description: >-\n( {12}.*\n)+`).ReplaceAllString(rules, "")
	is, exported := exportedNames(t)
	seen := 0
	for _, name := range regexp.MustCompile(`millrace_[a-z_]+`).FindAllString(rules+board, -1) {
		seen++
		if !is(name) {
			t.Errorf("no metric %s is exported", name)
		}
	}
	if seen < 60 {
		t.Errorf("only %d names were found", seen)
	}
	promtool(t, exported, "check", "metrics")
	promtool(t, "", "check", "rules", "../../docs/alerts.yml", "../../docs/jmx-rules.yml")
	promtool(t, "", "check", "rules", boardAsRules(t, board))
}

func TestAlertsTellOfTheStoreBeforeADiskIsFull(t *testing.T) {
	bt.Long(t)
	promtool(t, "", "test", "rules", "testdata/tier-alerts.yml")
}

func TestAlertsForeseeAFullDisk(t *testing.T) {
	bt.Long(t)
	promtool(t, "", "test", "rules", "testdata/disk-alerts.yml")
}

func TestAlertNamesALostLinkToTheController(t *testing.T) {
	bt.Long(t)
	promtool(t, "", "test", "rules", "testdata/link-alerts.yml")
}

func TestAlertsOnReplicasIgnorePlannedWorkAndOutlastTheQuorum(t *testing.T) {
	bt.Long(t)
	promtool(t, "", "test", "rules", "testdata/replica-alerts.yml")
}

func TestAlertOnElectionsIgnoresRollingRestarts(t *testing.T) {
	bt.Long(t)
	promtool(t, "", "test", "rules", "testdata/raft-alerts.yml")
}

func TestRecordingRulesGiveKafkasNames(t *testing.T) {
	bt.Long(t)
	promtool(t, "", "test", "rules", "testdata/jmx-rules.yml")
}

// Every exported limit has a matching usage metric, and a lightly loaded broker stays below it.
func TestLimitsStandBesideWhatTheyLimit(t *testing.T) {
	is, exported := exportedNames(t)
	values := map[string]float64{}
	for line := range strings.Lines(exported) {
		var value float64
		if name, number, ok := strings.Cut(strings.TrimSpace(line), " "); ok && name[0] != '#' {
			if _, err := fmt.Sscan(number, &value); err == nil {
				values[name] = value
			}
		}
	}
	seen := 0
	for series, limit := range values {
		name, labels, _ := strings.Cut(series, "{")
		before, unit, ok := strings.Cut(name, "_limit")
		if !ok || name == "millrace_net_connection_rate_limit" { // 0 means no limit, and the rate is not a gauge
			continue
		}
		seen++
		of := before + unit
		if labels != "" {
			of += "{" + labels
		}
		if value, known := values[of]; !is(name) || !known || limit <= 0 || value >= limit {
			t.Errorf("%s is %v, and %s is %v (%v)", series, limit, of, value, known)
		}
	}
	if seen < 13 {
		t.Errorf("only %d limits are exported", seen)
	}
}

func readDoc(t *testing.T, name string) string {
	t.Helper()
	raw, err := os.ReadFile("../../docs/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(raw)
}

// promtool runs Prometheus' own checker, if it is installed.
func promtool(t *testing.T, input string, args ...string) {
	t.Helper()
	binary, err := exec.LookPath("promtool")
	if err != nil {
		t.Logf("promtool %v was not run: apt-get install prometheus", args)
		return
	}
	cmd := exec.Command(binary, args...)
	cmd.Stdin = strings.NewReader(input)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("promtool %v: %v\n%s", args, err, out)
	}
}

// boardAsRules writes each dashboard expression to a file as a rule, so that promtool can check it. It also checks that each
// panel has a unique id, a position and a description.
func boardAsRules(t *testing.T, board string) string {
	t.Helper()
	var dashboard struct {
		UID    string
		Panels []struct {
			ID          int
			Type, Title string
			GridPos     struct{ X, Y, W, H int }
			Targets     []struct{ Expr, LegendFormat string }
		}
	}
	if err := json.Unmarshal([]byte(board), &dashboard); err != nil || dashboard.UID != "millrace" || len(dashboard.Panels) < 20 {
		t.Fatalf("docs/grafana.json: %v, %d panels", err, len(dashboard.Panels))
	}
	var rules strings.Builder
	rules.WriteString("groups:\n  - name: board\n    rules:\n")
	ids := map[int]bool{}
	for _, p := range dashboard.Panels {
		if ids[p.ID] || p.Title == "" || p.GridPos.W < 1 || p.GridPos.X+p.GridPos.W > 24 || p.Type != "row" && len(p.Targets) == 0 {
			t.Errorf("panel %d %q: %+v", p.ID, p.Title, p.GridPos)
		}
		ids[p.ID] = true
		for i, target := range p.Targets {
			expr := strings.NewReplacer("$__rate_interval", "1m", "$instance", ".*").Replace(target.Expr)
			fmt.Fprintf(&rules, "      - record: board:panel%d:%d\n        expr: %q\n", p.ID, i, expr)
		}
	}
	file := filepath.Join(t.TempDir(), "board.yml")
	if err := os.WriteFile(file, []byte(rules.String()), 0o644); err != nil {
		t.Fatal(err)
	}
	return file
}
