package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func testsOf(t *testing.T, source string) ([]string, error) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "a_test.go"), []byte("package a\n"+source), 0o644); err != nil {
		t.Fatal(err)
	}
	return longTests(dir)
}

func TestTestsAreFoundThroughHelpersMethodsAndTables(t *testing.T) {
	got, err := testsOf(t, `
func TestQuick(t *testing.T)     { quick() }
func TestSkipped(t *testing.T)   { bt.Long(t) }
func FuzzShortened(f *testing.F) { if testing.Short() {} }
func TestByHelper(t *testing.T)  { outer(t) }
func TestByTable(t *testing.T)   { for range cases {} }
func quick()                     { quick() }
func outer(t *testing.T)         { fixture{}.start(t) }
func (fixture) start(t *testing.T) { bt.Long(t) }
var cases = []func(*testing.T){outer}
`)
	if want := []string{"FuzzShortened", "TestByHelper", "TestByTable", "TestSkipped"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}

func TestAPackageThatIsShortenedAsAWholeIsRefused(t *testing.T) {
	if got, err := testsOf(t, `func TestMain(m *testing.M) { rounds = 9; if testing.Short() { rounds = 1 } }`); err == nil {
		t.Errorf("got %v and no error", got)
	}
}

// A helper in another package would skip its callers in `make test`, and `make test-long` would not find them.
func TestOnlyTestFilesDependOnShort(t *testing.T) {
	short := regexp.MustCompile(`testing\.Short\(|\bLong\(\w+\)`)
	err := filepath.WalkDir("../..", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case slices.Contains([]string{"../../.git", "../../bin", "../../dist", "../../tmp"}, path):
			return filepath.SkipDir
		case filepath.Ext(path) != ".go" || strings.HasSuffix(path, "_test.go") || path == "../../test/brokertest/options.go":
			return nil
		}
		text, err := os.ReadFile(path)
		if short.Match(text) {
			t.Errorf("%s depends on -short; call brokertest.Long from the test files instead", path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
