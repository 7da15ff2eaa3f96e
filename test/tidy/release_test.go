package tidy

import (
	"io/fs"
	"regexp"
	"testing"
)

func TestChartAndChangelogHaveTheReleaseNumber(t *testing.T) {
	first := func(file, pattern string) string {
		text, err := fs.ReadFile(repository, file)
		found := regexp.MustCompile("(?m)" + pattern).FindSubmatch(text)
		if found == nil {
			t.Fatalf("%s has no line like %s: %v", file, pattern, err)
		}
		return string(found[1])
	}
	number := first("cmd/millrace/main.go", `^var version = "(\d+\.\d+\.\d+)"$`) // The Makefile looks for this line too.
	for _, key := range []string{"version", "appVersion"} {
		if got := first("packaging/helm/millrace/Chart.yaml", "^"+key+": (.*)"); got != number {
			t.Errorf("the chart's %s is %s, not %s: run `make docs`", key, got, number)
		}
	}
	if got := first("CHANGELOG.md", `^## (\S+)`); got != number {
		t.Errorf("the changelog begins with %s, not %s", got, number)
	}
	if released, last := first("Makefile", `^RELEASED \?= (.*)`), first("CHANGELOG.md", `^## .*commit (\w+)`); released != last {
		t.Errorf("the Makefile tests upgrades from %s, but the changelog's last release is %s", released, last)
	}
}
