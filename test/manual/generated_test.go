package manual

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"millrace/test/brokertest"
)

func TestConfigurationPageIsCurrent(t *testing.T) { wantCurrent(t, "configuration") }

// The generated list is the last section of its page, so its headings are one level lower there.
func TestInactiveSettingsAreCurrent(t *testing.T) {
	want := strings.ReplaceAll("\n"+millrace(t, "docs", "inactive-settings"), "\n#", "\n##")
	if !strings.HasSuffix(readPage(t, "reference/inactive-settings.md"), want) {
		t.Error("docs/reference/inactive-settings.md does not end with what the program generates: run make docs")
	}
}

func TestProtocolDocumentIsCurrent(t *testing.T) { wantCurrent(t, "protocol") }

func wantCurrent(t *testing.T, page string) {
	t.Helper()
	if readPage(t, "reference/"+page+".md") != millrace(t, "docs", page) {
		t.Errorf("docs/reference/%s.md is not what the program generates: run make docs", page)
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
