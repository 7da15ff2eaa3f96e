package sample

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// sampleLines is enough of sampleLine for a corpus.
const sampleLines = 30_000

func sampleLine(i int) string { return fmt.Sprintf("%080d", i) }

func sampleText(between string) string {
	var lines []string
	for i := range sampleLines {
		lines = append(lines, sampleLine(i))
	}
	return strings.Join(lines, between)
}

// samplePrefixed gives every other record a key.
func samplePrefixed() string {
	var content []byte
	for i := range sampleLines {
		for _, field := range []string{"key"[:i%2*3], sampleLine(i)} {
			content = append(binary.BigEndian.AppendUint32(content, uint32(len(field))), field...)
		}
	}
	return string(content)
}

func readSample(t *testing.T, name, content string, bytesMax int64) (*Corpus, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
		t.Fatal(err)
	}
	c, err := Read(path, "", bytesMax)
	if err != nil {
		return nil, err
	}
	return c, c.CheckRepeatable()
}

// sampleExport has the envelopes that consume --format json writes.
func sampleExport(between string) string {
	var lines []string
	for i := range sampleLines {
		lines = append(lines, fmt.Sprintf(`{"partition":0,"offset":%d,"key":null,"value":"%s"}`, 100_000+i, sampleLine(i)))
	}
	return strings.Join(lines, between)
}

func gzipped(content string) string {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	io.WriteString(w, content)
	w.Close()
	return packed.String()
}

func TestRecordsAreReadAsPeopleSaveThem(t *testing.T) {
	f := func(name, content string, bytesMax int64, want int) {
		t.Helper()
		c, err := readSample(t, name, content, bytesMax)
		if err != nil || len(c.Records) != want {
			t.Fatalf("%s: %v, or not %d records", name, err, want)
		}
		for i, r := range c.Records {
			if hasKey := strings.Contains(name, ".rec") && i%2 == 1; string(r.Value) != sampleLine(i) || (r.Key != nil) != hasKey {
				t.Fatalf("%s: record %d has the key %q and the value %q", name, i, r.Key, r.Value)
			}
		}
	}
	const whole = 1 << 30
	f("unix.log", sampleText("\n")+"\n", whole, sampleLines)
	f("windows.txt", "\ufeff"+sampleText("\r\n \r\n\r\n"), whole, sampleLines)
	f("a.log.gz", gzipped(sampleText("\n")), whole, sampleLines)
	f("cut.log", sampleText("\n"), 28_000*81+40, 28_000)
	f("export.json", sampleExport("\n"), whole, sampleLines)
	f("export.json.gz", gzipped("\ufeff"+sampleExport("\r\n\r\n")), whole, sampleLines)
	envelope := int64(strings.Index(sampleExport("\n"), "\n") + 1)
	f("cut.json", sampleExport("\n"), 28_000*envelope+40, 28_000)
	f("cut-array.json", "["+sampleExport(",")+"]", 28_000*envelope+40, 28_000)
	f("a.rec", samplePrefixed(), whole, sampleLines)
	f("cut.rec", samplePrefixed(), 14_000*(88+91)+40, 28_000)

	xz := exec.Command("xz", "-0")
	xz.Stdin = strings.NewReader(samplePrefixed())
	packed, err := xz.Output()
	if err != nil {
		t.Skip("xz:", err)
	}
	f("a.rec.xz", string(packed), whole, sampleLines)
	f("cut.rec.xz", string(packed), 14_000*(88+91)+40, 28_000)
	if _, err := readSample(t, "short.rec.xz", string(packed[:len(packed)-20]), whole); err == nil {
		t.Error("a truncated xz file passes")
	}
}

func TestUnfitRecordsAreRefused(t *testing.T) {
	f := func(name, content, want string) {
		t.Helper()
		if _, err := readSample(t, name, content, 1<<30); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", name, err, want)
		}
	}
	f("empty.log", "", "no records")
	f("envelopes.json", sampleExport("\n")[:strings.Index(sampleExport("\n"), `{"partition":0,"offset":120000`)], "20000 records have 1600000")
	f("small.log", sampleText("\n")[:1<<20], "at least 2 MiB")
	f("one-line.json", sampleText(","), "record 1 has")
	f("binary", samplePrefixed(), "it is binary")
	f("text.rec", sampleText("\n"), "ends within record 1:")
	f("short.rec", samplePrefixed()+"\x00", fmt.Sprint("ends within record ", sampleLines+1))
	f("short.gz", gzipped(sampleText("\n"))[:1000], "unexpected EOF")
}
