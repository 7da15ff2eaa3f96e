package manual

import (
	"flag"
	"os"
	"os/exec"
	"strings"
	"testing"

	"millrace/test/brokertest"
)

var update = flag.Bool("update", false, "rewrite the generated parts of the pages")

// generatedParts returns, by page, the text with which the page must end. What stands before its first line is written by hand.
func generatedParts(t *testing.T) map[string]string {
	parts := map[string]string{"reference/alerts.md": alertsTable(t)}
	for _, name := range []string{"commands", "configuration", "metrics", "protocol"} {
		parts["reference/"+name+".md"] = millrace(t, "docs", name)
	}
	return parts
}

func TestGeneratedPartsAreCurrent(t *testing.T) {
	for name, part := range generatedParts(t) {
		page := readPage(t, name)
		firstLine, _, _ := strings.Cut(part, "\n")
		byHand, _, _ := strings.Cut(page, firstLine+"\n")
		switch {
		case page == byHand+part:
		case !*update:
			t.Errorf("docs/%s does not end with what is generated for it: run make docs", name)
		default:
			if err := os.WriteFile("../../docs/"+name, []byte(byHand+part), 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func readPage(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile("../../docs/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// millrace runs a command and returns its standard output.
func millrace(t *testing.T, args ...string) string {
	t.Helper()
	binary, err := brokertest.Binary()
	if err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command(binary, args...).Output()
	if err != nil {
		t.Fatalf("millrace %v: %v", args, err)
	}
	return string(out)
}
