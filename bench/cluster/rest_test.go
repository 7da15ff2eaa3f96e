package main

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

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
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

func readSample(t *testing.T, name, content string, bytesMax int64) (*corpus, error) {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644); err != nil {
		t.Fatal(err)
	}
	all, err := readCorpora(t.Context(), []string{dir}, bytesMax)
	if err != nil {
		return nil, err
	}
	return all[0], nil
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
		if err != nil || len(c.records) != want {
			t.Fatalf("%s: %v, or not %d records", name, err, want)
		}
		for i, r := range c.records {
			if hasKey := strings.Contains(name, ".rec") && i%2 == 1; string(r.value) != sampleLine(i) || (r.key != nil) != hasKey {
				t.Fatalf("%s: record %d is %q", name, i, r)
			}
		}
	}
	const whole = 1 << 30
	f("unix.log", sampleText("\n")+"\n", whole, sampleLines)
	f("windows.txt", "\ufeff"+sampleText("\r\n \r\n\r\n"), whole, sampleLines)
	f("a.log.gz", gzipped(sampleText("\n")), whole, sampleLines)
	f("cut.log", sampleText("\n"), 28_000*81+40, 28_000)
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
	f("empty.log", "", "at least 2 MiB")
	f("small.log", sampleText("\n")[:1<<20], "at least 2 MiB")
	f("one-line.json", sampleText(","), "record 1 has")
	f("binary", samplePrefixed(), "not text")
	f("text.rec", sampleText("\n"), "ends within record 1:")
	f("short.rec", samplePrefixed()+"\x00", fmt.Sprint("ends within record ", sampleLines+1))
	f("short.gz", gzipped(sampleText("\n"))[:1000], "unexpected EOF")
	f(".hidden", "", "there is no file in")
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

// A client's decoder must find in the requests what check expects, also beyond the first pass and in other partitions.
func TestHistoryIsCheckedAgainstWhatItSent(t *testing.T) {
	c := &corpus{}
	for i := range 47 {
		c.add(sampleRecord{key: [][]byte{nil, []byte("key")}[i%2], value: []byte(sampleLine(i))})
	}
	for _, b := range batchings() {
		s, err := newStream(c, b)
		if err != nil {
			t.Fatal(err)
		}
		h := &history{stream: s, topic: "t", ends: make([]int64, 2)}
		for lastTime := int64(0); h.ends[1] < 150; {
			base := h.ends[1]
			request := kmsg.ProduceRequest{Version: 7}
			_, body, _ := bytes.Cut(h.appendNext(nil, 1), []byte("millrace-bench"))
			if err := request.ReadFrom(body); err != nil {
				t.Fatal(err)
			}
			batch := request.Topics[0].Partitions[0].Records
			binary.BigEndian.PutUint64(batch, uint64(base))

			got, end := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: base, Partition: 1},
				&kmsg.FetchResponseTopicPartition{Partition: 1, RecordBatches: batch}, kgo.DefaultDecompressor(), nil)
			if got.Err != nil || end != h.ends[1] {
				t.Fatalf("%s: the batch at %d ends at %d, want %d: %v", b.name, base, end, h.ends[1], got.Err)
			}
			for _, r := range got.Records {
				if err := h.check(r); err != nil || r.Timestamp.UnixMilli() <= lastTime {
					t.Fatalf("%s: offset %d is not later than the one before, or: %v", b.name, r.Offset, err)
				}
				lastTime = r.Timestamp.UnixMilli()
				r.Offset += int64(len(c.records))
				if h.check(r) == nil {
					t.Fatalf("%s: a record passes for that of the next pass", b.name)
				}
			}
		}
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

	means := figures.means("at rest", []string{"disk", "replay"})
	got := fmt.Sprint(means.figures, means.text(cell{"at rest: disk", kafka}), " ", means.text(cell{"at rest: disk", other}))
	if want := "[at rest: disk]31.6 -"; got != want {
		t.Errorf("the saved means are %q, want %q", got, want)
	}
}
