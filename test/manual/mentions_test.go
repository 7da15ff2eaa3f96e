package manual

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"millrace/test/brokertest"
)

// Messages, comments, the alerts and the chart name pages of the manual by their path from the top of the source.
func TestPagesThatTheSourceNamesExist(t *testing.T) {
	source := os.DirFS("../..")
	mention := regexp.MustCompile(`\b(docs/[a-z/-]+\.md)(?:#([\w-]+))?`)
	heading := regexp.MustCompile(`(?m)^#+ (.*)`)
	punctuation := regexp.MustCompile(`[^\w -]`)
	hasAnchor := func(page []byte, anchor string) bool {
		return slices.ContainsFunc(heading.FindAllStringSubmatch(string(page), -1), func(h []string) bool {
			return strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(h[1]), ""), " ", "-") == anchor
		})
	}

	seen := 0
	for _, dir := range []string{"admin", "bench", "cmd", "docs", "engine", "kafka", "meta", "mirror", "mqtt", "node", "packaging"} {
		err := fs.WalkDir(source, dir, func(name string, _ fs.DirEntry, err error) error {
			if err != nil || !slices.Contains([]string{".go", ".js", ".sh", ".tpl", ".txt", ".yaml", ".yml"}, path.Ext(name)) {
				return err
			}
			text, err := fs.ReadFile(source, name)
			for _, match := range mention.FindAllStringSubmatch(string(text), -1) {
				seen++
				page, err := fs.ReadFile(source, match[1])
				if err != nil || (match[2] != "" && !hasAnchor(page, match[2])) {
					t.Errorf("%s names %s, which does not exist", name, match[0])
				}
			}
			return err
		})
		brokertest.Want(t, dir, err, nil)
	}
	if seen == 0 {
		t.Error("the source names no page")
	}
}
