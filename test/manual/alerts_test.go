package manual

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// alertRule is a rule of docs/alerts.yml.
type alertRule struct {
	Alert, Expr string
	Labels      struct{ Severity string }
	Annotations struct {
		Summary     string
		Description string // What to do.
		Manual      string // The pages that say more, from the top of the source and separated by spaces.
	}
}

func alertRules(t *testing.T) (rules []alertRule) {
	var file struct{ Groups []struct{ Rules []alertRule } }
	if err := yaml.Unmarshal([]byte(readPage(t, "alerts.yml")), &file); err != nil {
		t.Fatal(err)
	}
	for _, group := range file.Groups {
		rules = append(rules, group.Rules...)
	}
	return rules
}

// alertsTable generates the table of docs/reference/alerts.md.
func alertsTable(t *testing.T) string {
	label := regexp.MustCompile(`\{\{ \$labels\.(\w+) \}\}`)
	value := regexp.MustCompile(`\{\{.*?\}\}`)

	table := "<!-- Generated from docs/alerts.yml; do not edit. -->\n\n| Alert | Severity | Says | What to do |\n|---|---|---|---|\n"
	for _, rule := range alertRules(t) {
		remedy := rule.Annotations.Description
		if remedy == "" {
			t.Errorf("docs/alerts.yml: %s needs the annotation description, which says what to do", rule.Alert)
		}
		var links []string
		for page := range strings.FieldsSeq(rule.Annotations.Manual) {
			name := strings.TrimSuffix(page[strings.LastIndexAny(page, "/#")+1:], ".md")
			target := strings.TrimPrefix(strings.Replace(page, "docs/", "../", 1), "../reference/")
			links = append(links, fmt.Sprintf("[%s](%s)", strings.ReplaceAll(name, "-", " "), target))
		}
		if links != nil {
			remedy += " See " + strings.Join(links, ", ") + "."
		}
		summary := value.ReplaceAllString(label.ReplaceAllString(rule.Annotations.Summary, "*$1*"), "*N*")
		table += fmt.Sprintf("| %s | %s | %s | %s |\n", rule.Alert, rule.Labels.Severity, summary, remedy)
	}
	return table
}

func TestRemediesNameMetricsThatExist(t *testing.T) {
	page := readPage(t, "reference/metrics.md")
	for _, rule := range alertRules(t) {
		for _, match := range regexp.MustCompile(`millrace_(\w+)`).FindAllStringSubmatch(rule.Annotations.Description, -1) {
			if !strings.Contains(page, "\n| `"+match[1]+"` |") {
				t.Errorf("the remedy of %s names %s, which is no metric", rule.Alert, match[0])
			}
		}
	}
}

// otherAlerts are about neither disks nor replicas.
var otherAlerts = regexp.MustCompile(`^Millrace(Down|NotLeader|ConnectionsRefused|CompactionBehind|CompressionBehind|HalfSecured|LogDropped|` +
	`RequestsUnsupported|` +
	`MetricsIncomplete|QueueStuck|DeadLettersWaiting|ControllerLinkLost|ClockSkewed|RaftUnstable|StateDiverged|UploadBehind|BackupOld|` +
	`(Group|Memory|Certificate|Transaction|Mirror|MQTT|Store)\w+)$`)

// The tests that fire an alert and follow its remedy restate the expression in Go. A comment above each restatement quotes the rule,
// so that neither can change without the other.
func TestEveryAlertOnDisksAndReplicasHasATestOfItsRemedy(t *testing.T) {
	quoted := quotedAlerts(t, "sim/scenario", "test/cluster", "test/lab", "test/operations")
	for _, rule := range alertRules(t) {
		quotes := quoted[rule.Alert]
		if len(quotes) == 0 && !otherAlerts.MatchString(rule.Alert) {
			t.Errorf("no test follows the remedy of %s: write one, or add the alert to otherAlerts", rule.Alert)
		}
		for _, q := range quotes {
			if !slices.Equal(q.words, strings.Fields(rule.Expr)) {
				t.Errorf("%s tests another expression than that of %s: %s", q.path, rule.Alert, strings.Join(q.words, " "))
			}
		}
		delete(quoted, rule.Alert)
	}
	for alert, quotes := range quoted {
		t.Errorf("%s tests %s, which docs/alerts.yml lacks", quotes[0].path, alert)
	}
}

type quote struct {
	path  string
	words []string
}

// quotedAlerts finds the indented comments of the form "Alert: expression". The expression may go on in lines with a second tab.
func quotedAlerts(t *testing.T, dirs ...string) map[string][]quote {
	pattern, quoted := regexp.MustCompile(`//\t(Millrace\w+):(.*\n(?:\t*//\t\t.*\n)*)`), map[string][]quote{}
	for _, dir := range dirs {
		paths, _ := filepath.Glob("../../" + dir + "/*.go")
		for _, path := range paths {
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range pattern.FindAllStringSubmatch(string(text), -1) {
				quoted[m[1]] = append(quoted[m[1]], quote{path, strings.Fields(strings.ReplaceAll(m[2], "//", ""))})
			}
		}
	}
	return quoted
}
