package bench

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func sampled(t *testing.T, text string) (*Workload, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "sample")
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	w := &Workload{file: &workloadFile{payload: []byte("x")}, parts: []Settings{{Size: 1}}}
	return w, w.UseSample(path)
}

func TestSampleAsPeopleSaveIt(t *testing.T) {
	for _, text := range []string{
		"a b\nc\n",
		"a b\nc",
		"a b\rc\r",
		"\ufeffa b\r\nc\r\n",
		"\ufeff\r\n\r\na b\r\n \t\r\n\nc\r\n\r\n",
		"\ufeffa b\n\ufeffc\n",
		"\xff\xfea\x00 \x00b\x00\r\x00\n\x00c\x00",
	} {
		w, err := sampled(t, text)
		s := w.parts[0]
		if got := fmt.Sprintf("%q", w.file.values(s.Size)); err != nil || got != `["a b" "c"]` || s.Size != 2 || s.SizeMax != 3 {
			t.Errorf(`%q: got %s with a mean of %d bytes and a maximum of %d, and %v; want ["a b" "c"], 2 and 3`,
				text, got, s.Size, s.SizeMax, err)
		}
	}
}

func TestSampleIsRefused(t *testing.T) {
	for text, want := range map[string]string{"": "no records", "\ufeff\r\n \r\n": "no records", "\x1f\x8b\x08\x00": "binary"} {
		if _, err := sampled(t, text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

func TestSampleRecordLargerThanABatch(t *testing.T) {
	w, err := sampled(t, strings.Repeat("a\n", 100)+strings.Repeat("b", 50_000))
	s := w.parts[0]
	s.Client.BatchBytes = 16 << 10
	if err != nil || s.batchBytes() < 50_000 {
		t.Errorf("got batches of %d bytes and %v, want room for a record of 50000", s.batchBytes(), err)
	}
}
