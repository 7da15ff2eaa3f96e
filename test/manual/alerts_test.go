package manual

import (
	"regexp"
	"strings"
	"testing"
)

func TestMonitoringPageHasEveryAlert(t *testing.T) {
	page := readPage(t, "monitoring.md")
	alerts := regexp.MustCompile(`alert: (\w+)`).FindAllStringSubmatch(readPage(t, "alerts.yml"), -1)
	if len(alerts) == 0 {
		t.Error("docs/alerts.yml has no alerts")
	}
	for _, alert := range alerts {
		if !strings.Contains(page, alert[1]) {
			t.Errorf("docs/monitoring.md does not explain %s", alert[1])
		}
	}
}
