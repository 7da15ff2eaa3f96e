package textfile

import (
	"os"
	"path/filepath"
	"testing"
)

func TestRead(t *testing.T) {
	path := filepath.Join(t.TempDir(), "text")
	for in, want := range map[string]string{
		"": "", "\ufeff": "", "\ufeffa\r\nb\rc\n": "a\nb\nc\n", "\xff\xfe\xe9\x00\r\x00\n\x00": "é\n", "\xfe\xff\x00\xe9": "é",
		"\xff": "\xff", "\xff\xfebinary": "\xff\xfebinary",
	} {
		if err := os.WriteFile(path, []byte(in), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := Read(path, 8); err != nil || string(got) != want {
			t.Errorf("%q: got %q, %v; want %q", in, got, err, want)
		}
	}
	if _, err := Read("/dev/zero", 8); err == nil {
		t.Error("an endless file was accepted")
	}
}
