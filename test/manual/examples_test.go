package manual

import (
	"regexp"
	"strings"
	"testing"
)

// The end-to-end tests run the examples, so a guide that quotes them exactly shows code that works.
func TestApplicationsPageQuotesTheExamples(t *testing.T) {
	page := readPage(t, "applications.md")
	words := func(code string) string { return strings.Join(strings.Fields(code), " ") }
	for language, file := range map[string]string{"java": "java/Orders.java", "python": "python/orders.py", "go": "go/main.go"} {
		block := regexp.MustCompile("(?s)```" + language + "\n(.*?)```").FindStringSubmatch(page)
		if block == nil || !strings.Contains(words(readPage(t, "../examples/"+file)), words(block[1])) {
			t.Errorf("the %s code in docs/applications.md is not a part of examples/%s", language, file)
		}
	}
}
