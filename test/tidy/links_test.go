package tidy

import (
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestTidyLinks checks that every relative link of the documentation names a file, and a heading in it, that exists.
func TestTidyLinks(t *testing.T) {
	top, _ := fs.Glob(repository, "*.md")
	guides, _ := fs.Glob(repository, "docs/*.md")
	others, _ := fs.Glob(repository, "docs/*/*.md")
	ofTests, _ := fs.Glob(repository, "test/*.md")
	link := regexp.MustCompile(`\]\(([^):#]*)(?:#([^)]+))?\)`)
	for _, page := range slices.Concat(top, guides, others, ofTests) {
		text, err := fs.ReadFile(repository, page)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range link.FindAllStringSubmatch(string(text), -1) {
			target := page
			if match[1] != "" {
				target = path.Join(path.Dir(page), match[1])
			}
			if linked, err := fs.ReadFile(repository, target); err != nil {
				t.Errorf("%s: %v", page, err)
			} else if match[2] != "" && !anchors(string(linked))[match[2]] {
				t.Errorf("%s: %s has no heading #%s", page, target, match[2])
			}
		}
	}
}

// anchors returns the fragment that GitHub gives each heading of a page.
func anchors(page string) map[string]bool {
	all, punctuation := map[string]bool{}, regexp.MustCompile(`[^\w -]`)
	for _, heading := range regexp.MustCompile(`(?m)^#+ (.*)`).FindAllStringSubmatch(page, -1) {
		all[strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(heading[1]), ""), " ", "-")] = true
	}
	return all
}
