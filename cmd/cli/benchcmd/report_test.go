package benchcmd

import (
	"os"
	"path/filepath"
	"testing"
)

func TestReportOverwritesNoInput(t *testing.T) {
	dir := t.TempDir()
	sample := filepath.Join(dir, "sample.json")
	if err := os.WriteFile(sample, []byte("{}"), 0o644); err != nil {
		t.Fatal(err)
	}
	f := reportFlags{files: []string{dir + "/./sample.json"}}
	if f.check("", sample) == nil {
		t.Error("an input may be overwritten")
	}
	if err := f.check(""); err != nil {
		t.Errorf("an earlier report may not be overwritten: %v", err)
	}
}
