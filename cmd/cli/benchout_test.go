package cli

import (
	"os"
	"path/filepath"
	"testing"

	bt "millrace/test/brokertest"
)

func TestReportOverwritesNoInput(t *testing.T) {
	dir := t.TempDir()
	sample := filepath.Join(dir, "sample.json")
	if err := os.WriteFile(sample, []byte("{}"), 0o644); err != nil {
		t.Fatal(err)
	}
	f := reportFlags{files: []string{dir + "/./sample.json"}}
	bt.Want(t, "refused as an input", f.check("", sample) != nil, true)
	bt.Want(t, "refused as an earlier report", f.check("") != nil, false)
}
