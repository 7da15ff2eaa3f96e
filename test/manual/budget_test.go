package manual

import (
	"io/fs"
	"os"
	"strings"
	"testing"
)

// The budgets are in words, as wc counts them. A page that would exceed one needs a cut somewhere, not a higher number.
const (
	manualWordsMax = 55_000 // Guides and reference together, without their generated parts.
	guideWordsMax  = 1_500
)

func TestManualKeepsItsBudget(t *testing.T) {
	docs := os.DirFS("../../docs")
	guides, _ := fs.Glob(docs, "*.md")
	reference, _ := fs.Glob(docs, "reference/*.md")
	if len(guides) == 0 || len(reference) == 0 {
		t.Fatalf("found %d guides and %d reference pages", len(guides), len(reference))
	}
	generated := generatedParts(t)
	words := func(name string) int {
		return len(strings.Fields(strings.TrimSuffix(readPage(t, name), generated[name])))
	}

	total := 0
	for _, name := range guides {
		n := words(name)
		if n > guideWordsMax {
			t.Errorf("docs/%s has %d words, want at most %d", name, n, guideWordsMax)
		}
		total += n
	}
	for _, name := range reference {
		total += words(name)
	}

	t.Logf("guides and reference have %d words that are not generated", total)
	if total > manualWordsMax {
		t.Errorf("guides and reference have %d words, want at most %d", total, manualWordsMax)
	}
}
