package manual

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

func TestAlertsPageHasEveryAlert(t *testing.T) {
	page := readPage(t, "reference/alerts.md")
	alerts := regexp.MustCompile(`alert: (\w+)`).FindAllStringSubmatch(readPage(t, "alerts.yml"), -1)
	if len(alerts) == 0 {
		t.Error("docs/alerts.yml has no alerts")
	}
	for _, alert := range alerts {
		if !strings.Contains(page, alert[1]) {
			t.Errorf("docs/reference/alerts.md does not explain %s", alert[1])
		}
	}
}

// otherAlerts are about neither disks nor replicas.
var otherAlerts = regexp.MustCompile(`^Millrace(Down|NotLeader|ConnectionsRefused|CompactionBehind|HalfSecured|LogDropped|` +
	`RequestsUnsupported|` +
	`MetricsIncomplete|QueueStuck|DeadLettersWaiting|ControllerLinkLost|ClockSkewed|RaftUnstable|StateDiverged|UploadBehind|BackupOld|` +
	`(Group|Memory|Certificate|Transaction|Mirror|MQTT|Store)\w+)$`)

// The tests that fire an alert and follow its remedy restate the expression in Go. A comment above each restatement quotes the rule,
// so that neither can change without the other.
func TestEveryAlertOnDisksAndReplicasHasATestOfItsRemedy(t *testing.T) {
	var file struct {
		Groups []struct {
			Rules []struct{ Alert, Expr string }
		}
	}
	if err := yaml.Unmarshal([]byte(readPage(t, "alerts.yml")), &file); err != nil {
		t.Fatal(err)
	}
	quoted := quotedAlerts(t, "sim/scenario", "test/cluster", "test/lab")
	for _, group := range file.Groups {
		for _, rule := range group.Rules {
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
