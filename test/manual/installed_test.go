package manual

import (
	"io/fs"
	"os"
	"os/exec"
	"path"
	"regexp"
	"testing"

	"millrace/test/brokertest"
)

// TestTidyLinks checks the links in the source, of which only a part is installed.
func TestInstalledManualHasNoDeadLink(t *testing.T) {
	binary, err := brokertest.Binary()
	brokertest.Want(t, "build", err, nil)
	dir := t.TempDir()
	if out, err := exec.Command("../../packaging/stage.sh", binary, dir).CombinedOutput(); err != nil {
		t.Fatalf("stage.sh: %v\n%s", err, out)
	}

	installed := os.DirFS(dir + "/share/doc/millrace")
	link := regexp.MustCompile(`\]\(([^):#]+)[#)]`)
	for _, pattern := range []string{"*.md", "*/*.md", "*/*/*.md"} {
		pages, _ := fs.Glob(installed, pattern)
		if len(pages) == 0 {
			t.Errorf("no installed page matches %s", pattern)
		}
		for _, page := range pages {
			text, err := os.ReadFile("../../" + page) // Reading the source makes go test run this again when it changes.
			brokertest.Want(t, "read", err, nil)
			for _, match := range link.FindAllStringSubmatch(string(text), -1) {
				if _, err := fs.Stat(installed, path.Join(path.Dir(page), match[1])); err != nil {
					t.Errorf("%s links to %s, which packaging/stage.sh does not install", page, match[1])
				}
			}
		}
	}
}
