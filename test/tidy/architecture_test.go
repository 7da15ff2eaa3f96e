package tidy

import (
	"io/fs"
	"path"
	"regexp"
	"strings"
	"testing"
)

func architecture(t *testing.T) string {
	t.Helper()
	page, err := fs.ReadFile(repository, "ARCHITECTURE.md")
	if err != nil {
		t.Fatal(err)
	}
	return string(page)
}

// TestTidyTree checks that the tree of ARCHITECTURE.md names exactly the packages of each layer, with the pure ones after "pure:".
// Of a folder beside the layers, it only has to name the folder.
func TestTidyTree(t *testing.T) {
	_, tree, _ := strings.Cut(architecture(t), "\n## The tree\n")
	tree, _, _ = strings.Cut(tree, "\n## ")
	_, beside, _ := strings.Cut(tree, "\nBeside the layers")
	packages := map[string]bool{}
	_, all := sources(t)
	for _, s := range all {
		if !s.test {
			packages[s.dir] = true
		}
	}
	listed, quoted := map[string]bool{}, regexp.MustCompile("`([^`]+)`")
	for _, row := range regexp.MustCompile("(?m)^\\| `(\\w+)` \\|[^|]*\\|(.*)").FindAllStringSubmatch(tree, -1) {
		listed[row[1]] = true
		for i, part := range strings.SplitN(row[2], "pure:", 2) {
			for _, name := range quoted.FindAllStringSubmatch(part, -1) {
				dir := path.Join(row[1], name[1])
				listed[dir] = true
				if !packages[dir] {
					t.Errorf("the tree of ARCHITECTURE.md names %s, which is no package", dir)
				} else if pure := roomOf(dir).pure; pure != (i == 1) {
					t.Errorf("the tree of ARCHITECTURE.md has %s on the wrong side of \"pure:\": in rooms, pure is %v", dir, pure)
				}
			}
		}
	}
	for dir := range packages {
		if top, _, _ := strings.Cut(dir, "/"); !listed[dir] && !strings.Contains(beside, "`"+top+"`") {
			t.Errorf("the tree of ARCHITECTURE.md lacks %s", dir)
		}
	}
}

// TestTidyArchitecturePaths checks that every path from the root that ARCHITECTURE.md names exists.
func TestTidyArchitecturePaths(t *testing.T) {
	for _, match := range regexp.MustCompile("`((\\w+)/[\\w/.-]+)`").FindAllStringSubmatch(architecture(t), -1) {
		if exists(match[2]) && !exists(match[1]) {
			t.Errorf("ARCHITECTURE.md names %s, which does not exist", match[1])
		}
	}
}
