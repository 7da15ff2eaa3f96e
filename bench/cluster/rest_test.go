package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCorporaAreTheFilesOfADirectory(t *testing.T) {
	dir := t.TempDir()
	f := func(name, content, want string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
		all, err := readCorpora([]string{dir}, 1<<30)
		got := fmt.Sprint(err)
		for _, c := range all {
			got += fmt.Sprint(" ", c.Name, " ", c.Bytes)
		}
		if !strings.Contains(got, want) {
			t.Errorf("with %s: %s, want %q", name, got, want)
		}
	}
	f(".hidden", "", "there is no file in")
	f("export", strings.Repeat(`{"offset":1,"value":"`+strings.Repeat("v", 1000)+"\"}\n", 3000), "export 3000000")
	f("small", "a\n", "at least 2 MiB")
}

func TestRestFlags(t *testing.T) {
	s, err := parseRest([]string{"a.log", "-rows", "beside", "b.log", "-other", "old"})
	if got := fmt.Sprint(s.paths, s.rows, s.systems); err != nil || got != "[a.log b.log] [beside] [millrace other]" {
		t.Errorf("%s, %v", got, err)
	}
	if _, err := parseRest(nil); err == nil || !strings.Contains(err.Error(), "make bench-rest ARGS=") {
		t.Errorf("without a file: %v", err)
	}
}

func TestMeansAreGeometricAndOfAllCorpora(t *testing.T) {
	figures := &table{systems: []string{millrace, kafka, other}, progress: io.Discard}
	figures.add("disk: a", kafka, 10)
	figures.add("disk: b", kafka, 100)
	figures.add("disk: a", millrace, 1)
	figures.add("disk: b", millrace, 40)
	figures.add("disk: a", other, 30)
	figures.add("lookups: a", millrace, 5)

	var out strings.Builder
	err := figures.printMeans(&out, []string{"disk", "lookups", "replay"})
	if got := strings.Join(strings.Fields(out.String()), " "); err != nil || !strings.HasSuffix(got, "MILLRACE OTHER disk 0.2 -") {
		t.Errorf("%v\n%s", err, &out)
	}
}
